package measure

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/change"
)

// The run times of at most timedMax operations are compared. One without a job for timedFor makes
// way for another.
const timedMax, timedFor = 256, time.Hour

// RunningJob is a job in one of the cell's slots.
type RunningJob struct {
	Tenant    cell.TenantID
	Operation cell.Operation
	Worker    change.WorkerID
	Pinned    bool // its worker is
	// For ends when its worker was last heard from, so that a death does not look like a hang.
	For time.Duration
}

// timedOperation holds the run times of an operation.
type timedOperation struct {
	cause.RunTimes

	run       time.Duration // of its recent and running jobs, or else the usual one
	used      cell.Instant
	succeeded cell.Instant    // when its last job did
	slowdown  *cause.Slowdown // as of the last round, or nil
}

// timed returns an operation's run times, or nil if too many operations have some.
func (c *Cell) timed(name cell.Operation) *timedOperation {
	op := c.runTimes[name]
	if op == nil {
		if len(c.runTimes) == timedMax {
			return nil
		}
		op = &timedOperation{}
		c.runTimes[cell.Operation(strings.Clone(string(name)))] = op
	}

	op.used = c.now
	return op
}

// Recall learns a usual run time from a job that has succeeded, and reports whether the job is older
// than the statistics. A new leader would otherwise take a slowdown for normal. Only the table of
// changes learns it unless mayBeSlow is set.
func (c *Cell) Recall(j Job, finished cell.Instant, ran time.Duration, mayBeSlow bool) bool {
	if finished >= c.summary.Since {
		return false
	}

	c.changes.Recall(j.Lane.Tenant, j.Operation, ran)
	if !mayBeSlow {
		return true
	}

	if op := c.timed(j.Operation); op != nil {
		op.Recall(j.Lane.Tenant, ran)
	}
	return true
}

// reviewRunTimes finds the slow operations.
func (r *Round) reviewRunTimes() {
	c := r.c
	for _, j := range r.cell.Running {
		if op := c.timed(j.Operation); op != nil {
			op.Running(j.Tenant, j.For)
		}
	}
	queued := c.summary.Classes[0].Ready+c.summary.Classes[1].Ready > 0
	unsampled := float32(max(1, r.cell.RunningTotal)) / float32(max(1, len(r.cell.Running)))

	r.slow, r.suspected = map[cell.Operation]*cause.Slowdown{}, map[cell.Operation]bool{}
	for name, op := range c.runTimes { // order-free: entries are independent
		s, slow := op.Review(r.interval(), queued)
		op.run = max(s.Run, s.UsualRun)
		r.suspected[name] = s.Suspected
		if slow {
			s.Operation = name
			s.Held *= unsampled
			s.Budgeted = r.cell.Budgeted != nil && r.cell.Budgeted(name)
			r.slow[name] = new(s)
		}
		op.slowdown = r.slow[name]

		if c.now.Sub(op.used) > timedFor {
			delete(c.runTimes, name)
		}
	}
}

// Slowdowns returns the operations that have become slow for several tenants, and still are slow.
func (c *Cell) Slowdowns() (all []*cause.Slowdown) {
	for _, name := range slices.Sorted(maps.Keys(c.runTimes)) {
		if s := c.runTimes[name].slowdown; s != nil && s.Seen() {
			all = append(all, s)
		}
	}
	return all
}

// addSlowdowns notes which of a lane's operations are slow, or may be.
func (r *Round) addSlowdowns(l *cause.Lane, operations []OperationJobs) {
	for _, op := range operations {
		l.MayBeSlow = l.MayBeSlow || r.suspected[op.Operation]
		if s := r.slow[op.Operation]; s != nil {
			l.Slow = append(l.Slow, s)
		}
	}
}
