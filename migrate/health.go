package migrate

import (
	"fmt"
	"math"

	"github.com/fairlead/fairlead/cell"
)

const (
	// errorsLeast is the fewest extra failures in a window that count. With few attempts, one
	// failure changes the rate too much.
	errorsLeast = 5
	// errorsChance is how many standard deviations the target's failure rate must exceed the
	// source's by. A high failure rate fluctuates in any cell.
	errorsChance = 3
	// busierPercent is the number of starts, as a percentage of the source's, above which a longer
	// wait is attributed to the tenant's load instead of the cell.
	busierPercent = 125
	percentAll    = 100
)

// healthComparison holds a class's health at the target and its baseline at the source.
type healthComparison struct {
	class          cell.Class
	source, target cell.ID
	before, now    Health
	// part is the target's share of the tenant's guarantees, in thousandths. It is half while the
	// classes are split, and the thresholds are relaxed accordingly.
	part int64
}

// healthGates compares a class's health at the target with its baseline before the fence. A gate
// with too little data warns.
func (d *inputs) healthGates(c cell.Class) []Gate {
	part, _ := Shares(d.r)
	x := healthComparison{
		class: c, source: d.r.Source, target: d.r.Target, before: d.seen(d.r.Source, c).Health,
		now: d.seen(d.r.Target, c).Health, part: int64(max(part, 1)),
	}
	return []Gate{x.errors(), x.start(), x.rate()}
}

// unknown returns a warning and true if the cells' windows are too few or not comparable.
func (x *healthComparison) unknown(name string) (Gate, bool) {
	for _, t := range x.reports() {
		if t.of.Known < HealthWindows {
			return warn(name, "too few windows of %s to judge (%d of %d at %s)",
				x.class, t.of.Known, HealthWindows, t.by), true
		}
	}
	if x.before.Window != x.now.Window {
		return warn(name, "%s and %s report windows of %s and %s, which cannot be compared",
			x.source, x.target, x.before.Window, x.now.Window), true
	}
	return Gate{}, false
}

// few is like unknown, but also requires a count of at least need in each window.
func (x *healthComparison) few(name, what string, need int64, count func(HealthWindow) int64) (Gate, bool) {
	if g, unknown := x.unknown(name); unknown {
		return g, true
	}
	for _, t := range x.reports() {
		for _, w := range t.of.Windows {
			if n := count(w); n < need {
				return warn(name, "too few %s of %s to judge (%d of %d in %s at %s)",
					what, x.class, n, need, t.of.Window, t.by), true
			}
		}
	}
	return Gate{}, false
}

// healthReport is one cell's health report for a class.
type healthReport struct {
	by cell.ID
	of *Health
}

func (x *healthComparison) reports() [2]healthReport {
	return [2]healthReport{{x.target, &x.now}, {x.source, &x.before}}
}

// sum adds up what was counted in both windows.
func (h *Health) sum(count func(HealthWindow) int64) int64 {
	var n int64
	for _, w := range h.Windows {
		n += count(w)
	}
	return n
}

// all reports whether the predicate holds in every window.
func (h *Health) all(is func(HealthWindow) bool) bool {
	for _, w := range h.Windows {
		if !is(w) {
			return false
		}
	}
	return true
}

// errors compares the failure rates.
func (x *healthComparison) errors() Gate {
	ended := func(w HealthWindow) int64 { return w.Ended }
	if g, few := x.few(GateErrors, "attempts", attemptsMin, ended); few {
		return g
	}
	attempts := float64(x.before.sum(ended))
	share := float64(x.before.sum(func(w HealthWindow) int64 { return w.EndedBadly })) / attempts
	worse := x.now.all(func(w HealthWindow) bool {
		n := float64(w.Ended)
		chance := errorsChance * math.Sqrt(share*(1-share)*(1/n+1/attempts))
		more := float64(w.EndedBadly) - share*n
		return more > n*max(float64(errorsMax)/Whole, chance) && more >= errorsLeast
	})
	percent := func(w HealthWindow) float64 { return percentAll * float64(w.EndedBadly) / float64(w.Ended) }
	w := x.now.Windows
	return gate(GateErrors, !worse,
		"%.1f and %.1f %% of the attempts of %s failed at %s in its last two windows of %s, "+
			"against %.1f %% before",
		percent(w[1]), percent(w[0]), x.class, x.target, x.now.Window, percentAll*share)
}

// start compares start latencies. It passes if both cells were backlogged, because latency then
// reflects the backlog's size.
func (x *healthComparison) start() Gate {
	if g, unknown := x.unknown(GateStart); unknown {
		return g
	}
	if x.waited() {
		return gate(GateStart, true,
			"%s was backlogged in both cells, so its grant rates are compared", x.class)
	}
	if g, few := x.few(GateStart, "starts", startsMin, func(w HealthWindow) int64 { return w.Waits }); few {
		return g
	}
	before := max(x.before.Windows[0].WaitP99, x.before.Windows[1].WaitP99)
	worse := x.now.all(func(w HealthWindow) bool {
		return w.WaitP99 > before+startSlack &&
			float64(w.WaitP99)*float64(x.part)/Whole > float64(before)*float64(startPercentMax)/percentAll
	})
	w := x.now.Windows
	g := gate(GateStart, !worse,
		"jobs of %s waited %s and %s (p99) to start at %s in its last two windows of %s, against "+
			"%s before",
		x.class, seconds(w[1].WaitP99), seconds(w[0].WaitP99), x.target, x.now.Window, seconds(before))
	if then, now := x.before.sum(started), x.now.sum(started); worse && now*percentAll > then*busierPercent {
		g.Verdict = Warn
		g.Evidence += fmt.Sprintf(", with %d starts instead of %d", now, then)
	}
	return g
}

func started(w HealthWindow) int64 { return w.Started }

// waited reports whether both cells were constantly backlogged, so that the grant rate depends on
// the cell.
func (x *healthComparison) waited() bool {
	waiting := func(w HealthWindow) bool { return w.ReadyLeast >= readyMin }
	return x.before.all(waiting) && x.now.all(waiting)
}

// rate compares the grant rates.
func (x *healthComparison) rate() Gate {
	if g, unknown := x.unknown(GateRate); unknown {
		return g
	}
	if !x.waited() {
		return gate(GateRate, true,
			"%s was not backlogged in both cells, so its grant rate equals its arrival rate",
			x.class)
	}
	if then := x.before.sum(started); then < HealthWindows*startsMin {
		return warn(GateRate, "too few starts of %s to judge (%d of %d at %s)",
			x.class, then, HealthWindows*startsMin, x.source)
	}
	before := perSecond(x.before.sum(started), HealthWindows*x.before.Window.Seconds())
	rate := func(w HealthWindow) float64 { return perSecond(w.Started, x.now.Window.Seconds()) }
	slower := x.now.all(func(w HealthWindow) bool {
		return rate(w) < before*float64(ratePercentMin)/percentAll*float64(x.part)/Whole
	})
	w := x.now.Windows
	return gate(GateRate, !slower,
		"%s was granted %.1f and %.1f times per second at %s in its last two windows of %s, "+
			"against %.1f before",
		x.class, rate(w[1]), rate(w[0]), x.target, x.now.Window, before)
}

func perSecond(n int64, seconds float64) float64 { return float64(n) / seconds }
