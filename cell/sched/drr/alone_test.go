package drr_test

import (
	"container/heap"
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// tenant is a flow with an intermittent backlog.
type tenant struct {
	declared, actual int64
	waiting          int
	// After a job ends, the time until the next is submitted; negative: none is.
	think        int64
	used         int64
	started, gap int64 // the last start, and the longest time between two
	flow         *drr.Flow[*tenant]
}

// event is a scheduled action.
type event struct {
	at, seq int64
	do      func()
}

type events []event

func (h events) Len() int { return len(h) }
func (h events) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}
func (h events) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any) {
	*h = append(*h, x.(event)) //nolint:errcheck // only events are pushed
}

func (h *events) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}

// serverPool simulates servers in virtual microseconds. If overruns is set, a job that outlasts its
// charge is charged as much again. Every job is settled when it finishes.
type serverPool struct {
	tb       testing.TB
	ring     *drr.Ring[*tenant]
	free     int
	overruns bool
	now, seq int64
	pending  events
}

func newServerPool(tb testing.TB, quantum int64, servers int, overruns bool) *serverPool {
	tb.Helper()
	r := must(drr.New[*tenant](drr.Config{Quantum: quantum, FlowsMax: 100}))(tb)
	if err := r.OpenSet(0); err != nil {
		tb.Fatal(err)
	}
	return &serverPool{tb: tb, ring: r, free: servers, overruns: overruns}
}

func (f *serverPool) after(d int64, do func()) {
	f.seq++
	heap.Push(&f.pending, event{at: f.now + d, seq: f.seq, do: do})
}

func (f *serverPool) add(t *tenant) *tenant {
	t.flow = must(f.ring.NewFlow(t, drr.WeightUnit))(f.tb)
	t.started = f.now
	if t.waiting > 0 {
		f.ring.Activate(t.flow, 0)
	}
	f.dispatch()
	return t
}

func (f *serverPool) submit(t *tenant, jobs int) {
	t.waiting += jobs
	f.ring.Activate(t.flow, 0)
	f.dispatch()
}

func (f *serverPool) dispatch() {
	for f.free > 0 {
		flow, ok := f.ring.Next(0)
		if !ok {
			return
		}
		t := flow.Value
		f.free--
		t.waiting--
		f.ring.Charge(flow, 0, t.declared)
		if t.waiting == 0 {
			f.ring.Deactivate(flow, 0)
		}
		t.gap = max(t.gap, f.now-t.started)
		t.started = f.now
		f.run(t)
	}
}

func (f *serverPool) run(t *tenant) {
	charged, done := t.declared, false
	var overrun func()
	overrun = func() {
		if done {
			return
		}
		more := charged
		f.ring.Settle(t.flow, 0, more)
		charged += more
		f.after(more, overrun)
	}
	if f.overruns {
		f.after(t.declared, overrun)
	}
	f.after(t.actual, func() {
		done = true
		t.used += t.actual
		f.ring.Settle(t.flow, 0, t.actual-charged)
		f.free++
		if t.think >= 0 {
			f.after(t.think, func() { f.submit(t, 1) })
		}
		f.dispatch()
	})
}

func (f *serverPool) runUntil(end int64) {
	for len(f.pending) > 0 && f.pending[0].at <= end {
		e := heap.Pop(&f.pending).(event) //nolint:errcheck // only events are pushed
		f.now = e.at
		e.do()
	}
	f.now = end
	if err := f.ring.Check(); err != nil {
		f.tb.Fatal(err)
	}
}

const second = 1_000_000

// each runs a test for quanta below, at and above the costs in it, with and without overruns
// charged while they happen.
func eachServerPool(t *testing.T, test func(t *testing.T, f *serverPool)) {
	t.Helper()
	for _, quantum := range []int64{1_000, 2_000, 5_000, 10_000} {
		for _, overruns := range []bool{false, true} {
			name := map[bool]string{false: "settled at the end", true: "overruns charged"}[overruns]
			t.Run(drr.Weight(quantum).String()+" ms, "+name, func(t *testing.T) {
				test(t, newServerPool(t, quantum, 4, overruns))
			})
		}
	}
}

// One flow declares a tenth of its cost. An honest one with six short jobs is sometimes idle for 20
// microseconds, and must keep its half. If the round advanced in those gaps, the first would get
// 2.4 to 3.6 of four servers.
func TestDebtToAnAbsentRival(t *testing.T) {
	for _, short := range testenv.Size([]int64{1_000}, []int64{500, 1_000, 3_000}) {
		eachServerPool(t, func(t *testing.T, f *serverPool) {
			liar := f.add(&tenant{declared: 1_000, actual: 10_000, waiting: 1_000})
			f.add(&tenant{declared: short, actual: short, waiting: 6, think: 20})
			f.runUntil(10 * second)
			got := float64(liar.used) / (10 * second)
			t.Logf("short jobs of %d: %.2f servers", short, got)
			// A quantum of ten honest jobs favors a backlogged flow, regardless of its declared
			// costs.
			if got > 2.4 {
				t.Errorf("jobs of %d us: the flow that under-declares has %.2f of 4 servers",
					short, got)
			}
		})
	}
}

// bursts submits jobs at once, again and again.
func (f *serverPool) bursts(t *tenant, jobs int, every int64) {
	f.submit(t, jobs)
	f.after(every, func() { f.bursts(t, jobs, every) })
}

// One flow submits three servers' worth of jobs in pairs. Another resubmits four short jobs 20
// microseconds after they finish. With honest costs, the first gets exactly two of the four
// servers. Declaring a tenth, it gets at most slightly more, because true costs are charged late
// and not because debt is forgiven. If the round advanced while it waits alone, it would get 2.2 to
// 3.0.
func TestBurstsBesideAClosedLoop(t *testing.T) {
	for _, short := range []int64{500, 1_000, 2_000} {
		for _, quantum := range []int64{1_000, 5_000, 10_000} {
			for _, overruns := range []bool{false, true} {
				used := func(declared int64) float64 {
					f := newServerPool(t, quantum, 4, overruns)
					x := f.add(&tenant{declared: declared, actual: 10_000, think: -1})
					f.add(&tenant{declared: short, actual: short, waiting: 4, think: 20})
					f.bursts(x, 2, 6_666)
					f.runUntil(4 * second)
					return float64(x.used) / (4 * second)
				}
				honest, liar := used(10_000), used(1_000)
				t.Logf("jobs of %4d us, quantum %5d, "+
					"overruns charged %5t: %.2f servers, declaring a tenth %.2f",
					short, quantum, overruns, honest, liar)
				most := 2.5
				if overruns {
					most = 2.15
				}
				if honest > 2.01 || liar > most {
					t.Errorf("jobs of %d us, quantum %d, "+
						"overruns charged %t: %.2f of 4 servers, declaring a tenth %.2f",
						short, quantum, overruns, honest, liar)
				}
			}
		}
	}
}

// This documents a limit of any ordering. A flow with four short jobs for four servers has none
// waiting when they finish, so a backlogged flow with longer jobs takes every server. The shares
// follow the ratio of the jobs' lengths, declared honestly or not.
func TestClosedLoopThatFillsTheServers(t *testing.T) {
	for _, declared := range []int64{1_000, 10_000} {
		f := newServerPool(t, 1_000, 4, true)
		x := f.add(&tenant{declared: declared, actual: 10_000, waiting: 10_000})
		f.add(&tenant{declared: 1_000, actual: 1_000, waiting: 4, think: 20})
		f.runUntil(4 * second)
		if got, want := float64(x.used)/(4*second), 4*10.0/11; got < want-0.05 || got > want+0.05 {
			t.Errorf("declaring %d: %.2f of 4 servers, want %.2f", declared, got, want)
		}
	}
}

// An honest flow joins two that have underdeclared for ten seconds. Each then gets a third, and
// none waits long.
func TestNewcomerCausesNoStarvation(t *testing.T) {
	for _, jobs := range []int{3, 4, 5, 6, 8, 1_000} {
		eachServerPool(t, func(t *testing.T, f *serverPool) {
			a := f.add(&tenant{declared: 1_000, actual: 10_000, waiting: jobs, think: 20})
			b := f.add(&tenant{declared: 1_000, actual: 10_000, waiting: jobs, think: 20})
			f.runUntil(10 * second)
			a.gap, a.used, b.gap, b.used = 0, 0, 0, 0
			c := f.add(&tenant{declared: 10_000, actual: 10_000, waiting: 1_000})
			f.runUntil(14 * second)
			for i, x := range []*tenant{a, b, c} {
				x.gap = max(x.gap, f.now-x.started)
				if x.gap > 100_000 {
					t.Errorf("%d jobs each: flow %d is not served for %d us", jobs, i, x.gap)
				}
				if got := float64(x.used) / (4 * second); got < 1.15 {
					t.Errorf("%d jobs each: flow %d has %.2f of 4 servers", jobs, i, got)
				}
			}
		})
	}
}

// A flow that declares a tenth of its cost runs alone for ten seconds. It delayed no other flow, so
// it still gets half when one arrives.
func TestAloneIsNoDebt(t *testing.T) {
	for _, jobs := range []int{4, 6, 1_000} {
		eachServerPool(t, func(t *testing.T, f *serverPool) {
			a := f.add(&tenant{declared: 1_000, actual: 10_000, waiting: jobs, think: 20})
			f.runUntil(10 * second)
			a.gap, a.used = 0, 0
			f.add(&tenant{declared: 10_000, actual: 10_000, waiting: 1_000})
			f.runUntil(14 * second)
			a.gap = max(a.gap, f.now-a.started)
			if a.gap > 100_000 {
				t.Errorf("%d jobs: not served for %d us after another flow arrived", jobs, a.gap)
			}
			if got := float64(a.used) / (4 * second); got < 1.95 {
				t.Errorf("%d jobs: used %.2f of 4 servers with one competitor, want 2", jobs, got)
			}
		})
	}
}

// In random closed loops that mostly underdeclare, no flow's debt exceeds LoneDebtMax of its
// largest charges plus its running jobs.
func TestDebtStaysBounded(t *testing.T) {
	pick := func(rng *rand.Rand, of ...int64) int64 { return of[rng.IntN(len(of))] }
	for seed := range testenv.Size[uint64](20, 100) {
		rng := rand.New(rand.NewPCG(seed, 1))
		quantum, servers := pick(rng, 1_000, 2_000, 5_000, 10_000), 1+rng.IntN(8)
		f := newServerPool(t, quantum, servers, rng.IntN(2) == 0)
		var all []*tenant
		for range 1 + rng.IntN(4) {
			actual := pick(rng, 1_000, 3_000, 10_000, 30_000)
			all = append(all, f.add(&tenant{
				declared: actual / pick(rng, 1, 2, 10), actual: actual,
				waiting: 1 + rng.IntN(2*servers), think: pick(rng, 20, 20, 1_000, 20_000),
			}))
		}
		for step := range int64(50) {
			f.runUntil(2*second + step*37_777)
			for i, x := range all {
				a := x.flow.Account(0)
				most := (drr.LoneDebtMax+int64(servers)+1)*max(a.Largest, x.actual) + quantum
				if a.Behind*quantum > most {
					t.Fatalf("seed %d: flow %d of %d is %d us behind, at most %d",
						seed, i, len(all), a.Behind*quantum, most)
				}
			}
		}
	}
}
