package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
)

// Query explains and checks a leader. It owns no data and logs nothing. Some of its methods advance
// the scheduler's clock or fill a cache, so it needs the same lock as the [Leader].
type Query struct {
	core       *core
	admission  *admission
	migrations *migrations

	sessions   *sessionTable
	probations *probations
	shared     *sharedWorkers
	leases     *leaseTable
	polls      *pollTable
	outliers   *outliers
}

// Scheduling returns the settings by which the leader schedules.
func (q *Query) Scheduling() sched.Config { return q.core.cfg.Sched }

// CostUnit returns the name of the unit that the cell's costs are in.
func (q *Query) CostUnit() string { return q.core.cfg.Costing.UnitName() }

// Measures returns the leader's statistics as of now, or nil if they are disabled. The leader's
// lock guards them.
func (q *Query) Measures(now cell.Instant) *measure.Cell { return q.core.measuresAt(now) }

// Waiting returns the number of jobs in the scheduler's queues.
func (q *Query) Waiting() int { return q.core.sched.Len() }

// Oldest returns when the first job that waits in a lane was accepted; false when that is not
// known.
func (q *Query) Oldest(lane cell.Lane) (cell.Instant, bool) {
	return q.core.sched.Query().Oldest(lane)
}

// Headroom returns the slots that are held back from backlogs.
func (q *Query) Headroom() []sched.Headroom { return q.core.sched.Headroom() }

// HeldBySet returns the same slots by offer set, each counted once. See [SessionInfo.OfferSet].
func (q *Query) HeldBySet() sched.SlotsBySet { return q.core.sched.HeldBySet() }

// Use returns a class's capacity and usage. It modifies the scheduler, so it needs the write lock.
func (q *Query) Use(c cell.Class) sched.ClassUse { return q.core.sched.Query().Use(c) }

// Obstructed returns how many of a lane's ready jobs a free slot would not start. See
// [sched.Query.Obstructed].
func (q *Query) Obstructed(now cell.Instant, lane cell.Lane) (blocked, unserved int64) {
	return q.core.sched.Query().Obstructed(now, lane)
}

// AwaitsOtherClass reports whether a job of a lane waits only for a migration to bring the tenant's
// other class, which may be using the job's concurrency key.
func (q *Query) AwaitsOtherClass(lane cell.Lane) bool {
	return q.core.sched.Query().HasWithheldJobs(lane)
}

// Predict estimates the wait of a job submitted to a lane now, as if the lane were open. It returns
// 0 if the wait is zero or unknown. It modifies the scheduler, so it needs the write lock.
func (q *Query) Predict(lane cell.Lane) time.Duration {
	wait, _ := q.core.sched.Query().Forecast(lane)
	return wait
}

// Shadow returns the jobs, at most n and sched.FrontMax, that would be granted first in a lane, in
// their order, if it were open and its workers offered everything. It grants nothing.
func (q *Query) Shadow(lane cell.Lane, n int) []cell.JobID {
	return q.core.sched.Query().Front(lane, n)
}

// Progress returns what the running attempt of a job last reported to this leader, or nil.
func (q *Query) Progress(id cell.JobID) *cell.Progress {
	if le := q.leases.get(id); le != nil && !le.revoked() {
		return le.progress
	}
	return nil
}

// RunningLog returns the log that the running attempt of a job last sent to this leader, or nil.
func (q *Query) RunningLog(id cell.JobID) *engine.Log { return q.leases.runningLog(id) }

// Stops returns the budgets and operations that are stopped. See [sched.Throttles.Stops].
func (q *Query) Stops() []budget.Stop {
	return append(q.probations.stops(), q.core.sched.Throttles().Stops()...)
}

// BudgetHolders returns the holders of a budget's units. See [sched.Budgets.Holders].
func (q *Query) BudgetHolders(id cell.BudgetID, also cell.TenantID) []budget.Holder {
	return q.core.sched.Budgets().Holders(id, also)
}

// BudgetBacklog returns a budget's units in use and the jobs that wait for it.
func (q *Query) BudgetBacklog(id cell.BudgetID) (used, jobs int64) {
	return q.core.sched.Budgets().Backlog(id)
}
