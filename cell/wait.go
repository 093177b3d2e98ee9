package cell

import "time"

// WaitPart is one reason for which a ready job waited. The numbers are part of the log's format.
type WaitPart uint8

// The parts of a wait. Every instant counts for the first that holds. The last three divide the
// time in which all slots were used, by who held them.
const (
	WaitUnknown           WaitPart = iota // before this leader knew the job
	WaitStopping                          // its previous worker had yet to stop
	WaitSuspended                         // its lane was moving to another cell
	WaitPaused                            // an operator had paused it
	WaitNoWorker                          // no live worker could run it
	WaitKey                               // one of its concurrency keys was full
	WaitRunningCap                        // its tenant ran as many jobs as it may
	WaitStartRate                         // its tenant had used up its start rate
	WaitLimit                             // its tenant was at its limit
	WaitOrganizationLimit                 // its tenant's organization was at its limit
	WaitBudget                            // a budget that it takes units of had no room
	WaitHeldBack                          // the other class did not lend its idle slots yet
	WaitUnasked                           // there was a free slot, but its worker did not ask
	WaitOwnJobs                           // its own tenant's jobs held the slots
	WaitReserved                          // other tenants held them by reservation
	WaitNeighbours                        // other tenants held them otherwise
)

// WaitPartCount is the number of parts.
const WaitPartCount = int(WaitNeighbours) + 1

func (p WaitPart) String() string {
	return [WaitPartCount]string{
		"unknown", "stopping", "suspended", "paused", "no_worker", "concurrency_key", "running_cap",
		"start_rate", "limit", "organization_limit", "budget", "held_back", "unasked", "own_jobs",
		"reserved", "neighbours",
	}[p]
}

// WaitParts is a wait's time by WaitPart.
type WaitParts [WaitPartCount]time.Duration

// Total returns the whole wait.
func (p *WaitParts) Total() time.Duration {
	var total time.Duration
	for _, d := range p {
		total += d
	}
	return total
}

// NeighboursMax bounds the tenants that a Wait names.
const NeighboursMax = 3

// Wait is where the time went from a job's becoming ready to its grant. A retry or a revocation
// begins another wait.
type Wait struct {
	Parts WaitParts
	// Neighbours held the most slot time meanwhile, the largest first; unused places are zero.
	// Only operators may see them.
	Neighbours [NeighboursMax]Neighbour
}

// OnOwnWorkers corrects the wait of a job that its tenant's own workers run: while the cell had no
// worker for it, it waited for those.
func (w *Wait) OnOwnWorkers() {
	w.Parts[WaitOwnJobs] += w.Parts[WaitNoWorker]
	w.Parts[WaitNoWorker] = 0
}

// Neighbour is another tenant that held slots, beyond its reservation, while a job waited for one.
type Neighbour struct {
	Tenant TenantID
	// Time is its share of WaitNeighbours and WaitHeldBack.
	Time time.Duration
	// Run is about how long its jobs run.
	Run time.Duration
}

// SlotTime is what became of a cell's slots since its leader began, in slot-seconds.
type SlotTime struct {
	// Live is the time of all slots. Those of dead workers count for a while, until replaced.
	Live float64
	// Lost went to dead workers, to lost attempts, and to slots that did not ask for ready jobs.
	Lost    float64
	Classes [2]ClassTime // by Class.Index
}

// ClassTime is one class's part of a SlotTime.
type ClassTime struct {
	Used, Lent, Borrowed float64
}
