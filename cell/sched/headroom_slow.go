package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
)

// A slot that runs a short job normally counts as free. But equal jobs that start together finish
// together, so a backlog of slow ones can leave no slot free for a whole run time. Such a backlog
// therefore leaves the last slot free, but only while another tenant's jobs are arriving.

// arrival is the latest job outside any backlog that a worker pool has run.
type arrival struct {
	tenant cell.TenantID
	at     cell.Instant
}

// arrivalMemory is how long an arrival counts, as a multiple of the target wait.
const arrivalMemory = 30

// isSlow reports whether other tenants would notice waiting for a job of this run time.
func (s *Scheduler) isSlow(ran time.Duration) bool { return ran > s.startWithin()/4 }

// noteQuietLease records a lease as its pool's latest arrival, unless it is part of a backlog.
func (s *Scheduler) noteQuietLease(c *workerPool, le *lease) {
	if c != nil && le.fromQuiet && le.flow.jobs <= quietJobs {
		c.arrival = arrival{le.job.owner.node.ID(), s.now}
	}
}

// updateLastSlot decides whether a new lease's flow must leave the pool's last slot free.
func (s *Scheduler) updateLastSlot(c *workerPool, le *lease) {
	if c == nil || le.flow == nil {
		return
	}
	if s.headroom.flooded { // otherwise the job may be a flood's first, which shows when it ends
		s.noteQuietLease(c, le)
	}
	le.leavesSlot = s.mustLeaveSlot(c, le)
	if le.leavesSlot {
		s.openShort(drr.SetID(c.offer), quiet)
	}
	if le.flow.leavesSlot != le.leavesSlot {
		le.flow.leavesSlot = le.leavesSlot
		s.reclassify(le.job.owner, le.flow.operation)
	}
}

func (s *Scheduler) mustLeaveSlot(c *workerPool, le *lease) bool {
	switch last := c.arrival; {
	case le.length != quick || int64(le.flow.jobs) <= c.slots:
		return false
	case s.now.Sub(last.at) > arrivalMemory*s.startWithin() || last.tenant == le.job.owner.node.ID():
		return false
	case c.kept[quiet] == 0 || s.inFleet(c.slots) < separateSlotsMin:
		return false
	case c.longs[quick] > 0 && c.longs[quick]+c.kept[quiet] >= c.slots:
		return false // beside long jobs, it has only the slots that are held for short ones
	}
	ran, _ := s.typical(le.job.owner, s.offers.latest(le.job.operation))
	return s.isSlow(ran)
}

// keepsLastSlot reports whether only one slot is free, and backlogs must leave it. They may always
// have three quarters of the slots, or a backlog of faster jobs would take every slot that is freed.
func (c *workerPool) keepsLastSlot() bool {
	slots := c.slots - c.absent
	return c.leavingSlot > 0 && slots-c.held <= 1 && 4*(c.leavingSlot+c.longs[quick]) >= 3*slots
}
