package sched

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file updates the wait accumulators when jobs are blocked or unblocked.

// watchedMax limits the key groups that are updated immediately when a key fills or frees up.
// Further groups are updated when they are put to sleep or woken.
const watchedMax = 16

// attach gives a new queue its accumulator.
func (s *Scheduler) attach(q *queue) {
	if !s.cfg.WaitsOff && !q.lane.overflow {
		q.shared = s.laneAccumulator(q)
		s.noteQueue(q)
	}
}

func (s *Scheduler) detach(q *queue) {
	if q.shared != nil {
		s.freeAccumulator(q.own)
		s.leaveAccumulator(q.lane, q.shared)
	}
}

// reattach moves a queue whose workers or organization may have changed.
func (s *Scheduler) reattach(q *queue) {
	old := q.shared
	if old == nil {
		return
	}
	if to := s.laneAccumulator(q); to != old {
		g := s.ownAccumulator(q)
		s.reconfigure(g, func() { g.parent, q.shared = to, to })
	}
	s.leaveAccumulator(q.lane, old)
}

// ownAccumulator returns the queue's private accumulator, creating it if needed. Most queues need
// none.
func (s *Scheduler) ownAccumulator(q *queue) *waitAccumulator {
	if q.own == nil {
		q.own = s.newAccumulator(q.shared)
	}
	return q.own
}

// laneAccumulator returns the accumulator shared by the lane's queues in the same wait pool.
func (s *Scheduler) laneAccumulator(q *queue) *waitAccumulator {
	l := q.lane
	p := s.waitPoolOf(l.class.Index(), q.sets)
	parent := &p.accumulator
	if id := l.owner.node.Organization(); id != "" && s.fifoTenant == nil {
		parent = p.organizations[id]
		if parent == nil {
			parent = s.newAccumulator(&p.accumulator)
			parent.organization, parent.reason = id, s.organizationReason(id)
			p.organizations[id] = parent
			p.accumulator.users++
		}
	}
	for _, g := range l.accumulators {
		if g.parent == parent {
			g.users++
			return g
		}
	}
	g := s.newAccumulator(parent)
	g.users, g.reason, g.own = 1, l.reason(), l.owner.holdings().in(p)
	parent.users++
	l.accumulators = append(l.accumulators, g)
	return g
}

// leaveAccumulator undoes laneAccumulator, and frees accumulators and pools that become unused.
func (s *Scheduler) leaveAccumulator(l *lane, g *waitAccumulator) {
	g.users--
	if g.users > 0 {
		return
	}
	parent := g.parent
	if parent == nil {
		s.dropPool(g.pool)
		return
	}
	if g.organization != "" {
		delete(g.pool.organizations, g.organization)
	} else {
		at := slices.Index(l.accumulators, g)
		l.accumulators = slices.Delete(l.accumulators, at, at+1)
	}
	s.freeAccumulator(g)
	s.leaveAccumulator(l, parent)
}

// reason returns the reason that blocks the whole lane, if any.
func (l *lane) reason() cell.WaitPart {
	switch c := l.owner.caps; {
	case l.suspended():
		return cell.WaitSuspended
	case c != nil && c.capped:
		return cell.WaitRunningCap
	case c != nil && c.paced:
		return cell.WaitStartRate
	case l.owner.node.Limited():
		return cell.WaitLimit
	}
	return unblocked
}

// noteTenant updates a tenant's accumulators after its blocking state or its leases changed.
func (s *Scheduler) noteTenant(t *tenant) {
	for _, l := range t.lanes {
		if l == nil {
			continue
		}
		for _, g := range l.accumulators {
			reason, own := l.reason(), t.holdings().in(g.pool)
			if reason != g.reason || own != g.own {
				s.reconfigure(g, func() { g.reason, g.own = reason, own })
			}
		}
	}
}

func (s *Scheduler) noteLimit(n *tree.Tenant[*tenant]) {
	if t := n.Lane(cell.ClassInteractive).Value; t != nil {
		s.noteTenant(t)
	}
}

// notePolicy updates a tenant's accumulators after a policy change.
func (s *Scheduler) notePolicy(t *tenant, old *tenancy.TenantPolicy) {
	s.noteTenant(t)
	if old.Groups != t.node.Groups() || old.Organization != t.node.Organization() {
		s.eachQueue(t, s.reattach)
	}
}

func (s *Scheduler) organizationReason(id cell.OrganizationID) cell.WaitPart {
	if s.tree.OrganizationLimited(id) {
		return cell.WaitOrganizationLimit
	}
	return unblocked
}

func (s *Scheduler) noteOrganization(id cell.OrganizationID) {
	for _, p := range s.stats.pools {
		if g := p.organizations[id]; g != nil {
			s.setReason(g, s.organizationReason(id))
		}
	}
}

// noteQueue updates the reason that blocks a whole queue.
func (s *Scheduler) noteQueue(q *queue) {
	switch {
	case q.paused && q.shared != nil:
		s.setReason(s.ownAccumulator(q), cell.WaitPaused)
	case q.closed != nil && q.shared != nil:
		s.setGate(s.ownAccumulator(q), q.closed)
	case q.claim != nil && q.claim.attributed == 1 && q.shared != nil:
		s.setReason(s.ownAccumulator(q), cell.WaitBudget)
	case q.own != nil:
		s.setReason(q.own, unblocked)
	}
}

// noteKeyGroup records whether one of a group's keys is full.
func (s *Scheduler) noteKeyGroup(st *keyGroup) {
	switch {
	case st.queue.shared == nil:
	case st.keys.full() != nil:
		if st.accumulator == nil {
			st.accumulator = s.newAccumulator(s.ownAccumulator(st.queue))
		}
		if closed := st.keys.full().closed; closed != nil {
			s.setGate(st.accumulator, closed)
		} else {
			s.setReason(st.accumulator, cell.WaitKey)
		}
	case st.accumulator != nil:
		s.setReason(st.accumulator, unblocked)
	}
}

func (s *Scheduler) noteKey(k *key) {
	for _, st := range k.watched {
		s.noteKeyGroup(st)
	}
}

// watchKeys subscribes a new key group to changes of its keys.
func (s *Scheduler) watchKeys(st *keyGroup) {
	for _, k := range st.keys.all() {
		if len(k.watched) < watchedMax && !s.cfg.WaitsOff {
			k.watched = append(k.watched, st)
		}
	}
}

func (s *Scheduler) unwatchKeys(st *keyGroup) {
	s.freeAccumulator(st.accumulator)
	for _, k := range st.keys.all() {
		k.watched = slices.DeleteFunc(k.watched, func(o *keyGroup) bool { return o == st })
	}
}
