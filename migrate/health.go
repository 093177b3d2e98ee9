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
func (in *inputs) healthGates(c cell.Class) []Gate {
	part, _ := Shares(in.r)
	if c == in.r.Order[0] && !in.r.Together() {
		// It keeps the lenient thresholds of a split, because the target may be smaller on purpose.
		part = min(part, Whole/2)
	}

	comparison := healthComparison{
		class: c, source: in.r.Source, target: in.r.Target, before: in.seen(in.r.Source, c).Health,
		now: in.seen(in.r.Target, c).Health, part: int64(max(part, 1)),
	}

	failures := comparison.errors()
	hasWindows := comparison.now.Known == HealthWindows
	if failures.Verdict == Warn && hasWindows && in.hasOutcomes(c) {
		failures, _ = in.outcomesGate(c)
	}
	gates := []Gate{failures, comparison.start()}

	// A smaller cell drains the backlog of either class more slowly.
	if in.r.Reason == reasonWhale {
		comparison.part = min(comparison.part, Whole/2)
	}
	return append(gates, comparison.rate())
}

// unknown returns a warning and true if the cells' windows are too few or not comparable.
func (c *healthComparison) unknown(name string) (Gate, bool) {
	for _, report := range c.reports() {
		if report.of.Known < HealthWindows {
			return warn(name, "too few windows of %s to judge (%d of %d at %s)",
				c.class, report.of.Known, HealthWindows, report.by), true
		}
	}
	if c.before.Window != c.now.Window {
		return warn(name, "%s and %s report windows of %s and %s, which cannot be compared",
			c.source, c.target, c.before.Window, c.now.Window), true
	}
	return Gate{}, false
}

// few is like unknown, but also requires a count of at least need in each window.
func (c *healthComparison) few(
	name, what string, need int64, count func(HealthWindow) int64,
) (Gate, bool) {
	if g, unknown := c.unknown(name); unknown {
		return g, true
	}

	for _, report := range c.reports() {
		for _, w := range report.of.Windows {
			if n := count(w); n < need {
				return warn(name, "too few %s of %s to judge (%d of %d in %s at %s)",
					what, c.class, n, need, report.of.Window, report.by), true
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

func (c *healthComparison) reports() [2]healthReport {
	return [2]healthReport{{c.target, &c.now}, {c.source, &c.before}}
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
func (c *healthComparison) errors() Gate {
	ended := func(w HealthWindow) int64 { return w.Ended }
	if g, few := c.few(GateErrors, "attempts", attemptsMin, ended); few {
		return g
	}

	attempts := float64(c.before.sum(ended))
	share := float64(c.before.sum(func(w HealthWindow) int64 { return w.EndedBadly })) / attempts
	worse := c.now.all(func(w HealthWindow) bool {
		n := float64(w.Ended)
		chance := errorsChance * math.Sqrt(share*(1-share)*(1/n+1/attempts))
		more := float64(w.EndedBadly) - share*n
		return more > n*max(float64(errorsMax)/Whole, chance) && more >= errorsLeast
	})
	percent := func(w HealthWindow) float64 { return percentAll * float64(w.EndedBadly) / float64(w.Ended) }
	w := c.now.Windows
	return gate(GateErrors, !worse,
		"%.1f and %.1f %% of the attempts of %s failed at %s in its last two windows of %s, "+
			"against %.1f %% before",
		percent(w[1]), percent(w[0]), c.class, c.target, c.now.Window, percentAll*share)
}

// start compares start latencies. It passes if both cells were backlogged, because latency then
// reflects the backlog's size.
func (c *healthComparison) start() Gate {
	if g, unknown := c.unknown(GateStart); unknown {
		return g
	}
	if c.waited() {
		return gate(GateStart, true,
			"%s was backlogged in both cells, so its grant rates are compared", c.class)
	}

	waits := func(w HealthWindow) int64 { return w.Waits }
	if g, few := c.few(GateStart, "starts", startsMin, waits); few {
		return g
	}

	before := max(c.before.Windows[0].WaitP99, c.before.Windows[1].WaitP99)
	limit := float64(before) * float64(startPercentMax) / percentAll
	worse := c.now.all(func(w HealthWindow) bool {
		return w.WaitP99 > before+startSlack && float64(w.WaitP99)*float64(c.part)/Whole > limit
	})

	w := c.now.Windows
	g := gate(GateStart, !worse,
		"jobs of %s waited %s and %s (p99) to start at %s in its last two windows of %s, against "+
			"%s before",
		c.class, seconds(w[1].WaitP99), seconds(w[0].WaitP99),
		c.target, c.now.Window, seconds(before))

	then, now := c.before.sum(started), c.now.sum(started)
	busier := now*percentAll > then*busierPercent
	if worse && busier {
		g.Verdict = Warn
		g.Evidence += fmt.Sprintf(", with %d starts instead of %d", now, then)
	}
	return g
}

func started(w HealthWindow) int64 { return w.Started }

// waited reports whether both cells were constantly backlogged, so that the grant rate depends on
// the cell.
func (c *healthComparison) waited() bool {
	waiting := func(w HealthWindow) bool { return w.ReadyLeast >= readyMin }
	return c.before.all(waiting) && c.now.all(waiting)
}

// rate compares the grant rates.
func (c *healthComparison) rate() Gate {
	if g, unknown := c.unknown(GateRate); unknown {
		return g
	}
	if !c.waited() {
		return gate(GateRate, true,
			"%s was not backlogged in both cells, so its grant rate equals its arrival rate",
			c.class)
	}
	if then := c.before.sum(started); then < HealthWindows*startsMin {
		return warn(GateRate, "too few starts of %s to judge (%d of %d at %s)",
			c.class, then, HealthWindows*startsMin, c.source)
	}

	before := perSecond(c.before.sum(started), HealthWindows*c.before.Window.Seconds())
	rate := func(w HealthWindow) float64 { return perSecond(w.Started, c.now.Window.Seconds()) }
	slower := c.now.all(func(w HealthWindow) bool {
		return rate(w) < before*float64(ratePercentMin)/percentAll*float64(c.part)/Whole
	})
	w := c.now.Windows
	return gate(GateRate, !slower,
		"%s was granted %.1f and %.1f times per second at %s in its last two windows of %s, "+
			"against %.1f before",
		c.class, rate(w[1]), rate(w[0]), c.target, c.now.Window, before)
}

func perSecond(n int64, seconds float64) float64 { return float64(n) / seconds }
