package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// ThrottleMaxDefault is the default of Config.ThrottleMax.
const ThrottleMaxDefault = 24 * time.Hour

// spendRunning counts the usage that a running attempt has reported, which may be nil. The
// scheduler counts any excess at once. Extensions are too frequent to log, so an excess is logged
// only when it doubles what the log says that the attempt has taken.
func (l *Leader) spendRunning(le *lease, used *cell.Resources) {
	if used == nil {
		return
	}
	le.metered = true
	units, _ := l.sched.Budgets().Spend(le.job, used, sched.StageRunning)
	j := l.state.Job(le.job)
	if j == nil || le.revoked() || le.frozen() {
		return
	}
	for id, n := range units.All() {
		if n >= 2*j.Metering().Units.Of(id) {
			l.logSpend(le, units, nil)
			return
		}
	}
}

// unusedResources returns the resources of which an attempt used none, unless its outcome reports
// an amount. A forgiven rejection that shows no sign of work made a call and used nothing else.
// Its estimate must not count, or free attempts would use up a daily budget.
func (l *Leader) unusedResources(le *lease, o *Outcome, decided decision) []cell.Resource {
	if l.Level() < cell.Level8 {
		return nil // an older replica ignores a total of zero
	}

	worked := decided.advanced || le.metered && o.Used == nil
	if !decided.Forgiven || worked {
		return o.Unused
	}
	return slices.DeleteFunc(cell.AllResources(), func(r cell.Resource) bool {
		return r == cell.ResourceCalls && !slices.Contains(o.Unused, r)
	})
}

func (l *Leader) logSpend(le *lease, units cell.Units, learned *cell.Resources) {
	f := &engine.SpendFact{ID: le.job, Token: le.token, Units: units, Learned: learned}
	l.draft.add(f, factBytes+len(units), ref{})
	l.logBudgetStops(le)
}

// logBudgetStops logs the stops of a lease's budgets that differ from the log by a second or more.
func (l *Leader) logBudgetStops(le *lease) {
	now := l.draft.entry.Time
	for id, until := range l.sched.Budgets().Stops(le.job) {
		if max(now, until).Sub(max(now, l.state.BudgetStop(id))).Abs() >= time.Second {
			l.draft.add(&engine.BudgetStopFact{Budget: id, Until: until}, factBytes, ref{})
		}
	}
}

// retriesOf counts a job's attempts that failed or were throttled.
func retriesOf(j *engine.Job) int32 { return j.Failed + j.Metering().Throttles }

// forgivesThrottle reports whether a throttled attempt of the job spends none of its attempts. A
// deadline ends the job in any case.
func (l *Leader) forgivesThrottle(j *engine.Job) bool {
	since := j.Metering().ThrottledAt
	return l.Level() >= cell.Level6 && l.cfg.ThrottleMax > 0 &&
		(j.Spec.Deadline != 0 || since == 0 || l.draft.entry.Time.Sub(since) < l.cfg.ThrottleMax)
}

// backOffCeiling returns the longest back-off of a job after so many doublings.
func backOffCeiling(j *engine.Job, doublings int32) time.Duration {
	r := &j.Spec.Retry
	if n := min(doublings, 62); r.DelayMin <= r.DelayMax>>n {
		return r.DelayMin << n
	}
	return r.DelayMax
}
