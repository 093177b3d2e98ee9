package migrate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Below about four attempts a second, a window is too small for the errors gate of health.go. The
// gate then judges all jobs since the switch instead.
//
// Suppose that 10 jobs succeeded at the source during the copy, and the first 5 at the target fail.
// If the cells were equally good, that would happen once in 8,568 moves, so the gate fails. It
// passes again as soon as new jobs stop failing, so a few bad jobs or a brief outage reverse nothing.

const (
	// The gate fails if equally good cells would show the failures with at most chanceFail. Up to
	// chanceDoubt, the last canary waits for more jobs.
	chanceFail, chanceDoubt = 0.001, 0.2
	// presumedSuccesses is added to the source's count, which is often empty for rare jobs. With no
	// baseline at all, the gate then fails after 17 failures in a row.
	presumedSuccesses = 2
	// sampleMax limits the weight of either cell's count. Failure rates drift, so a huge sample
	// would make harmless differences significant.
	sampleMax = 200
	// failingPercent is the share of a window's jobs that must fail for the failures to continue.
	failingPercent = 20
	// successWait is how long a target may take for its first success after jobs have failed. At
	// one job in five seconds, a good job arrives that soon in 997 of 1,000 moves.
	successWait = 30 * time.Second
	// outageStreak is the number of consecutive failures that shows an outage at the source.
	outageStreak = 3
	// judgingTimeMin is the shortest canary that judges job counts. A shorter one, such as an
	// evacuation's, was chosen for speed.
	judgingTimeMin = 10 * time.Second
)

// Outcomes holds a lane's job counts in one cell. The source counts from the start of the copy to
// the fence, and the target from the switch.
type Outcomes struct {
	Known   bool // false if the cell has no counts, as after a change of leader
	Total   JobCount
	Windows [HealthWindows]JobCount // the same windows as in Health
	Streak  int64                   // failed jobs since the last success
}

// JobCount counts the jobs that succeeded, and those whose first attempt failed.
type JobCount struct{ Succeeded, Failed int64 }

func (c JobCount) size() int64 { return c.Succeeded + c.Failed }

// capped scales the count down to sampleMax.
func (c JobCount) capped() JobCount {
	if c.size() <= sampleMax {
		return c
	}
	failed := c.Failed * sampleMax / c.size()
	return JobCount{Succeeded: sampleMax - failed, Failed: failed}
}

// stillFailing reports whether new jobs failed in every window. An empty window counts only if no
// job has succeeded since the switch, because a burst of bad jobs also leaves empty windows.
func (o *Outcomes) stillFailing(sinceSwitch time.Duration) bool {
	return !slices.ContainsFunc(o.Windows[:], func(w JobCount) bool {
		if w.size() == 0 {
			return o.Total.Succeeded > 0 || sinceSwitch < successWait
		}
		return w.Failed*percentAll < w.size()*failingPercent
	})
}

// chanceOf returns the probability of at least the target's failures if both cells have the same
// unknown failure rate. It is the tail of a beta-binomial distribution.
func chanceOf(source, target JobCount) float64 {
	source, target = source.capped(), target.capped()
	bad, good := float64(source.Failed+1), float64(source.Succeeded+presumedSuccesses+1)
	n := float64(target.size())

	// Begin with the probability that all n jobs fail, and step down from there.
	term := 1.0
	for i := 0.0; i < n; i++ {
		term *= (bad + i) / (bad + good + i)
	}

	chance := term
	for k := n; k > float64(target.Failed); k-- {
		term *= k / (n - k + 1) * (good + n - k) / (bad + k - 1)
		chance += term
	}
	return chance
}

// hasOutcomes reports whether a class can be judged by its job counts.
func (in *inputs) hasOutcomes(c cell.Class) bool {
	source, target := in.seen(in.r.Source, c), in.seen(in.r.Target, c)
	longEnough := in.r.Options.CanaryTime >= judgingTimeMin
	return source.Outcomes.Known && target.Outcomes.Known && longEnough
}

// outcomesGate is the errors gate of a class with few attempts. doubt is set if its jobs keep
// failing, but are still too few to blame the target.
func (in *inputs) outcomesGate(c cell.Class) (g Gate, doubt bool) {
	target := &in.seen(in.r.Target, c).Outcomes
	before, now := in.seen(in.r.Source, c).Outcomes.Total, target.Total
	counts := fmt.Sprintf("%d failed at first and %d succeeded at %s, against %d and %d before",
		now.Failed, now.Succeeded, in.r.Target, before.Failed, before.Succeeded)

	chance, excuse := chanceOf(before, now), in.otherCause(c)
	stillFailing := target.stillFailing(in.now.Sub(in.lane(c).ActivatedAt))
	proven := chance <= chanceFail && now.Failed >= errorsLeast && stillFailing
	mostFail := now.Failed > now.Succeeded && target.Streak > 0
	suspected := mostFail && chance <= chanceDoubt

	switch {
	case (proven || mostFail) && excuse != "":
		return warn(GateErrors, "jobs of %s fail, but %s: %s", c, excuse, counts), false
	case !proven && (suspected || now.size() < errorsLeast):
		// One bad job of an idle tenant is no reason to wait.
		doubt = suspected && now.Failed > 1
		return warn(GateErrors, "too few jobs of %s to judge: %s", c, counts), doubt
	default:
		return gate(GateErrors, !proven, "of the jobs of %s, %s", c, counts), false
	}
}

// otherCause says why a rollback would not end a class's failures, or returns "".
func (in *inputs) otherCause(c cell.Class) string {
	source := in.seen(in.r.Source, c)
	failures := source.Health.sum(func(w HealthWindow) int64 { return w.EndedBadly })
	onlyFailed := source.Outcomes.Total.Succeeded == 0 && failures > 0

	// While the tenant is split, the other class shows whether the source would do better.
	lanes := &in.o.Source.Lanes
	outage := max(lanes[0].Outcomes.Streak, lanes[1].Outcomes.Streak) >= outageStreak

	switch {
	case in.o.SharedWorkers:
		return "both cells have the same workers"
	case onlyFailed || outage:
		return fmt.Sprintf("the last jobs at %s failed too", in.r.Source)
	default:
		return ""
	}
}

// awaitsOutcomes reports whether the canary should go on, because more jobs may show that the target
// is broken. Only the last canary does, because the first one halves the tenant's limits.
func (in *inputs) awaitsOutcomes(c cell.Class) bool {
	overdue := in.now.Sub(in.lane(c).ActivatedAt) >= canaryExtension*in.r.Options.CanaryTime
	if overdue || !in.r.HasLeft() || !in.hasOutcomes(c) {
		return false
	}

	_, doubt := in.outcomesGate(c)
	return doubt
}

// unjudged returns the warnings of a canary that could not judge the failure rate. It has none for a
// canary that was too short to try.
func (in *inputs) unjudged(gates []Gate) []Gate {
	if in.r.Options.CanaryTime < judgingTimeMin {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(gates), func(g Gate) bool {
		return g.Name != GateErrors || g.Verdict != Warn
	})
}

// evidenceOf joins the evidence of gates.
func evidenceOf(gates []Gate) string {
	var texts []string
	for _, g := range gates {
		texts = append(texts, g.Evidence)
	}
	return strings.Join(texts, "; ")
}
