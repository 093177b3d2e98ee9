package leader

import (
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
	units, _ := l.sched.Spend(le.job, used, sched.StageRunning)
	j := l.state.Job(le.job)
	if j == nil || le.revoked || le.frozen {
		return
	}
	for id, n := range units.All() {
		if n >= 2*j.Metering().Units.Of(id) {
			l.logSpend(le, units, nil)
			return
		}
	}
}

// spendEnded settles the budgets of an attempt that f is about to end.
func (l *Leader) spendEnded(j *engine.Job, le *lease, f *engine.OutcomeFact) {
	stage := sched.StageInterrupted
	if f.Teaches() {
		stage = sched.StageFinished
	}
	units, learned := l.sched.Spend(le.job, f.Used, stage)
	if learned != nil || units != "" && units != j.Metering().Units {
		l.logSpend(le, units, learned)
	}
}

func (l *Leader) logSpend(le *lease, units cell.Units, learned *cell.Resources) {
	f := &engine.SpendFact{ID: le.job, Token: le.token, Units: units, Learned: learned}
	l.draft.add(f, factBytes+len(units), ref{})
	l.logBudgetStops(le)
}

// logBudgetStops logs the stops of a lease's budgets that differ from the log by a second or more.
func (l *Leader) logBudgetStops(le *lease) {
	now := l.draft.entry.Time
	for id, until := range l.sched.BudgetStops(le.job) {
		if max(now, until).Sub(max(now, l.state.BudgetStop(id))).Abs() >= time.Second {
			l.draft.add(&engine.BudgetStopFact{Budget: id, Until: until}, factBytes, ref{})
		}
	}
}

// retriesOf counts a job's attempts that failed or were throttled.
func retriesOf(j *engine.Job) int32 { return j.Failed + j.Metering().Throttles }

// noteDestination tells the scheduler how the job's destination answered, and reports whether the
// attempt is free because that destination is throttled.
func (l *Leader) noteDestination(j *engine.Job, o *Outcome) bool {
	if o.Kind == engine.OutcomeSuccess {
		l.sched.Succeeded(j.ID, retriesOf(j))
	}
	if o.Kind != engine.OutcomeFailure || o.Delay <= 0 {
		return false
	}
	throttled := l.sched.Rejected(j.ID, retriesOf(j), o.Delay)
	return throttled && l.forgivesThrottle(j)
}

// forgivesThrottle reports whether a throttled attempt of the job spends none of its attempts. A
// deadline ends the job in any case.
func (l *Leader) forgivesThrottle(j *engine.Job) bool {
	since := j.Metering().ThrottledAt
	return l.Level() >= cell.Level6 && l.cfg.ThrottleMax > 0 &&
		(j.Spec.Deadline != 0 || since == 0 || l.draft.entry.Time.Sub(since) < l.cfg.ThrottleMax)
}

// backOffCeiling returns the longest back-off after a job's latest attempt. It doubles with each
// earlier attempt that failed or was throttled.
func backOffCeiling(j *engine.Job) time.Duration {
	r := &j.Spec.Retry
	if n := min(retriesOf(j), 62); r.DelayMin <= r.DelayMax>>n {
		return r.DelayMin << n
	}
	return r.DelayMax
}
