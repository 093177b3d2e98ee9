package leader

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Move logs one step of a lane's migration: a StageFact, ModeFact, TrackFact, ImportFact, WipeFact
// or ProveFact. The state validates it. A staged lane's policy must also fit alongside the cell's
// other policies.
type Move struct {
	Fact   engine.Fact
	Result engine.Result
	// Restore marks an import to which the tenant's share does not apply: one from a backup, or one
	// that reunites the tenant after a reversal.
	Restore bool
}

// moves holds the pending migration calls and the leader's state for lanes that other cells run.
type moves struct {
	// modeChanges holds the calls that change a lane's mode. Each is sealed first, in its own
	// entry. The leader is then not ahead of the state and can rebuild its view of the lane from
	// it.
	modeChanges []*Call
	// copies holds the other migration calls. They go at the end of an entry, because their jobs
	// take capacity and sequence numbers that earlier facts were checked without.
	copies []*Call
	// crowded is set if the first of copies did not fit in the last entry. It goes first in the
	// next.
	crowded bool
	// away holds the leased jobs of staged, standby and tombstone lanes. Another cell owns those
	// leases.
	away map[cell.JobID]struct{}
	// opened is when a lane last opened.
	opened cell.Instant
	// departed is the budget units of running jobs whose lanes have just left.
	departed departedUnits
}

// ownsLeases reports whether the leader has the leases of a lane in that mode.
func ownsLeases(m cell.Mode) bool { return m == cell.ModeOpen || m == cell.ModeFenced }

// enqueue queues a migration call, and returns false for any other call.
func (m *moves) enqueue(c *Call) bool {
	if c.Move == nil {
		return false
	}
	switch c.Move.Fact.(type) {
	case *engine.StageFact, *engine.ModeFact, *engine.EraseFact:
		m.modeChanges = append(m.modeChanges, c)
	default:
		m.copies = append(m.copies, c)
	}
	return true
}

// sealModeChange seals the next mode change, and returns false if there is none.
func (l *Leader) sealModeChange() bool {
	for len(l.moves.modeChanges) > 0 {
		c := l.moves.modeChanges[0]
		l.moves.modeChanges = slices.Delete(l.moves.modeChanges, 0, 1)
		if l.refuseErased(c) {
			continue
		}
		if f, ok := c.Move.Fact.(*engine.EraseFact); ok {
			l.forgetEstimates(f)
		}
		if f, ok := c.Move.Fact.(*engine.StageFact); ok {
			if err := l.prepareStagedPolicy(&f.Policy); err != nil {
				c.Move.Result.Err = err
				l.finish(c)
				continue
			}
		}
		l.draft.add(c.Move.Fact, factBytes, ref{call: c})
		return true
	}
	return false
}

// prepareStagedPolicy applies a staged tenant's policy to the scheduler ahead of the commit, unless
// the state has a later one.
func (l *Leader) prepareStagedPolicy(p *tenancy.TenantPolicy) error {
	if t := l.state.Tenant(p.Tenant); t != nil && p.Epoch < t.Policy.Epoch {
		return nil
	}
	if err := l.sched.SetTenant(*p); err != nil {
		return err
	}
	l.prepareBudgetResets(p)
	return nil
}

// sealCopies appends as many copy calls as fit, and at least one if the entry is empty.
func (l *Leader) sealCopies() {
	d, m := &l.draft, &l.moves
	var imported engine.Size // by the calls sealed here
	for len(m.copies) > 0 {
		c := m.copies[0]
		size := factBytes
		if f, ok := c.Move.Fact.(*engine.ImportFact); ok {
			size += len(f.Records)
		}
		if d.bytes > 0 && d.bytes+size > l.cfg.EntryBytesMax {
			m.crowded, l.more = true, true
			return
		}
		m.copies = slices.Delete(m.copies, 0, 1)
		if !l.refuseErased(c) && l.admitCopy(c, &imported) {
			d.add(c.Move.Fact, size, ref{call: c})
		}
	}
	m.crowded = false
}

// settleMove delivers the result of a migration call.
func (l *Leader) settleMove(c *Call, result *engine.Result) error {
	c.Move.Result = *result
	l.finish(c)
	if f, ok := c.Move.Fact.(*engine.StageFact); ok {
		return l.restage(f.Policy.Tenant)
	}
	return nil
}

// restage resets the scheduler's policy for a tenant to the state's, because staging may have been
// rejected. A tenant that the state does not have reserves nothing.
func (l *Leader) restage(id cell.TenantID) error {
	p := tenancy.TenantPolicy{Tenant: id}
	if t := l.state.Tenant(id); t != nil {
		p, _ = reserved(t)
	}
	if err := l.sched.SetTenant(p); err != nil {
		return fmt.Errorf("tenant %s: %w", id, err)
	}
	return nil
}

// follow updates the leader after an entry's mode changes, imports and removals.
func (l *Leader) follow(now cell.Instant, a *engine.Applied) error {
	for _, id := range a.Removed {
		if l.state.Job(id) == nil {
			l.sched.Remove(id)
			delete(l.moves.away, id)
		}
	}
	var errs []error
	for _, was := range a.Imported {
		// Lookups may return copies, so pointers cannot show whether the entry replaced the job.
		if j := l.state.Job(was.ID); j != nil && j.Lane == was.Lane && j.Seq == was.Seq {
			errs = append(errs, l.imported(j))
		}
	}
	for _, id := range a.Lanes {
		for _, c := range cell.Classes() { // a new tenant's other lane was created too
			if lane := l.state.Lane(cell.Lane{Tenant: id.Tenant, Class: c}); lane.ID == id ||
				lane.Mode != l.laneState(lane.ID).mode {
				l.syncLaneMode(lane, now)
			}
		}
		if lane := l.state.Lane(id); lane.Erased() {
			l.eraseLane(lane)
		}
	}
	return errors.Join(errs...)
}

// imported updates the scheduler for a job that was imported into a lane that is not open. Only
// ready jobs are queued.
func (l *Leader) imported(j *engine.Job) error {
	l.sched.Remove(j.ID)
	delete(l.moves.away, j.ID)
	l.adoptStopping(j, l.draft.now)
	var err error
	switch j.State { //nolint:exhaustive // the others neither wait nor are held
	case engine.Ready:
		err = l.addFound(j)
	case engine.Leased:
		l.moves.away[j.ID] = struct{}{}
	}
	l.syncKeyLimits(j) // even a finished job brings them from the cell that accepted it
	return err
}

// learnTenant loads the cost estimates and start times that a migrated lane brought.
func (l *Leader) learnTenant(t *engine.Tenant) {
	id := t.Policy.Tenant
	differs := false
	t.Estimates(func(op cell.Operation, e cell.Estimate) bool {
		differs = l.sched.Query().Estimate(id, op) != e
		return !differs
	})

	saved := sched.Saved{Tenant: id, Starts: slices.Values(t.Starts()), Spending: t.Spending}
	if differs {
		saved.Estimates = t.Estimates
	}
	l.sched.Restore(saved)
}

// syncLaneMode updates the leader's view of a lane to match its mode.
func (l *Leader) syncLaneMode(lane *engine.Lane, now cell.Instant) {
	l.more = true // the change may unblock work
	b := l.laneState(lane.ID)
	was := b.mode
	switch {
	case was == lane.Mode:
		return // it was confirmed at a later epoch
	case lane.Mode == cell.ModeFenced:
		l.sched.Suspend(lane.ID)
		l.freeze(b)
	case lane.Mode != cell.ModeOpen:
		l.sched.Suspend(lane.ID)
		l.handOverLeases(b, now)
	default:
		if was == cell.ModeFenced {
			l.thaw(b, now)
		} else {
			l.inherit(lane, now)
		}
		if !b.withheld {
			l.sched.Resume(lane.ID)
		}
		l.moves.opened = l.state.Time()
	}
	b.mode = lane.Mode
	if lane.Mode == cell.ModeTombstone {
		l.unreserve(lane.Tenant)
	}
	if a := lane.Tenant.Account; a != l.sched.Query().TenantAccount(lane.ID.Tenant) {
		// Credit moves with the tenant's lanes.
		l.sched.Restore(sched.Saved{Tenant: lane.ID.Tenant, Account: &a})
	}
	if lane.Mode == cell.ModeOpen && owes(lane.Account) {
		l.debts.owe(debtor{lane: lane.ID})
	}
}

// Withhold stops granting a tenant's jobs, or with false grants them again. It is for a tenant
// whose payloads this replica cannot decrypt: each grant would cost a slot and count as a loss.
// Nothing is logged, so a leader that has the key is not affected.
func (l *Leader) Withhold(tenant cell.TenantID, withheld bool) {
	for _, c := range cell.Classes() {
		b := l.laneState(cell.Lane{Tenant: tenant, Class: c})
		b.withheld = withheld
		if withheld {
			l.sched.Suspend(b.lane)
		} else if b.mode == cell.ModeOpen {
			l.sched.Resume(b.lane)
		}
	}
	l.more = true
}

// Obstructed returns how many of a lane's ready jobs a free slot would not start. See
// [sched.Query.Obstructed].
func (l *Leader) Obstructed(now cell.Instant, lane cell.Lane) (blocked, unserved int64) {
	return l.sched.Query().Obstructed(now, lane)
}

// unreserve releases a tenant's reservation once both of its lanes have left, so that others can
// use it. Its next policy or staged lane reserves again.
func (l *Leader) unreserve(t *engine.Tenant) {
	if p, left := reserved(t); left {
		if err := l.sched.SetTenant(p); err != nil {
			panic("leader: a tenant cannot reserve nothing: " + err.Error())
		}
	}
}

// reserved returns the policy to give the scheduler. If the tenant has left the cell, left is true
// and the policy has no reservation.
func reserved(t *engine.Tenant) (p tenancy.TenantPolicy, left bool) {
	p = t.Policy
	for _, c := range cell.Classes() {
		if t.Lane(c).Mode != cell.ModeTombstone {
			return p, false
		}
	}
	p.Reservation = [2]cell.Rate{}
	return p, true
}

// handOverLeases hands over the leases of a lane that has left the cell. They continue in the other
// cell. Here they count as revoked and keep their capacity until their jobs finish, but workers are
// not told to stop.
func (l *Leader) handOverLeases(b *laneState, now cell.Instant) {
	for _, le := range l.leasesOf(b) {
		if le.revoked() {
			continue
		}
		l.moves.away[le.job] = struct{}{}
		if j := l.state.Job(le.job); j != nil && !j.Lane.Erased() {
			l.depart(j)
		}
		l.recalled = slices.DeleteFunc(l.recalled, func(id cell.JobID) bool { return id == le.job })
		l.grace(le, now)
		l.revoke(le)
		le.state = leaseParted
	}
	l.applyDeparted()
	l.shared.called = 0 // see fit
}

// inherit takes over a lane that has opened here. Like a new leader, it restores the lane's account
// and adopts its leases.
func (l *Leader) inherit(lane *engine.Lane, now cell.Instant) {
	l.sched.Restore(sched.SavedLane(lane.ID, lane.Account))
	l.learnTenant(lane.Tenant)
	var jobs []*engine.Job
	for id := range l.moves.away { // order-free: sorted below
		if j := l.state.Job(id); j.Lane == lane {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, func(a, b *engine.Job) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, le := range l.leasesOf(l.laneState(lane.ID)) {
		// A lease not adopted below ended in the other cell, so its worker must stop
		le.stopIfParted()
		if le.lingering() {
			l.extend(le)
		}
	}
	for _, j := range jobs {
		delete(l.moves.away, j.ID)
		if le := l.leases.get(j.ID); le != nil {
			l.end(le) // a revoked lease from before; the job does not wait for it
		}
		l.adopt(j, now)
	}
}

// leasesOf returns the leases of a lane, in the order of their jobs.
func (l *Leader) leasesOf(b *laneState) []*lease {
	var leases []*lease
	for _, le := range l.leases.heap {
		if le.laneState == b {
			leases = append(leases, le)
		}
	}
	slices.SortFunc(leases, func(x, y *lease) int { return slices.Compare(x.job[:], y.job[:]) })
	return leases
}

// freeze stops the clocks of the lane's leases. None may expire until the lane's owner is decided.
func (l *Leader) freeze(b *laneState) {
	for _, le := range l.leasesOf(b) {
		if !le.revoked() {
			le.state = leaseFrozen
			le.expires, le.clock.failsAt = never, 0
			l.leases.fix(le)
		}
	}
}

// thaw renews the lane's frozen leases.
func (l *Leader) thaw(b *laneState, now cell.Instant) {
	for _, le := range l.leasesOf(b) {
		if !le.frozen() {
			continue
		}
		le.state = leaseActive
		l.grace(le, now)
	}
}

// grace renews a lease for its full duration, or for at most repeatGrace if it is undelivered.
func (l *Leader) grace(le *lease, now cell.Instant) {
	d := le.duration
	if le.undelivered() {
		d = min(d, repeatGrace)
	}
	le.expires = now.Add(d)
	l.leases.fix(le)
}

// elsewhere reports whether a lease belongs to a lane that another cell owns.
func (l *Leader) elsewhere(tenant cell.TenantID, x LeaseRef) bool {
	j := l.state.Job(x.JobID)
	return j != nil && !ownsLeases(j.Lane.Mode) && !j.Lane.Erased() &&
		(tenant == "" || tenant == j.Lane.ID.Tenant)
}

// Predict estimates the wait of a job submitted to a lane now, as if the lane were open. It returns
// 0 if the wait is zero or unknown. It modifies the scheduler, so it needs the write lock.
func (l *Leader) Predict(lane cell.Lane) time.Duration {
	wait, _ := l.sched.Query().Forecast(lane)
	return wait
}

// Shadow returns the jobs, at most n and sched.FrontMax, that would be granted first in a lane, in
// their order, if it were open and its workers offered everything. It grants nothing.
func (l *Leader) Shadow(lane cell.Lane, n int) []cell.JobID {
	return l.sched.Query().Front(lane, n)
}
