package leader

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// faults collects the errors that a check finds.
type faults []error

// faultsMax limits the errors collected, since further ones add little.
const faultsMax = 20

func (f *faults) add(format string, args ...any) {
	if len(*f) < faultsMax {
		*f = append(*f, fmt.Errorf(format, args...))
	}
}

// Check compares the leader with the state, checks the scheduler, and returns all inconsistencies.
// It walks everything. It must not be called while an entry is in flight, because the leader is
// then ahead of the state.
func (q *Query) Check() error { return errors.Join(q.check(), q.core.sched.Check()) }

// check is Check without the scheduler's check, which is slow even in a small cell.
func (q *Query) check() error {
	var f faults
	q.checkJobs(&f)
	q.checkSessions(&f)
	q.checkHeld(&f)
	q.checkPolls(&f)
	q.checkPrivatePolls(&f)
	q.checkLanes(&f)
	for _, le := range q.leases.heap {
		if !q.leases.heap.InOrder(le) {
			f.add("the lease of %v is out of order", le.job)
		}
	}
	return errors.Join(f...)
}

// checkJobs compares the queued and leased jobs with the state.
func (q *Query) checkJobs(f *faults) {
	ready, away := 0, 0
	q.core.state.Jobs(func(j *engine.Job) bool {
		q.checkJob(f, j)
		if j.State == engine.Leased && !ownsLeases(j.Lane.Mode) {
			away++
		}
		if q.core.sched.Query().Waits(j.ID) {
			ready++
		}
		return true
	})
	if away != len(q.migrations.away) {
		f.add("%d jobs are leased in lanes that are not the cell's, and %d are known",
			away, len(q.migrations.away))
	}
	if ready != q.core.sched.Len() {
		f.add("%d jobs wait in the scheduler, %d of them are in the state",
			q.core.sched.Len(), ready)
	}
}

// CheckJob checks one job against the leader and the scheduler, in a time that is independent of
// the cell's size. It must not be called while an entry is in flight.
func (q *Query) CheckJob(j *engine.Job) error {
	var f faults
	q.checkJob(&f, j)
	return errors.Join(errors.Join(f...), q.core.sched.CheckJob(j.ID))
}

func (q *Query) checkJob(f *faults, j *engine.Job) {
	le := q.leases.get(j.ID)
	waits := q.core.sched.Query().Waits(j.ID)
	late := j.State == engine.Ready && j.Expiry() != 0 && j.Expiry() <= q.core.last
	if waits != (j.State == engine.Ready) && !late {
		f.add("%v is %v, and waits in the scheduler: %v", j.ID, j.State, waits)
	}

	switch {
	case j.State == engine.Leased && ownsLeases(j.Lane.Mode):
		if le == nil || le.token != j.Lease.Token {
			f.add("%v is leased, and the leader has no such lease", j.ID)
		}
	case le != nil && !le.revoked():
		f.add("%v is %v in a lane that is %v, and the leader has a lease of it",
			j.ID, j.State, j.Lane.Mode)
	case j.State == engine.Leased:
		if _, known := q.migrations.away[j.ID]; !known {
			f.add("%v is leased in a lane that is %v, and the leader does not know it",
				j.ID, j.Lane.Mode)
		}
	}
}

// checkSessions compares the sessions' leases and capacity with the lease table and the totals.
func (q *Query) checkSessions(f *faults) {
	var held [2]int64
	var slots, room int64
	live := 0
	for _, s := range q.sessions.byID { // order-free: sums
		revoked := 0
		for i, le := range s.leases {
			if q.leases.get(le.job) != le || le.session != s || le.at != i {
				f.add("session %q holds a lease of %v that is not its own", s.id.Name, le.job)
			}

			live++
			if le.revoked() {
				revoked++
			}
			if !le.private {
				held[le.laneState.lane.Class.Index()]++
			}
		}

		for _, le := range s.waiting {
			if le.began != 0 || le.session != s || q.leases.get(le.job) != le {
				f.add("session %q counts a lease of %v as waiting there that is not",
					s.id.Name, le.job)
			}
		}

		if revoked != s.revoked {
			f.add("session %q has %d revoked leases, and counts %d", s.id.Name, revoked, s.revoked)
		}

		if !s.private() {
			slots += s.slots
			room += s.slots + s.prefetch
		}
	}

	if slots != q.sessions.slots || room != q.sessions.room {
		f.add("sessions have %d slots and room for %d, and the leader counts %d and %d",
			slots, room, q.sessions.slots, q.sessions.room)
	}
	if live != q.leases.len() {
		f.add("sessions hold %d leases of %d", live, q.leases.len())
	}

	for _, c := range cell.Classes() {
		if u := q.core.sched.Query().Use(c).Used; u != held[c.Index()] {
			f.add("%v uses %d, and %d of its leases live", c, u, held[c.Index()])
		}
	}
}

// checkLanes compares lane modes and concurrency key limits with the state.
func (q *Query) checkLanes(f *faults) {
	for _, lane := range q.core.state.Lanes() {
		mode, withheld := cell.ModeOpen, false
		if ls := q.core.laneStates[lane.ID]; ls != nil {
			mode, withheld = ls.mode, ls.withheld
		}
		if suspended := q.core.sched.Query().Suspended(lane.ID); mode != lane.Mode ||
			suspended != (mode != cell.ModeOpen || withheld) {
			f.add("lane %v is %v, the leader has it as %v, and in the scheduler it "+
				"is suspended: %v", lane.ID, lane.Mode, mode, suspended)
		}
	}

	for _, le := range q.leases.heap {
		fenced := le.laneState.mode == cell.ModeFenced
		if le.parted() && le.laneState.mode == cell.ModeOpen {
			f.add("the lease of %v has left with a lane that is open", le.job)
		}
		if le.frozen() != (fenced && !le.revoked()) || le.frozen() != (le.expires == never) {
			f.add("the lease of %v, revoked %v, is frozen %v in a lane that is %v, and "+
				"expires at %d", le.job, le.revoked(), le.frozen(), le.laneState.mode, le.expires)
		}
	}

	for _, t := range q.core.state.Tenants() {
		q.core.sched.Query().Bounds(t.Policy.Tenant, func(key string, most int64) bool {
			if bound, _, ok := t.Concurrency(key); ok && bound != most {
				f.add("key %q of tenant %s is bound by %d, and by %d in the scheduler",
					key, t.Policy.Tenant, bound, most)
			}
			return true
		})
	}
}

// checkPolls compares the poll counters with the open polls.
func (q *Query) checkPolls(f *faults) {
	for _, polls := range []*pollList{&q.polls.platform, &q.polls.private} {
		var count [sched.OffersMax]int32
		offers := uint64(0)
		for c := polls.first; c != nil; c = c.next {
			if c.offer != c.session.offer || c.session.poll != c {
				f.add("the poll of %q is for offer %d, and the session's for %d",
					c.session.id.Name, c.offer, c.session.offer)
			}
			count[c.offer]++
			offers |= 1 << c.offer
		}

		if count != polls.count || offers != polls.offers {
			f.add("polls are open for offers %b, %v, and %b, %v are counted",
				offers, count, polls.offers, polls.count)
		}
	}
}

// checkPrivatePolls checks that the index has exactly the open polls of tenants' own workers, and
// that none of them has missed a wake-up.
func (q *Query) checkPrivatePolls(f *faults) {
	index := &q.core.privatePolls
	if !slices.IsSortedFunc(index.awake, byArrival) {
		f.add("the polls of tenants' own workers are out of order")
	}

	indexed := slices.Clone(index.awake)
	for tenant, polls := range index.asleep { // order-free: sorted below
		if waiting := q.core.sched.Query().HasWaiting(tenant); waiting || len(polls) == 0 {
			f.add("tenant %s has %d polls asleep, and waiting jobs: %v", tenant, len(polls), waiting)
		}
		indexed = append(indexed, polls...)
	}
	slices.SortFunc(indexed, byArrival)

	var open []*Call
	for c := q.polls.private.first; c != nil; c = c.next {
		open = append(open, c)
	}
	if !slices.Equal(open, indexed) {
		f.add("the %d polls of tenants' own workers differ from the %d in the index",
			len(open), len(indexed))
	}
}

// checkHeld checks that each of the scheduler's held counts equals the number of leases.
func (q *Query) checkHeld(f *faults) {
	type key struct {
		tenant cell.TenantID
		name   string
	}
	tenants, keys := map[cell.TenantID]int64{}, map[key]int64{}
	live := map[cell.TenantID]int64{}
	for _, le := range q.leases.heap {
		h, ok := q.core.sched.Query().Lease(le.job)
		lane := le.laneState.lane
		switch {
		case !ok:
			f.add("%v is leased, and the scheduler does not hold it", le.job)
			continue
		case h.Lane != lane || h.Private != le.private || (!le.private && h.Charged != le.charged):
			f.add("the scheduler holds %v in %v, private %v, charged %d; its lease is in %v, "+
				"private %v, charged %d",
				le.job, h.Lane, h.Private,
				h.Charged, lane, le.private, le.charged)
		}

		tenants[lane.Tenant]++
		if !le.revoked() {
			live[lane.Tenant]++
		}

		for _, k := range h.Keys { // the gateway rejects duplicate keys
			keys[key{lane.Tenant, k.Key}]++
		}
	}

	fifo := q.core.cfg.Sched.Policy == sched.PolicyFIFO // FIFO ignores concurrency keys
	for _, t := range q.core.state.Tenants() {
		id := t.Policy.Tenant
		if n := q.core.sched.Query().LeaseCount(id); n != tenants[id] {
			f.add("the scheduler holds %d jobs of tenant %s, which has %d leases",
				n, id, tenants[id])
		}

		for op, e := range t.Estimates {
			if known := q.core.sched.Query().Estimate(id, op); known != e {
				f.add("jobs of %s of tenant %s are estimated at %+v, and the scheduler has %+v",
					op, id, e, known)
			}
		}

		if t.Leased() != live[id] {
			f.add("tenant %s has %d leases in the state, and %d live ones",
				id, t.Leased(), live[id])
		}
	}

	for k, n := range keys { // order-free: faults of each
		if held := q.core.sched.Query().KeyHeld(k.tenant, k.name); held != n && !fifo {
			f.add("the scheduler holds %d jobs of key %q of tenant %s, of which there "+
				"are %d leases", held, k.name, k.tenant, n)
		}
	}
}
