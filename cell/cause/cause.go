// Package cause says whose doing it was that a tenant's jobs started late.
//
// [Evidence] sums up where the late jobs' waits went. Often that settles it: a move, no worker, a
// limit of the tenant's own. Where the jobs waited for slots, a [Division] compares what the
// tenant asked for with its fair share and with what the others asked for.
//
// Invariants: evidence has a fixed size however many jobs it covers, and a verdict takes constant
// time once the class is divided. Only a verdict of [Neighbour] names another tenant.
package cause

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Cause is why jobs were late.
type Cause uint8

// The causes.
const (
	Unknown       Cause = iota // they waited before this leader, or there is no evidence
	OwnVolume                  // the tenant sent far more than its share
	OwnLimit                   // its keys, caps, rates, limits or a pause held it back
	Neighbour                  // it asked for no more than its share, and others held the slots
	TooFewWorkers              // many tenants asked for more than there was
	NoWorker                   // no worker offered the operation
	Fault                      // workers died, hung or did not ask
	Move                       // the tenant was moving between cells
	// UnknownOperation is NoWorker for a name that looks misspelt.
	UnknownOperation
	// Budget is a bound that an operator has set on what all tenants share downstream.
	Budget
)

// Count is the number of causes.
const Count = int(Budget) + 1

func (c Cause) String() string {
	return [Count]string{
		"unknown", "own_volume", "own_limit", "neighbour", "too_few_workers", "no_worker", "fault",
		"move", "unknown_operation", "budget",
	}[c]
}

// Own reports whether the cause is the tenant's own doing or a bound that works as it was set, for
// which nobody should be paged.
func (c Cause) Own() bool {
	return c == OwnVolume || c == OwnLimit || c == UnknownOperation || c == Budget
}

// Named returns the cause of that name, or Unknown.
func Named(name string) Cause {
	for c := range Cause(Count) {
		if c.String() == name {
			return c
		}
	}
	return Unknown
}

// Verdict is a cause, with the neighbour if one is known. Only operators may see the name.
type Verdict struct {
	Cause     Cause
	Neighbour cell.TenantID
}

// Evidence is the sum of some late waits of one lane. The zero value is empty.
type Evidence struct {
	// seconds is by the cause that a part points to. Until a Division has looked at it, waiting
	// for slots counts as OwnVolume or Neighbour, by who held them.
	seconds  [Count]float32
	suspects suspects
}

// Add counts the wait of a late job, ended or not, whose objective was to start within that time.
func (e *Evidence) Add(w *cell.Wait, within time.Duration) {
	var sums [Count]time.Duration
	for p, d := range w.Parts {
		sums[pointsTo(cell.WaitPart(p))] += d
	}
	if sums[Unknown] > within { // it was late before it was copied here
		sums[Unknown], sums[Move] = sums[Unknown]+sums[Move], 0
	}
	if seenEnough(&sums) {
		sums[Unknown] = 0
	}
	for c, d := range sums {
		e.seconds[c] += float32(d.Seconds())
	}
	for _, n := range w.Neighbours {
		// Slots that turn over well within the objective delay nobody who is within its share.
		harm := min(1, float64(max(1, n.Run))/float64(max(1, within)))
		e.suspects.add(n.Tenant, float32(n.Time.Seconds()*harm))
	}
}

// seenEnough reports whether the known part of a wait can stand for all of it. Otherwise a backlog
// that is an hour old would have no cause for an hour after a change of leader. An outage has to
// last longer to count, because workers need some time to find a new leader.
func seenEnough(sums *[Count]time.Duration) bool {
	const queuedMin, outageMin = 5 * time.Second, 30 * time.Second
	queued := max(sums[OwnLimit], sums[Budget], sums[OwnVolume]+sums[Neighbour])
	outage := max(sums[NoWorker], sums[Fault], sums[Move])
	return queued > max(queuedMin, outage) || outage > outageMin
}

func pointsTo(p cell.WaitPart) Cause {
	switch p {
	case cell.WaitSuspended:
		return Move
	case cell.WaitNoWorker:
		return NoWorker
	case cell.WaitPaused, cell.WaitKey, cell.WaitRunningCap, cell.WaitStartRate, cell.WaitLimit,
		cell.WaitOrganizationLimit:
		return OwnLimit
	case cell.WaitBudget:
		return Budget
	case cell.WaitStopping, cell.WaitUnasked:
		return Fault
	case cell.WaitOwnJobs:
		return OwnVolume
	case cell.WaitHeldBack, cell.WaitReserved, cell.WaitNeighbours:
		return Neighbour
	case cell.WaitUnknown:
	}
	return Unknown
}

// plain returns the cause with the largest sum; false when that is waiting for slots.
func (e *Evidence) plain() (Cause, bool) {
	seconds := e.seconds
	seconds[Neighbour] += seconds[OwnVolume]
	seconds[OwnVolume] = 0
	c := largest(&seconds)
	return c, c != Neighbour
}

func largest(sums *[Count]float32) Cause {
	best := Unknown
	for c, sum := range sums {
		if sum > sums[best] {
			best = Cause(c)
		}
	}
	return best
}

// Tally makes one verdict of the many that a period had. The zero value is empty.
type Tally struct {
	jobs     [Count]float32
	suspects suspects
}

// Add counts a verdict that was about so many late jobs.
func (t *Tally) Add(v Verdict, jobs int64) {
	t.jobs[v.Cause] += float32(jobs)
	t.suspects.add(v.Neighbour, float32(jobs))
}

// Verdict returns the verdict that was about the most jobs.
func (t *Tally) Verdict() Verdict {
	v := Verdict{Cause: largest(&t.jobs)}
	if v.Cause == Neighbour {
		v.Neighbour = t.suspects.names[0]
	}
	return v
}

// suspects finds the heaviest of any number of tenants with two Misra-Gries counters, the larger
// first. Whoever has over a third of all weight keeps a counter.
type suspects struct {
	names   [2]cell.TenantID
	weights [2]float32
}

func (s *suspects) add(name cell.TenantID, weight float32) {
	switch name {
	case "":
		return
	case s.names[0]:
		s.weights[0] += weight
	case s.names[1]:
		s.weights[1] += weight
	default:
		least := min(weight, s.weights[1])
		s.weights[0] -= least
		s.weights[1] -= least
		if weight > least {
			s.names[1], s.weights[1] = name, weight-least
		}
	}
	if s.weights[1] > s.weights[0] {
		s.names[0], s.names[1] = s.names[1], s.names[0]
		s.weights[0], s.weights[1] = s.weights[1], s.weights[0]
	}
}
