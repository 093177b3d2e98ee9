package users

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

const (
	// What one cohort may ask for, so that a run ends soon after its users stop.
	cohortRunsMax     = 750
	cohortBusyTime    = 14 * time.Second // for which it could fill every slot
	cohortLimitedTime = 15 * time.Second // for which it could use a whole budget
	tenantLimitedTime = 30 * time.Second // for which it could use a whole limit of its own

	// pings are so far apart that their tenant stays small while one of them waits.
	pings = 28

	heavyPayloadBytes = 256 << 10
	heavyBacklogBytes = 64 << 20
	heavyOtherBytes   = 6 << 20
)

// addWaves plans a tenant's submissions.
func (g *generator) addWaves(t *tenant, h habit, begin time.Duration) {
	w := g.work(h)
	n := g.affordable(h, w)

	var sizes []int
	switch h.arrival {
	case steady:
		sizes = repeated(1, min(n, 80))
	case bursts:
		sizes = repeated(min(max(n/4, 2), 20), min(max(n/2, 1), 4))
	case backlog:
		sizes = []int{max(n-3, 1), 1, 1, 1}
	case few:
		sizes = []int{min(n, 2)}
	case once:
		sizes = []int{1}
	}
	if h.operation == opPing {
		begin, sizes = 0, repeated(1, pings)
	}
	interval := (Length - begin) / time.Duration(len(sizes))
	if h.arrival == backlog {
		interval = time.Second
	}
	if h.arrival == few {
		begin += g.seconds(5, 7)
	}

	for i, size := range sizes {
		v := wave{at: begin + time.Duration(i)*interval}
		for range size {
			v.orders = append(v.orders, g.order(t, h, w))
		}
		g.relate(t, h, &v)
		t.waves = append(t.waves, v)
	}
}

func repeated(size, times int) []int {
	sizes := make([]int, times)
	for i := range sizes {
		sizes[i] = size
	}
	return sizes
}

// work returns the script of the cohort's unlucky jobs.
func (g *generator) work(h habit) work {
	w := work{steps: 1, mishap: h.mishap, mishaps: h.mishaps, pause: g.seconds(0.3, 3)}
	switch h.pace {
	case quick:
		w.stepTime = g.seconds(0.001, 0.02)
	case short:
		w.stepTime = g.seconds(0.2, 0.55)
	case long:
		w.stepTime = g.seconds(3, 14)
	case stepped:
		w.steps, w.stepTime, w.checkpoints = g.count(3, 8), g.seconds(0.05, 0.4), true
		w.stride = pick(g.dice, 0, 1, 1, 2)
	case paged:
		w.steps, w.stepTime = pick(g.dice, 12, 40), g.seconds(0.01, 0.1)
		w.stride, w.pause = pick(g.dice, 0, 1, 1, 1, 5), g.seconds(0.005, 0.03)
		if h.arrival == few && h.tenants == 1 || h.arrival != few && g.percent(30) {
			w.steps, w.stepTime = 300, g.seconds(0.002, 0.01)
		}
	}

	// These would never end, or take too long.
	if w.mishap == snoozes && w.stride == 0 || w.mishap == hangs {
		w.mishaps = min(w.mishaps, 3)
	}
	return w
}

// affordable returns how many jobs each tenant of the cohort may submit.
func (g *generator) affordable(h habit, w work) int {
	runs, slotTime := 1.0, float64(w.steps)*w.stepTime.Seconds()
	if w.mishap != unharmed {
		extra := min(w.mishaps, 3)
		if w.stride > 0 {
			extra = min(w.mishaps, w.steps/w.stride)
		}
		runs += float64(extra*h.unlucky) / 100
		if w.mishap == hangs {
			slotTime += (runs - 1) * (slotTime + 2)
		}
	}

	n := min(cohortRunsMax/(runs+float64(w.steps)/4),
		float64(g.slots)*cohortBusyTime.Seconds()/slotTime)
	if h.arrival != backlog {
		n = min(n, float64(g.slots)*cohortBusyTime.Seconds()/slotTime/5)
	}
	switch b, seconds := g.budget(h.operation), cohortLimitedTime.Seconds(); {
	case b.Metered:
		n = min(n, seconds*float64(b.Rate)/float64(w.steps))
	case b.Rate > 0:
		n = min(n, seconds*float64(b.Rate)/runs)
	case b.Concurrency > 0:
		n = min(n, seconds*float64(b.Concurrency)/slotTime)
	}
	if h.limit == runningCap || h.structure == sequenced || h.structure == keyed {
		n = min(n, 2*tenantLimitedTime.Seconds()/(slotTime+(runs-1)*w.pause.Seconds()))
	}
	if h.limit == startRate {
		n = min(n, 3*tenantLimitedTime.Seconds()/runs)
	}
	if h.arrival == backlog && h.attempts == 0 {
		n /= 3 // it is not the plan's flood
	}
	if h.heavy && h.arrival == backlog {
		n = min(n, heavyBacklogBytes/heavyPayloadBytes)
	} else if h.heavy {
		n = min(n, heavyOtherBytes/heavyPayloadBytes)
	}
	return max(1, int(n)/h.tenants)
}

func (g *generator) order(t *tenant, h habit, w work) *order {
	g.jobs++
	o := &order{work: w, ownKey: g.percent(50), followUpDelay: g.seconds(0, 3)}
	o.Request = ledger.Request{
		Name: fmt.Sprintf("job-%04d", g.jobs), Tenant: t.Name, Operation: h.operation,
		Background: h.background, Attempts: h.attempts, Iterates: h.pace == paged,
		PayloadBytes: pick(g.dice, 0, 0, 100, 2000), BackoffMax: time.Second,
	}
	o.resultBytes = pick(g.dice, 0, 0, 100, 2000)
	o.stepTime = time.Duration(float64(w.stepTime) * (0.9 + g.Float64()/5))
	if h.heavy {
		o.PayloadBytes = heavyPayloadBytes
	}
	if o.Attempts == 0 {
		o.Attempts = pick(g.dice, 1, 2, 2, 3, 5)
	}
	if h.pace == paged {
		o.BackoffMax = 40 * time.Millisecond
	}
	if !g.percent(h.unlucky) && h.arrival != few {
		o.mishap = unharmed
	}

	switch o.mishap {
	case hangs, sticks:
		o.Timeout = (2*time.Duration(o.steps)*o.stepTime + 1500*time.Millisecond).Round(time.Second)
	case crashes:
		o.Poison = true
	case fails, panics, givesUp, snoozes, rejected, strays, lingers, unharmed:
	}
	o.followUp = g.followUp(h, o)
	return o
}

func (g *generator) followUp(h habit, o *order) followUp {
	if h.arrival == once || h.operation == opPing {
		return watch
	}
	if !g.percent(40) || h.arrival == backlog && !g.percent(30) {
		return unconcerned
	}

	f := pick(g.dice, watch, peek, cancel, cancel, reconsider, retry, retry, repeat, reuseKey,
		snoop)
	switch h.structure {
	case unique, debounced, forgetful:
		return pick(g.dice, watch, peek) // a job may be gone, or its key may be another's
	case sequenced, chained, batched, perishable, purging:
		if f == retry || f == reconsider {
			return watch // a retry would change what other jobs wait for
		}
	case plain, keyed, delayed, prioritized, notifying:
	}
	if f == cancel || f == reconsider {
		// Aim at the moment when the job finishes, too.
		o.followUpDelay = pick(g.dice, o.followUpDelay, time.Duration(o.steps)*o.stepTime)
	}
	return f
}

// relate gives the jobs of a wave their structure.
func (g *generator) relate(t *tenant, h habit, v *wave) {
	for i, o := range v.orders {
		key := pick(g.dice, "red", "blue")
		switch h.structure {
		case sequenced:
			o.Sequence = key
		case keyed:
			o.ConcurrencyKey, o.ConcurrencyMax = key, len(key)-2
		case unique, debounced:
			o.UniqueKey, o.Replace, o.Delay = key, h.structure == debounced, g.seconds(1, 4)
		case chained:
			if n := len(t.waves); n > 0 && g.percent(60) {
				o.After, o.RunOnFailure = pick(g.dice, t.waves[n-1].orders...).Name, g.percent(40)
			}
		case delayed:
			o.Delay = g.seconds(0.5, 12)
		case perishable:
			o.Deadline = g.seconds(1, 8)
		case prioritized:
			if i == 0 && len(t.waves) > 0 {
				o.Priority = time.Hour
			}
		case notifying:
			o.Webhook = true
		case forgetful:
			o.Retention = g.seconds(5, 20)
		case plain, batched, purging:
		}
	}

	if h.structure == purging && (len(v.orders) > 1 || g.percent(20)) {
		v.purgeAfter = g.seconds(0.1, 2) * time.Duration(1+len(v.orders)/20)
	}
	if h.structure == batched && (len(v.orders) > 1 || g.percent(20)) {
		g.addBatch(t, h, v)
	}
}

func (g *generator) addBatch(t *tenant, h habit, v *wave) {
	v.batch = "batch-of-" + v.orders[0].Name
	for _, o := range v.orders {
		o.Batch = v.batch
	}

	h.pace, h.heavy = quick, false
	for _, when := range []ledger.Condition{ledger.Then, ledger.OnSuccess, ledger.OnFailure} {
		o := g.order(t, h, work{steps: 1})
		o.Batch, o.Follows, o.followUp = v.batch, when, unconcerned
		v.followers = append(v.followers, o)
	}
}
