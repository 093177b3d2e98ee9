package leader

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// SessionInfo is a live worker session.
type SessionInfo struct {
	ID         SessionID
	Worker     string
	Operations []cell.Operation
	Slots      int64
	Listed     int64 // its slots by the gateways' rosters, or 0; Slots may add some for moved jobs
	Prefetch   int64
	Held       int64
	Running    int64 // held jobs that have started; the others are prefetched
	Seen       cell.Instant
	Gone       bool // it has no leases and has stopped polling
	Silent     bool // it has leases, and has stopped reporting on them
	Unheard    bool // an earlier leader gave it leases, and it is overdue with this one
	Foreign    bool // it serves another cell, and only finishes jobs that have moved here
	Floating   bool
	Shared     bool
	Activity   change.Activity
	SlowedFor  []cell.Operation // see [SlowedWorker]
	OfferSet   uint64           // the bit of its offer set, or 0 if it has none open
}

// Sessions returns the live sessions, unordered. There may be thousands, so sort them with
// [SortSessions] after releasing the lock.
func (q *Query) Sessions() []SessionInfo {
	infos := make([]SessionInfo, 0, len(q.sessions.byID))
	for id, s := range q.sessions.byID { // order-free: documented as unordered
		owesReports := len(s.leases) > len(s.withheld) // it has never received a withheld job
		infos = append(infos, SessionInfo{
			ID: id, Worker: s.worker, Operations: cell.OfferAsNamed(s.operations), Slots: s.slots,
			Prefetch: s.prefetch, Held: int64(len(s.leases)),
			Running: s.running(), Seen: q.lastSeen(s), Gone: s.gone(q.core.last),
			Floating: s.floating, Shared: s.shared(), SlowedFor: q.slowedOperations(s),
			Listed:   s.listed,
			Silent:   owesReports && s.silent(q.core.last),
			Unheard:  s.unheard(q.core.last),
			Foreign:  s.pulse.followsMove && !s.polled,
			Activity: q.core.measures.WorkerActivity(s.workerID()),
		})
		if s.offered {
			infos[len(infos)-1].OfferSet = 1 << s.offer
		}
	}
	return infos
}

// SortSessions orders sessions by worker and name.
func SortSessions(infos []SessionInfo) {
	slices.SortFunc(infos, func(a, b SessionInfo) int {
		return cmp.Or(cmp.Compare(a.Worker, b.Worker), a.ID.compare(b.ID))
	})
}

// lastSeen returns when the cell last heard of a worker. Gateways speak for the workers in their
// rosters.
func (q *Query) lastSeen(s *session) cell.Instant {
	if s.listed > 0 && len(s.leases) == 0 {
		return max(s.seen, q.shared.called)
	}
	return s.seen
}

// workerSummary summarizes the live workers that could run a given job.
type workerSummary struct {
	workers        int
	slots, running int64
	away           int64 // the part of running that other cells hold
	otherClass     int   // workers that match except for the class
	// last is the matching worker that exited most recently, and seen is its last contact.
	last string
	seen cell.Instant
}

// workersFor summarizes the workers that could lease a job: the tenant's own, and the platform
// workers in its shuffle shard.
func (q *Query) workersFor(now cell.Instant, j *engine.Job) workerSummary {
	var summary workerSummary
	var shared uint64
	for _, s := range q.sessions.byID { // order-free: sums, and the latest by time and name
		switch serves, class := q.runs(s, j); {
		case !serves:
		case s.gone(now):
			if cmp.Or(cmp.Compare(s.seen, summary.seen), cmp.Compare(s.worker, summary.last)) > 0 {
				summary.last, summary.seen = s.worker, s.seen
			}
		case !class:
			summary.otherClass++
		default:
			summary.workers++
			summary.slots += s.slots
			summary.running += min(s.running(), s.slots)
			if s.shared() {
				shared |= 1 << s.offer
			}
		}
	}

	summary.away = min(q.awayIn(shared), summary.slots-summary.running)
	summary.running += summary.away
	return summary
}

// runs reports whether a session's worker offers a job's operation to its tenant, and whether it
// takes jobs of its class.
func (q *Query) runs(s *session, j *engine.Job) (serves, class bool) {
	offered := cell.Offers(s.operations, j.Spec.Operation)
	serves = s.slots > 0 && q.serves(s, &j.Lane.Tenant.Policy) && offered
	return serves, s.classes[j.Lane.ID.Class.Index()]
}

// text says how many of the slots are free.
func (s *workerSummary) text(op cell.Operation) string {
	if s.away > 0 {
		return fmt.Sprintf("%s (other cells' jobs hold %d)", s.freeText(op), s.away)
	}
	return s.freeText(op)
}

func (s *workerSummary) freeText(op cell.Operation) string {
	free := s.slots - s.running
	switch {
	case s.slots == 1 && free <= 0:
		return fmt.Sprintf("the only slot for %s is taken", op)
	case free <= 0:
		return fmt.Sprintf("all %d slots for %s are taken", s.slots, op)
	case free == 1:
		return fmt.Sprintf("1 of %d slots for %s is free", s.slots, op)
	default:
		return fmt.Sprintf("%d of %d slots for %s are free", free, s.slots, op)
	}
}

// SlotHolder is the number of slots that one lane's jobs of one operation hold. An entry without a
// tenant stands for all others.
type SlotHolder struct {
	Lane      cell.Lane
	Operation cell.Operation
	Slots     int64
}

const (
	// slotHoldersMax limits the holders that are listed individually.
	slotHoldersMax = 10
	// leasesSeen limits the leases that are sampled. Counts are scaled up if there are more.
	leasesSeen = 1024
)

// SlotHolders returns the holders of the slots that a job could use, largest first. Beyond
// slotHoldersMax, the last entry sums the rest.
func (q *Query) SlotHolders(j *engine.Job) []SlotHolder {
	type holder struct {
		lane cell.Lane
		op   cell.Operation
	}
	held, serving := map[holder]int64{}, map[*session]bool{}
	all := q.leases.heap
	for _, le := range all[:min(len(all), leasesSeen)] {
		serves, known := serving[le.session]
		if !known {
			offers, class := q.runs(le.session, j)
			serves = offers && class
			serving[le.session] = serves
		}

		if !serves || le.began == 0 {
			continue
		}

		h := holder{lane: le.laneState.lane}
		if of := q.core.state.Job(le.job); of != nil {
			h.op = of.Spec.Operation
		}
		held[h]++
	}

	holders := make([]SlotHolder, 0, len(held))
	for h, n := range held { // order-free: sorted below
		holders = append(holders, SlotHolder{
			Lane: h.lane, Operation: h.op,
			Slots: n * int64(len(all)) / int64(min(len(all), leasesSeen)),
		})
	}

	slices.SortFunc(holders, func(a, b SlotHolder) int {
		return cmp.Or(cmp.Compare(b.Slots, a.Slots), cmp.Compare(a.Lane.Tenant, b.Lane.Tenant),
			cmp.Compare(a.Lane.Class, b.Lane.Class),
			cmp.Compare(a.Operation, b.Operation))
	})

	if len(holders) > slotHoldersMax {
		rest := SlotHolder{}
		for _, h := range holders[slotHoldersMax:] {
			rest.Slots += h.Slots
		}
		holders = append(holders[:slotHoldersMax], rest)
	}
	return holders
}

// serves reports whether a session's worker runs the tenant's jobs: it is the tenant's own, or a
// platform worker in the tenant's shuffle shard.
func (q *Query) serves(s *session, p *tenancy.TenantPolicy) bool {
	if s.private() {
		return s.id.Tenant == p.Tenant
	}
	// FIFO ignores shuffle shards
	return q.core.cfg.Sched.Policy == sched.PolicyFIFO || s.group.In(p.Groups)
}
