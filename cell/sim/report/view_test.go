package report_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/report"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// of describes a number of a tenant's jobs with one latency.
type of struct {
	tenant string
	jobs   int
	within time.Duration
}

// done returns a run with the given latencies. Jobs share their data, so that a million are cheap.
func done(parts ...of) *sim.Run {
	run := &sim.Run{Scenario: "done", Policy: "given", Slots: 1}
	for _, p := range parts {
		job := &sim.Job{
			Traits: &sim.Traits{Tenant: p.tenant, Class: cell.ClassInteractive}, Service: p.within,
		}
		for range p.jobs {
			run.Records = append(run.Records, sim.Record{
				Job: job, End: p.within, State: sim.StateCompleted, Charged: 1,
			})
		}
	}
	return run
}

const ms = time.Millisecond

// In the published example, the p99 of a million operations is 196 ms, which hides one tenant's
// worse p99.
func TestMaskedTenant(t *testing.T) {
	testenv.NeedFull(t, "it summarizes a million records")
	run := done(
		of{"cedar", 5000, 41 * ms}, of{"cedar", 4500, 128 * ms}, of{"cedar", 399, 196 * ms},
		of{"cedar", 101, 1840 * ms},
		of{"others", 985_000 - 9500, 180 * ms}, of{"others", 9000 - 399, 196 * ms},
		of{"others", 6000 - 101, 1840 * ms},
	)
	s := report.Summarise(run)
	v := report.Look(s, 250*ms)
	if v.Work.P99 != 196*ms || v.Work.Late || v.Work.Jobs != 1_000_000 || v.Work.Within != 994_000 {
		t.Errorf("the total is %+v, want an on-time p99 of 196 ms", v.Work)
	}
	if v.Met() || v.Tenants != 2 || len(v.Breaches) != 1 || v.Breaches[0].Name != "cedar" ||
		v.Breaches[0].P99 != 1840*ms {
		t.Errorf("the tenants are %+v, want cedar in breach at 1,840 ms", v.Breaches)
	}
	table := report.New([]*report.Summary{s}, report.Options{Objective: 250 * ms}).Table()
	for _, want := range []string{
		"196 ms  99.40 %  met", "1 of 2  MISSED", "hidden in the overall figures", "cedar 1.84 s",
	} {
		if !strings.Contains(table, want) {
			t.Errorf("the table lacks %q:\n%s", want, table)
		}
	}
}

// Twelve tenants with 0.5% of the requests become twenty times slower, while the overall p99 only
// rises from 250 to 270 ms. The tenant view and the comparison with the previous day name exactly
// those twelve.
func TestTwelveSmallTenants(t *testing.T) {
	day := func(small time.Duration) *report.Summary {
		parts := []of{
			{"large", 196_980, 240 * ms},
			{"large", 20, 250 * ms},
			{"large", 1000, 270 * ms},
			{"large", 1000, 400 * ms},
		}
		for i := range 12 {
			parts = append(parts,
				of{fmt.Sprintf("small-%02d", i), 1000/12 + min(1, max(0, 4-i)), small})
		}
		return report.Summarise(done(parts...))
	}
	before, after := day(120*ms), day(2400*ms)
	if before.All.Jobs != 200_000 || before.All.Latency.P99 != 250*ms ||
		after.All.Latency.P99 != 270*ms {
		t.Fatalf("%d jobs: the p99 changes from %v to %v, want 250ms to 270ms",
			before.All.Jobs, before.All.Latency.P99, after.All.Latency.P99)
	}
	const objective = 500 * ms
	if v := report.Look(before, objective); v.Work.Late || !v.Met() {
		t.Errorf("before, the views are %+v", v)
	}
	v := report.Look(after, objective)
	if v.Work.Late {
		t.Errorf("all work is late: %+v", v.Work)
	}
	if v.Met() || len(v.Breaches) != 12 || v.Tenants != 13 {
		t.Fatalf("%d of %d tenants are in breach", len(v.Breaches), v.Tenants)
	}
	for _, b := range v.Breaches {
		if !strings.HasPrefix(b.Name, "small-") || b.P99 != 2400*ms || b.Within != 0 {
			t.Errorf("in breach is %+v", b)
		}
	}
}

// A tenant whose jobs never finish breaches any SLO. A tenant whose jobs were rejected does not.
func TestViewCountsUnfinishedJobs(t *testing.T) {
	run := done(of{"served", 100, ms}, of{"starved", 100, ms}, of{"refused", 100, ms})
	for i := range run.Records {
		switch r := &run.Records[i]; {
		case r.Job.Tenant == "starved" && i%50 == 0:
			r.State = sim.StateWaiting
		case r.Job.Tenant == "refused" && i%2 == 0:
			r.State = sim.StateRejected
		}
	}
	v := report.Look(report.Summarise(run), time.Second)
	if len(v.Breaches) != 1 || v.Breaches[0].Name != "starved" || v.Breaches[0].Within != 98 {
		t.Errorf("in breach are %+v, want the starved one", v.Breaches)
	}
}

// Reversing a comparison swaps gains and losses, a run equals itself, and the largest losses are
// listed first.
func TestCompare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var a, b []of
		for i := range rapid.IntRange(1, 8).Draw(t, "tenants") {
			name := fmt.Sprintf("t%d", i)
			for range rapid.IntRange(1, 3).Draw(t, "parts") {
				n := rapid.IntRange(1, 20).Draw(t, "jobs")
				a = append(a,
					of{name, n, time.Duration(rapid.IntRange(1, 4).Draw(t, "before")) * ms})
				b = append(b,
					of{name, n, time.Duration(rapid.IntRange(1, 4).Draw(t, "after")) * ms})
			}
		}
		// As waits, not as services.
		before, after := waited(a...), waited(b...)
		there, back := report.Compare(before, after), report.Compare(after, before)
		if there.Gain != back.Lose || there.Lose != back.Gain || there.Stay != back.Stay ||
			there.Gain+there.Lose+there.Stay != len(before.Tenants) {
			t.Fatalf("there %d %d %d, back %d %d %d",
				there.Gain, there.Lose, there.Stay, back.Gain, back.Lose, back.Stay)
		}
		if still := report.Compare(before, before); still.Gain+still.Lose > 0 {
			t.Fatalf("comparing a run with itself: %d tenants gain and %d lose",
				still.Gain, still.Lose)
		}
		for i, c := range there.Changes {
			worse := c.After.Wait.P95 - c.Before.Wait.P95
			if c.Effect == report.EffectLoses && worse < 0 ||
				c.Effect == report.EffectGains && worse > 0 ||
				c.Effect == report.EffectSame && worse != 0 {
				t.Fatalf("%s %v at %v worse", c.Before.Name, c.Effect, worse)
			}
			if i == 0 {
				continue
			}
			prev := there.Changes[i-1]
			order := map[report.Effect]int{
				report.EffectLoses: 0, report.EffectGains: 1, report.EffectSame: 2,
			}
			size := func(c report.Change) time.Duration {
				return (c.After.Wait.P95 - c.Before.Wait.P95).Abs()
			}
			if order[prev.Effect] > order[c.Effect] ||
				prev.Effect == c.Effect && size(prev) < size(c) {
				t.Fatalf("%v is sorted before %v", prev, c)
			}
		}
	})
}

// waited is like done, but interprets the times as waits.
func waited(parts ...of) *report.Summary {
	run := done(parts...)
	for i := range run.Records {
		r := &run.Records[i]
		r.Start, r.End = r.End, r.End+ms
	}
	return report.Summarise(run)
}
