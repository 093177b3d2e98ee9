package sched

import "github.com/fairlead/fairlead/cell"

// Suspend stops all grants from a lane until Resume. Waiting and newly added jobs keep their
// positions, but the lane is in no rotation and does not count as demand. Existing leases remain,
// but are neither charged for overruns nor preempted. Suspend returns false if the tenant is
// unknown, and does nothing if the lane is already suspended.
//
// The cost of Suspend and Resume grows with the lane's operations and the cell's leases, but not
// with the backlog. Under FIFO it does grow with the class's backlog, because the lane's jobs must
// move out of the shared queues.
func (s *Scheduler) Suspend(id cell.Lane) bool { return s.suspend(id, true) }

// Resume undoes Suspend. It returns false if the tenant is unknown, and does nothing if the lane is
// not suspended.
func (s *Scheduler) Resume(id cell.Lane) bool { return s.suspend(id, false) }

// Suspended reports whether a lane is suspended.
func (qy Query) Suspended(id cell.Lane) bool {
	t := qy.s.tenantOf(id.Tenant)
	return t != nil && t.suspended(id.Class.Index())
}

func (s *Scheduler) suspend(id cell.Lane, suspended bool) bool {
	t := s.tenant(id.Tenant)
	if t == nil {
		return false
	}
	i := id.Class.Index()
	if t.suspended(i) != suspended {
		s.upkeep.beginCall()
		s.waitlists.sendAllBack(t)
		s.queues.withhold(t, i, suspended)
		s.headroom.forgetPassing(t, i)
		s.ranks.heldChanged(t) // its reservation stops or starts to count
		s.stats.noteTenant(t)
		s.budgets.localizeTenant(id.Tenant)
		s.queues.reopenGates(t)
		for _, le := range s.leases.all {
			if le.job.owner == t && le.class() == i && !le.private {
				s.leasing.scheduleOverrun(le)
				s.leasing.updateRevocable(le)
			}
		}
		s.lending.retry[1-i] = 0 // more leases may be revocable now
	}
	s.forgetTenant(t)
	return true
}

// withhold removes a lane from the rotations, or puts it back.
func (qs *jobQueues) withhold(t *tenant, class int, suspended bool) {
	if qs.fifoTenant != nil {
		qs.rearrange(t, class, func() { t.setSuspended(class, suspended) })
		return
	}
	l := t.lanes[class]
	if l != nil && suspended {
		for sets := l.active; sets != 0; sets &= sets - 1 {
			set := first(sets)
			l.offered[set] = 0
			qs.ranks.withdraw(l, set)
		}
	}
	t.setSuspended(class, suspended)
	if l == nil || suspended {
		return
	}
	for _, q := range l.queues {
		if q.top != nil {
			qs.ranks.offer(q, true)
		}
	}
}

// rearrange requeues the tenant's jobs of a class around a change. Under FIFO, suspended and paused
// jobs go to the tenant's own queues and the rest to the shared ones.
func (qs *jobQueues) rearrange(t *tenant, class int, change func()) {
	jobs := append(t.queued(t, class), qs.fifoTenant.queued(t, class)...)
	for _, j := range jobs {
		qs.stats.carryWait(j)
		qs.unqueue(j)
	}
	change()
	for _, j := range jobs {
		qs.enqueue(j)
		qs.stats.carryWait(j)
	}
}

// queued returns the jobs of the tenant whose that are in t's queues of a class. It is for FIFO,
// where jobs have no keys and each queue is a single group.
func (t *tenant) queued(whose *tenant, class int) []*job {
	l := t.lanes[class]
	if l == nil {
		return nil
	}
	var jobs []*job
	for _, q := range l.queues {
		for _, j := range q.unkeyed.jobs.All() {
			if j.owner == whose {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}

// suspended reports whether the tenant's lane in a class is suspended.
func (t *tenant) suspended(class int) bool { return t.caps != nil && t.caps.suspended[class] }

func (t *tenant) setSuspended(class int, suspended bool) {
	if t.caps == nil {
		t.caps = &caps{owner: t}
	}
	t.caps.suspended[class] = suspended
	t.applyCaps(t.node.Policy())
}

func (l *lane) suspended() bool { return l.owner.suspended(l.class.Index()) }

func (le *lease) suspended() bool { return le.job.owner.suspended(le.class()) }
