package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
)

// mixedLoad combines quiet tenants' short jobs with other tenants' load.
type mixedLoad struct {
	workers []Workers
	short   time.Duration
	tenants int
	every   time.Duration // between a tenant's short jobs, on average
	lasts   time.Duration // the duration of the arrivals
	begins  time.Duration // the start of the other load and of the measurement
	others  func(job func(tenant string, run time.Duration))
	class   cell.Class // of the others; batch when 0
	// Jobs of 0.1 s that one more tenant has in the other class, all at once.
	rush      int
	p95       time.Duration // the limit on the short jobs' wait
	usedLeast float64       // minimum utilization while others have work
}

func (b *mixedLoad) scenario() *Scenario {
	rng := rand.New(rand.NewPCG(1, 1))
	s := &Scenario{Name: "beside", Seed: 1, Unit: cell.UnitSlotSeconds, Workers: b.workers}
	class := cmp.Or(b.class, cell.ClassBatch)
	b.others(func(tenant string, run time.Duration) {
		s.Jobs = append(s.Jobs, Job{
			Traits: &Traits{Tenant: tenant, Class: class, Operation: "export"}, Service: run,
			Arrival: b.begins,
		})
	})
	rush := &Traits{Tenant: "rush", Class: cell.Classes()[1-class.Index()], Operation: "resize"}
	for range b.rush {
		s.Jobs = append(s.Jobs, Job{
			Traits: rush, Service: 100 * time.Millisecond, Arrival: b.begins,
		})
	}
	for n := range b.tenants {
		traits := &Traits{
			Tenant: fmt.Sprint("quiet", n), Class: cell.Classes()[n%2], Operation: "thumbnail",
		}
		for at := time.Duration(0); at < b.lasts; {
			at += time.Duration(rng.ExpFloat64() * float64(b.every))
			s.Jobs = append(s.Jobs, Job{Traits: traits, Service: b.short, Arrival: at})
		}
	}
	slices.SortStableFunc(s.Jobs, func(a, b Job) int { return int(a.Arrival - b.Arrival) })
	for i := range s.Jobs {
		s.Jobs[i].ID = i + 1
	}
	return s
}

// outcome holds the short jobs' waits and the other tenants' service.
type outcome struct {
	p50, p95, most, done time.Duration
	used                 float64 // utilization until the others finished
}

func (b *mixedLoad) outcome(t *testing.T, file policy.File) outcome {
	t.Helper()
	s := b.scenario()
	run, err := Simulate(s, PolicyOf("it", file), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(run); err != nil {
		t.Fatal(err)
	}
	var waits []time.Duration
	var o outcome
	for i := range run.Records {
		r := &run.Records[i]
		switch {
		case r.Job.Operation == "export":
			o.done = max(o.done, r.End)
		case r.Job.Operation == "resize":
		case r.Job.Arrival > b.begins:
			waits = append(waits, r.Wait())
		}
	}
	busy := time.Duration(0)
	for i := range run.Records {
		r := &run.Records[i]
		busy += max(0, min(r.End, o.done)-max(r.Start, b.begins))
	}
	slices.Sort(waits)
	o.p50, o.p95, o.most = waits[len(waits)/2], waits[len(waits)*95/100], waits[len(waits)-1]
	o.done -= b.begins
	o.used = busy.Seconds() / o.done.Seconds() / float64(s.Slots())
	return o
}

// flood returns one tenant's jobs, with the given number per slot.
func flood(slots, each int, run time.Duration) func(func(string, time.Duration)) {
	return func(job func(string, time.Duration)) {
		for range slots * each {
			job("bulk", run)
		}
	}
}

func group(slots int) []Workers { return []Workers{{Slots: slots}} }

// Short jobs arrive while long ones fill the cell. Each case defeats a simpler rule. Without any
// rule, short jobs wait as long as long ones run.
func TestShortJobsStartSoon(t *testing.T) {
	thumbnails := mixedLoad{
		short: 100 * time.Millisecond, tenants: 10, every: 10 * time.Second,
		lasts: 300 * time.Second, begins: 10 * time.Second, p95: time.Second, usedLeast: 0.7,
	}
	cases := map[string]func(b *mixedLoad){}
	for _, slots := range []int{4, 8, 32, 200} {
		cases[fmt.Sprintf("%d slots, 15 s jobs", slots)] = func(b *mixedLoad) {
			b.workers, b.others = group(slots), flood(slots, 20, 15*time.Second)
		}
	}
	cases["10 min jobs without an estimate"] = func(b *mixedLoad) {
		b.workers, b.others = group(32), flood(32, 3, 600*time.Second)
	}
	cases["15 s jobs beside 10 min jobs"] = func(b *mixedLoad) {
		b.workers, b.others = group(8), flood(8, 15, 600*time.Second)
		b.short = 15 * time.Second
		b.tenants = 4
		b.every = 400 * time.Second
		b.lasts = 2 * time.Hour
		b.begins = 500 * time.Second
		b.p95 = 30 * time.Second
	}
	cases["one in twenty is long"] = func(b *mixedLoad) {
		b.workers, b.others = group(8), func(job func(string, time.Duration)) {
			for n := range 2000 {
				job("bulk",
					[]time.Duration{100 * time.Millisecond, 30 * time.Second}[min(1, n%20/19)])
			}
		}
	}
	cases["three slots' worth of short work"] = func(b *mixedLoad) {
		b.workers, b.others = group(32), flood(32, 20, 15*time.Second)
		b.short, b.tenants, b.every = time.Second, 30, 10*time.Second
		b.begins = 100 * time.Second
	}
	cases["two kinds of workers"] = func(b *mixedLoad) {
		b.workers = []Workers{
			{Slots: 8, Operations: []cell.Operation{"export", "thumbnail"}},
			{Slots: 24, Operations: []cell.Operation{"other"}},
		}
		b.others, b.usedLeast = flood(8, 20, 15*time.Second), 0.7/4
	}
	cases["fifty tenants' jobs of one operation"] = func(b *mixedLoad) {
		b.workers, b.others = group(8), func(job func(string, time.Duration)) {
			for n := range 50 * 6 {
				job(fmt.Sprint("busy", n%50),
					[]time.Duration{time.Second, 15 * time.Second}[min(1, n/100)])
			}
		}
	}
	for _, class := range cell.Classes() {
		for _, slots := range []int{4, 8} {
			cases[fmt.Sprintf("%d slots, long jobs in %v and a rush of short ones in the other",
				slots, class)] = func(b *mixedLoad) {
				b.workers = group(slots)
				b.others = flood(slots, 10, 15*time.Second)
				b.class = class
				b.rush = slots * 2500
			}
		}
	}
	off := policy.Default()
	for i := range off.Sched.Bulkheads {
		off.Sched.Bulkheads[i].StartWithin = 0
	}
	for name, change := range cases {
		t.Run(name, func(t *testing.T) {
			b := thumbnails
			change(&b)
			got, without := b.outcome(t, policy.Default()), b.outcome(t, off)
			t.Logf("waits p50 %v, p95 %v, most %v, %.0f %% used, done after %v",
				got.p50, got.p95, got.most, 100*got.used, got.done)
			t.Logf("without: p50 %v, p95 %v, most %v, %.0f %% used, done after %v",
				without.p50, without.p95, without.most, 100*without.used, without.done)
			if got.p95 > b.p95 || got.used < b.usedLeast {
				t.Errorf("short jobs wait %v at p95, want at most %v; "+
					"utilization is %.2f, want at least %.2f",
					got.p95, b.p95, got.used, b.usedLeast)
			}
			if without.p95 <= b.p95 {
				t.Errorf("without headroom they wait only %v, so the case tests nothing",
					without.p95)
			}
		})
	}
}
