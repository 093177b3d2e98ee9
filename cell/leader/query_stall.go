package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
)

const (
	// A tenant is stalled after stallRuns times its usual run time, but not before stallMin.
	stallRuns = 10
	stallMin  = time.Minute
	// stallMemory is about how many later attempts it takes to forget a long one.
	stallMemory = 16
)

// Stall describes a tenant whose jobs wait behind its own running jobs, none of which has finished
// for far longer than usual. Parents that wait for their children end up like this.
type Stall struct {
	For              time.Duration
	Usual            time.Duration // 0 if no run time is known
	Waiting, Running int64
	// Longest is the job that has run longest. It may be nil in a cell with over leasesSeen leases.
	Longest *engine.Job
}

// laneTurnover records how a lane's attempts have ended under this leader.
type laneTurnover struct {
	lastEnd cell.Instant
	// longRun is a decaying maximum. The scheduler does not learn from every kind of worker.
	longRun time.Duration
}

func (t *laneTurnover) observe(now cell.Instant, o measure.Outcome, ran time.Duration) {
	t.lastEnd = now
	if o == measure.Succeeded {
		t.longRun = max(ran, t.longRun-t.longRun/stallMemory)
	}
}

// Stalled reports whether a tenant is stalled. It covers both classes, because they share the
// tenant's running cap.
func (q *Query) Stalled(now cell.Instant, t *engine.Tenant) (Stall, bool) {
	var stall Stall
	var lastEnd cell.Instant
	for _, class := range cell.Classes() {
		if lane := t.Lane(class); lane.Mode == cell.ModeOpen {
			stall.Waiting += lane.Count(engine.Ready)
			stall.Running += lane.Count(engine.Leased)
		}
	}
	if stall.Waiting == 0 || stall.Running == 0 {
		return Stall{}, false
	}

	for _, class := range cell.Classes() {
		lane := t.Lane(class)
		turnover := q.core.laneState(lane.ID).use.turnover
		lastEnd = max(lastEnd, turnover.lastEnd)
		stall.For = max(stall.For, q.waitBehindOwnJobs(lane))
		stall.Usual = max(stall.Usual, turnover.longRun)
		for _, op := range q.core.operationsOf(lane) {
			usual := q.core.sched.Query().UsualRun(lane.ID.Tenant, op.Operation)
			stall.Usual = max(stall.Usual, usual)
		}
	}

	stall.For = min(stall.For, now.Sub(lastEnd))
	if stall.For < max(stallMin, stallRuns*stall.Usual) {
		return Stall{}, false
	}
	stall.Longest = q.longestRunning(t.Policy.Tenant)
	if stall.Longest != nil && q.hangs(stall.Longest.Spec.Operation) {
		return Stall{}, false // its jobs hang for other tenants too
	}
	return stall, true
}

// waitBehindOwnJobs returns how long a lane's next job has waited for something that its tenant's
// running jobs hold. Pauses, rates, missing workers and other tenants are reported elsewhere.
func (q *Query) waitBehindOwnJobs(lane *engine.Lane) time.Duration {
	if lane.Mode != cell.ModeOpen || lane.Count(engine.Ready) == 0 {
		return 0
	}
	w, _ := q.frontWait(lane.ID)
	if len(q.LimitedIn(lane.ID)) > 0 {
		w.Parts[cell.WaitHeldBack] = 0 // the operation's own problem reports that wait
	}
	return w.Parts[cell.WaitRunningCap] + w.Parts[cell.WaitKey] + w.Parts[cell.WaitLimit] +
		w.Parts[cell.WaitOwnJobs] + w.Parts[cell.WaitHeldBack]
}

func (q *Query) longestRunning(tenant cell.TenantID) *engine.Job {
	var oldest *lease
	all := q.leases.heap
	for _, le := range all[:min(len(all), leasesSeen)] {
		if le.laneState.lane.Tenant == tenant && (oldest == nil || le.granted < oldest.granted) {
			oldest = le
		}
	}
	if oldest == nil {
		return nil
	}
	return q.core.state.Job(oldest.job)
}
