package migrate

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// These gates compare what the two cells' schedulers predict for the tenant's jobs. Equal data does
// not mean equal service, because the target has other tenants and may have other workers.

// A class is worse off at the target if its predicted wait grew by these factors and by more than
// waitSlack. A wait of 20 s may thus grow to 50 s without a warning, and to 80 s without a failure.
// Doubling only warns, because the wait is a prediction and each cell has only part of the tenant's
// guarantees while the classes are split.
const (
	waitWarn  = 2
	waitFail  = 4
	waitSlack = 30 * time.Second
)

// burstFactor is the multiple of its usual jobs above which a class has a burst. It is generous,
// because the usual rate is measured for only a few seconds.
const burstFactor = 2

// smallTargetPercent is the largest share of the source's slots that makes a target small. A larger
// one cannot fall waitSlack behind the source in the 90 s that the default canaries give it.
const smallTargetPercent = 75

// waitGate compares a switched class's predicted wait with the source's prediction at the fence.
func (in *inputs) waitGate(class cell.Class) Gate {
	target := in.seen(in.r.Target, class)
	before, wait := in.lane(class).Wait, target.PredictedWait

	grown := in.waitIsComparable(class) && wait > before+max(waitSlack, in.splitDelay(class))

	g := gate(GateWait, true, "%s would wait %s at %s; it was %s",
		class, seconds(wait), in.r.Target, seconds(before))
	switch {
	case grown && wait > waitFail*before:
		g.Verdict = Fail
	case grown && wait > waitWarn*before:
		g.Verdict = Warn
	}
	return g
}

// waitIsComparable reports whether a longer predicted wait can be attributed to the target.
func (in *inputs) waitIsComparable(class cell.Class) bool {
	// The wait behind a pause, budget, concurrency key or cap is not caused by the cell.
	if in.seen(in.r.Target, class).Blocked > 0 {
		return false
	}

	// A class that has passed its canary is watched only for a target that is too small. The tenant's
	// own overload, or its burst in either class, would lengthen the wait in any cell.
	burst := in.hasBurst(in.r.Order[0]) || in.hasBurst(in.r.Order[1])
	if in.hadOwnCanary(class) && (burst || !in.hasFewerSlots()) {
		return false
	}
	return in.lane(class).Wait > 0 || in.sameLoadOnFewerSlots(class)
}

// hasFewerSlots reports whether the target has other workers than the source, with so few slots
// that they can explain a longer wait.
func (in *inputs) hasFewerSlots() bool {
	source, target := in.o.Source.Slots, in.o.Target.Slots
	return !in.o.SharedWorkers && target < source && target*percentAll <= source*smallTargetPercent
}

// hasBurst reports whether a switched class has a backlog of jobs far beyond its usual load.
func (in *inputs) hasBurst(class cell.Class) bool {
	target := in.seen(in.r.Target, class)
	measured := in.seen(in.r.Source, class).Health.Known == HealthWindows
	if !measured || target.Ready <= in.o.Target.Slots {
		return false
	}
	return float64(target.Granted+target.Ready) > burstFactor*in.usualJobs(class)
}

// usualJobs estimates how many jobs of a class the target has received if the load is unchanged. The
// wait at the fence stands for the backlog that moved. The source's health must be known.
func (in *inputs) usualJobs(class cell.Class) float64 {
	source, lane := &in.seen(in.r.Source, class).Health, in.lane(class)
	rate := perSecond(source.sum(started), HealthWindows*source.Window.Seconds())
	return rate * (in.now.Sub(lane.ActivatedAt) + lane.Wait).Seconds()
}

// sameLoadOnFewerSlots reports whether the target has fewer slots for a load that the source kept up
// with. Without a wait at the fence, nothing else tells a small target from a new burst of jobs.
func (in *inputs) sameLoadOnFewerSlots(class cell.Class) bool {
	source, target := &in.seen(in.r.Source, class).Health, in.seen(in.r.Target, class)
	keptUp := source.Known == HealthWindows && source.Windows[0].ReadyLeast == 0
	if !in.hasFewerSlots() || !keptUp || in.r.Options.CanaryTime < judgingTimeMin {
		return false
	}
	return float64(target.Granted+target.Ready)*percentAll <= in.usualJobs(class)*busierPercent
}

// splitDelay returns how far a class may have fallen behind in any cell, because it had only half of
// its limits during its own canary.
func (in *inputs) splitDelay(class cell.Class) time.Duration {
	if !in.hadOwnCanary(class) {
		return 0
	}
	return in.r.splitTime() / 2
}

// fallsBehind reports whether the second canary should take up to twice its time, because other
// workers have brought the first class halfway to failing the wait gate. A target with 7 slots for
// the work of 12 needs a full minute to fail it, so the outcome would otherwise depend on luck.
func (in *inputs) fallsBehind(class cell.Class) bool {
	canary := in.r.Options.CanaryTime
	overdue := in.now.Sub(in.lane(in.r.Order[1]).ActivatedAt) >= 2*canary
	if overdue || canary < judgingTimeMin || !in.hadOwnCanary(class) {
		return false
	}

	target, before := in.seen(in.r.Target, class), in.lane(class).Wait
	halfway := max(waitFail*before, before+max(waitSlack/2, in.splitDelay(class)))
	return in.waitIsComparable(class) && target.PredictedWait > halfway
}

// shadowWaitGate compares the waits that the two schedulers predict for a fully copied class. It
// only warns, because a tenant may be moved to a smaller cell on purpose.
func (in *inputs) shadowWaitGate(class cell.Class) Gate {
	atSource := in.seen(in.r.Source, class).PredictedWait
	atTarget := in.seen(in.r.Target, class).PredictedWait

	g := gate(GateWait, true, "a job of %s submitted now would wait %s at %s and %s at %s",
		class, seconds(atTarget), in.r.Target, seconds(atSource), in.r.Source)
	if atTarget > atSource+waitSlack && atTarget > waitWarn*atSource {
		g.Verdict = Warn
	}
	return g
}

// orderGate compares the jobs that both schedulers would grant first, at the same change. It only
// warns, because concurrency keys are held in the cell with the leases, which skips the jobs that
// they block.
func (in *inputs) orderGate(class cell.Class) Gate {
	source, target := in.seen(in.r.Source, class), in.seen(in.r.Target, class)
	if !digestsComparable(source, target) {
		return gate(GateOrder, true, "%s changes too often to compare the order of grants", class)
	}

	same := 0
	for same < FrontMax && source.Front[same] != "" && source.Front[same] == target.Front[same] {
		same++
	}

	// Lists that are shorter than FrontMax agree only if they end together.
	if same == FrontMax || source.Front[same] == target.Front[same] {
		return gate(GateOrder, true, "%s would grant the same %d jobs of %s first",
			in.r.Target, same, class)
	}
	return warn(GateOrder, "for %s, %s would grant %q after the first %d, but %s would grant %q",
		class, in.r.Target, target.Front[same], same, in.r.Source, source.Front[same])
}
