package leader

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// result holds the figures of one bulk tenant beside nineteen quiet ones, in milliseconds.
type result struct {
	quietP95, quietMax, bulkFinished int64
	utilisation                      float64 // percent
}

// bulkBesideQuiet is one bulk tenant with 400 jobs at once and nineteen quiet ones with a job of
// 100 ms at 200, 600, 1000 and 1400 ms each, on eight slots.
func bulkBesideQuiet(t *testing.T, policy sched.Policy, run time.Duration) result {
	t.Helper()
	cfg := testConfig()
	cfg.Sched.Policy = policy
	w := newSimulation(t, cfg, engine.DefaultLimits(), 1)
	names := []cell.TenantID{"bulk"}
	for c := range 19 {
		names = append(names, cell.TenantID("q"+string(rune('a'+c))))
	}
	for _, n := range names {
		w.tenant(tenancy.TenantPolicy{Tenant: n, Weight: cell.WeightDefault})
	}
	w.run(w.now)
	var jobs []job
	for range 400 {
		jobs = append(jobs, job{
			tenant: "bulk", class: cell.ClassBatch, run: run,
			spec: engine.Spec{Cost: 100_000},
		})
	}
	var quiet []*plan
	w.at(epoch, rankArrive, func() { w.submit(jobs...) })
	for _, at := range []int{200, 600, 1000, 1400} {
		w.at(epoch.Add(time.Duration(at)*time.Millisecond), rankArrive, func() {
			for _, n := range names[1:] {
				quiet = append(quiet, w.submit(job{
					tenant: n, class: cell.ClassBatch, run: 100 * time.Millisecond,
					spec: engine.Spec{Cost: 100_000},
				})...)
			}
		})
	}
	w.run(epoch)
	w.worker("w", 8, 0).start()
	w.runFor(10 * time.Minute)
	if n := w.state.Count(engine.Succeeded); n != 476 {
		t.Fatalf("%d jobs succeeded", n)
	}
	var waits []int64
	for _, p := range quiet {
		waits = append(waits, p.started.Sub(p.at).Milliseconds())
	}
	slices.Sort(waits)
	var last, bulk cell.Instant
	var busy time.Duration
	for _, p := range w.order {
		end := p.started.Add(p.run)
		last = max(last, end)
		busy += p.run
		if p.tenant == "bulk" {
			bulk = max(bulk, end)
		}
	}
	return result{
		quietP95: waits[72], quietMax: waits[75], bulkFinished: bulk.Sub(epoch).Milliseconds(),
		utilisation: float64(busy) / float64(8*last.Sub(epoch)) * 100,
	}
}

// With one bulk tenant beside nineteen quiet ones, FIFO matches its reference figures, and fair
// waits are no longer than round robin's at equal utilization. With bulk jobs five times as long,
// quiet tenants wait less than in round robin, because slot time is shared.
func TestBulkAndQuietTenants(t *testing.T) {
	cases := map[string]struct {
		policy sched.Policy
		run    time.Duration
		want   result
	}{
		"fifo 100 ms": {sched.PolicyFIFO, 100 * time.Millisecond, result{4900, 5000, 5000, 99.17}},
		"fair 100 ms": {
			sched.PolicyFairlead, 100 * time.Millisecond, result{200, 200, 6000, 99.17},
		},
		"fifo 500 ms": {
			sched.PolicyFIFO, 500 * time.Millisecond, result{24_900, 25_000, 25_000, 99.81},
		},
		"fair 500 ms": {
			sched.PolicyFairlead, 500 * time.Millisecond, result{500, 500, 26_400, 98.67},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			got := bulkBesideQuiet(t, c.policy, c.run)
			t.Logf("%+v", got)
			within := func(what string, got, want int64) {
				if got > want || c.policy == sched.PolicyFIFO && got != want {
					t.Errorf("%s is %d, not %d", what, got, want)
				}
			}
			within("quiet p95", got.quietP95, c.want.quietP95)
			within("quiet max", got.quietMax, c.want.quietMax)
			within("bulk finished", got.bulkFinished, c.want.bulkFinished)
			if d := got.utilisation - c.want.utilisation; d < -0.01 || d > 0.01 {
				t.Errorf("utilisation is %.2f %%, not %.2f %%", got.utilisation, c.want.utilisation)
			}
		})
	}
}

// During a flood, a quiet tenant waits at most for the running job and one job of each other
// tenant.
func TestQuietWaitsOneRound(t *testing.T) {
	for _, loud := range []int{1, 5} {
		w := newSimulation(t, testConfig(), engine.DefaultLimits(), 7)
		for _, n := range []cell.TenantID{"a", "b", "c", "d", "e", "quiet"} {
			w.tenant(tenancy.TenantPolicy{Tenant: n, Weight: cell.WeightDefault})
		}
		w.run(w.now)
		flood := func(tenant cell.TenantID, n int) {
			jobs := slices.Repeat([]job{{
				tenant: tenant, class: cell.ClassBatch, run: 100 * time.Millisecond,
			}}, n)
			w.submit(jobs...)
		}
		for _, n := range []cell.TenantID{"a", "b", "c", "d", "e"}[:loud] {
			flood(n, 1000)
		}
		w.worker("w", 1, 0).start()
		var quiet []*plan
		for range 20 {
			w.runFor(time.Duration(500+w.rng.IntN(1000)) * time.Millisecond)
			quiet = append(quiet, w.submit(job{
				tenant: "quiet", class: cell.ClassBatch, run: 100 * time.Millisecond,
			})...)
		}
		w.runFor(5 * time.Second)
		for _, p := range quiet {
			wait, most := p.started.Sub(p.at), time.Duration(1+loud)*100*time.Millisecond
			if p.started == 0 || wait > most {
				t.Errorf("with %d loud tenants %s waited %v, more than %v",
					loud, p.name, wait, most)
			}
		}
	}
}

// A job that overruns its declared cost is charged while it runs, at most twice its run time so
// far, and exactly its run time in the end.
func TestOverrunIsCharged(t *testing.T) {
	for name, c := range map[string]struct {
		cost cell.Cost
		run  time.Duration
	}{
		"under": {10_000, 100 * time.Second}, "over": {500_000_000, 3 * time.Second},
		"unknown": {0, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(t, testConfig(), engine.DefaultLimits(), 3)
			w.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault})
			w.run(w.now)
			p := w.submit(job{
				tenant: "a", class: cell.ClassBatch, run: c.run,
				spec: engine.Spec{Cost: c.cost},
			})[0]
			w.worker("w", 1, 0).start()
			w.run(w.now)
			for ran := time.Second; ran < c.run; ran += time.Second {
				w.runFor(time.Second)
				ran, charged := cell.Cost(ran.Microseconds()), w.state.Job(p.id).Charged
				if charged < ran || charged > max(c.cost, 2*ran) {
					t.Fatalf("after %d µs it is charged %d", ran, charged)
				}
			}
			w.runFor(2 * time.Second)
			got, want := w.state.Job(p.id).Charged, cell.Cost(c.run.Microseconds())
			if got != want {
				t.Errorf("final charge = %d, want %d", got, want)
			}
			if got := w.state.Lane(cell.Lane{
				Tenant: "a", Class: cell.ClassBatch,
			}).Charged; got != w.state.Job(p.id).Charged {
				t.Errorf("the lane was charged %d", got)
			}
		})
	}
}

// A tenant that declares a tenth of its jobs' cost gains nothing over an honest one. Both always
// have a backlog, and the leader restarts halfway.
func TestUnderDeclaring(t *testing.T) {
	for name, restarts := range map[string]int{"one leader": 0, "restarts": 5} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(t, testConfig(), engine.DefaultLimits(), 5)
			used := map[cell.TenantID]time.Duration{}
			for _, n := range []cell.TenantID{"liar", "honest"} {
				w.tenant(tenancy.TenantPolicy{Tenant: n, Weight: cell.WeightDefault})
				cost := cell.Cost(500_000)
				if n == "liar" {
					cost /= 10
				}
				w.run(w.now)
				j := job{
					tenant: n, class: cell.ClassBatch, run: 500 * time.Millisecond,
					spec: engine.Spec{Cost: cost},
				}
				w.submit(slices.Repeat([]job{j}, 1500)...)
			}
			w.worker("w", 4, 0).start()
			w.run(w.now)
			for i := range restarts + 1 {
				if i > 0 {
					w.restart()
				}
				w.runFor(200 * time.Second / time.Duration(restarts+1))
			}
			for _, s := range w.starts {
				used[s.plan.tenant] += s.plan.run
			}
			share := used["liar"].Seconds() / (used["liar"] + used["honest"]).Seconds()
			if share > 0.51 {
				t.Errorf("the tenant that under-declares got %.1f %% of the time", 100*share)
			} else {
				t.Logf("the liar got %.2f %%", 100*share)
			}
		})
	}
}

// A tenant's debt of half a minute of slot time shrinks while others run. The change is logged, so
// a later leader does not bring the debt back.
func TestDebtShrinks(t *testing.T) {
	w := newSimulation(t, testConfig(), engine.DefaultLimits(), 5)
	for _, n := range []cell.TenantID{"a", "b"} {
		w.tenant(tenancy.TenantPolicy{Tenant: n, Weight: cell.WeightDefault})
	}
	w.worker("w", 1, 0).start()
	w.run(w.now)
	submit := func(tenant cell.TenantID, n int, run time.Duration) {
		w.submit(slices.Repeat([]job{{
			tenant: tenant, class: cell.ClassBatch, run: run,
		}}, n)...)
		w.run(w.now)
	}
	submit("a", 1, 30*time.Second)
	submit("a", 1, time.Second)
	submit("b", 300, time.Second)
	rounds := func() int64 {
		return w.state.Lane(cell.Lane{Tenant: "a", Class: cell.ClassBatch}).Account.Rounds
	}
	w.runFor(31 * time.Second)
	w.restart()
	w.runFor(time.Second)
	owed := rounds()
	if owed < 1000 {
		t.Fatalf("after 30 undeclared seconds, tenant a owes %d rounds", owed)
	}
	w.runFor(5 * time.Second)
	if n := len(w.starts); w.starts[n-1].plan.tenant != "b" {
		t.Error("a runs at once after a restart, with a debt")
	}
	w.runFor(40 * time.Second)
	if got := rounds(); got > owed/2 {
		t.Errorf("after 45 s a owes %d rounds of %d", got, owed)
	}
	w.runFor(20 * time.Minute)
	if got := rounds(); got != 0 {
		t.Errorf("after all have run a owes %d rounds", got)
	}
}

// Retry delays are spread over the range below the exponential ceiling. Once the lane's retry
// budget is spent and others wait, they are at least the hold time.
func TestBackOff(t *testing.T) {
	cfg := testConfig()
	state, err := engine.New(engine.DefaultLimits())
	if err != nil {
		t.Fatal(err)
	}
	l, err := New(cfg, state, epoch)
	if err != nil {
		t.Fatal(err)
	}
	lane := &engine.Lane{ID: cell.Lane{Tenant: "a", Class: cell.ClassBatch}}
	for name, c := range map[string]struct {
		retry   engine.Retry
		failed  int32
		ceiling time.Duration
	}{
		"first": {engine.Retry{DelayMin: time.Second, DelayMax: time.Hour}, 0, time.Second},
		"fifth": {
			engine.Retry{DelayMin: time.Second, DelayMax: time.Hour}, 4, 16 * time.Second,
		},
		"at the most": {
			engine.Retry{DelayMin: time.Second, DelayMax: time.Minute}, 10, time.Minute,
		},
		"far beyond": {
			engine.Retry{DelayMin: time.Hour, DelayMax: 24 * time.Hour}, 1 << 30, 24 * time.Hour,
		},
		"none":       {engine.Retry{}, 3, 0},
		"none first": {engine.Retry{DelayMax: time.Minute}, 0, 0},
	} {
		l.core.laneState(lane.ID).retries = retriesMax
		var least, most time.Duration = c.ceiling, 0
		for range 50 {
			j := &engine.Job{
				Lane: lane, Spec: (&engine.Spec{Retry: c.retry}).Kept(),
				Progress: &engine.Progress{Failed: c.failed},
			}
			d := l.workforce.outcomes.backOff(j, retriesOf(j))
			least, most = min(least, d), max(most, d)
		}
		if least < 0 || most > c.ceiling ||
			c.ceiling > 0 && (least > c.ceiling/4 || most < c.ceiling*3/4) {
			t.Errorf("%s: waits are %v to %v, of a ceiling of %v", name, least, most, c.ceiling)
		}
	}
}

// While another tenant waits, a failing tenant's retries drop to a fifth of its new jobs. Without
// competition they run at once.
func TestRetryBudget(t *testing.T) {
	for name, contended := range map[string]bool{"contended": true, "alone": false} {
		w := newSimulation(t, testConfig(), engine.DefaultLimits(), 5)
		for _, n := range []cell.TenantID{"bad", "good"} {
			w.tenant(tenancy.TenantPolicy{Tenant: n, Weight: cell.WeightDefault})
		}
		w.run(w.now)
		if contended {
			w.submit(slices.Repeat([]job{{
				tenant: "good", class: cell.ClassBatch, run: time.Second,
			}}, 2000)...)
		}
		j := job{
			tenant: "bad", class: cell.ClassBatch, run: time.Millisecond, failures: 50,
			spec: engine.Spec{
				Retry: engine.Retry{
					AttemptsMax: 50, DelayMin: time.Millisecond, DelayMax: time.Millisecond,
				},
			},
		}
		w.submit(slices.Repeat([]job{j}, 50)...)
		w.worker("w", 4, 0).start()
		w.runFor(25 * time.Second)
		bad := 0
		for _, s := range w.starts {
			if s.plan.tenant == "bad" {
				bad++
			}
		}
		if most := 50 + retriesMax + 50/5; contended != (bad <= most) {
			t.Errorf("%s: %d attempts of 50 failing jobs in 25 s", name, bad)
		}
	}
}

// A full backlog's retry delay is about the time to finish a twentieth of it.
func TestFullBacklogGivesARetryDelay(t *testing.T) {
	for name, c := range map[string]struct {
		bytes int64
		run   time.Duration
		least time.Duration
		most  time.Duration
	}{
		"fast":        {0, 10 * time.Millisecond, time.Second, time.Second},
		"slow":        {0, time.Second, 4 * time.Second, 15 * time.Second},
		"stuck":       {0, time.Hour, time.Second, time.Minute},
		"slow, bytes": {600 * 700, time.Second, 4 * time.Second, 15 * time.Second},
	} {
		w := newSimulation(t, testConfig(), engine.DefaultLimits(), 5)
		w.tenant(tenancy.TenantPolicy{
			Tenant: "a", Weight: cell.WeightDefault, BacklogJobsMax: 600, BacklogBytesMax: c.bytes,
		})
		w.run(w.now)
		w.worker("w", 4, 0).start()
		j := job{tenant: "a", class: cell.ClassBatch, run: c.run}
		var refused *cell.LimitError
		for range 20 {
			for _, p := range w.submit(slices.Repeat([]job{j}, 900)...) {
				w.run(w.now)
				errors.As(p.result.Err, &refused)
			}
			w.runFor(time.Second)
		}
		if refused == nil || refused.RetryAfter < c.least || refused.RetryAfter > c.most {
			t.Errorf("%s: %+v", name, refused)
		}
	}
}

// The rate before a burst says how few jobs there were, and not how fast the workers are.
func TestBurstAfterAQuietPeriodGetsAShortRetryDelay(t *testing.T) {
	w := newSimulation(t, testConfig(), engine.DefaultLimits(), 5)
	w.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault, BacklogJobsMax: 600})
	w.run(w.now)
	w.worker("w", 4, 0).start()
	j := job{tenant: "a", class: cell.ClassBatch, run: 10 * time.Millisecond}
	for range 10 {
		w.submit(j)
		w.runFor(10 * time.Second)
	}

	var refused *cell.LimitError
	for _, p := range w.submit(slices.Repeat([]job{j}, 900)...) {
		w.run(w.now)
		errors.As(p.result.Err, &refused)
	}
	if refused == nil || refused.RetryAfter != retryAfterMin {
		t.Errorf("got the rejection %+v, want one with a delay of %v", refused, retryAfterMin)
	}
}

// TestFloodOfInstantJobs floods a cell with jobs that finish immediately. Although they cost almost
// nothing, another tenant's job must start soon.
func TestFloodOfInstantJobs(t *testing.T) {
	for name, failures := range map[string]int{"succeed": 0, "fail": 2} {
		t.Run(name, func(t *testing.T) {
			w := newSimulation(t, testConfig(), engine.DefaultLimits(), 1)
			for _, n := range []cell.TenantID{"noisy", "quiet"} {
				w.tenant(tenancy.TenantPolicy{Tenant: n, Weight: cell.WeightDefault})
			}
			w.run(w.now)
			jobs := make([]job, testenv.Size(1000, 5000))
			for i := range jobs {
				jobs[i].plan = plan{
					tenant: "noisy", class: cell.ClassBatch, run: time.Microsecond,
					failures: failures,
				}
				jobs[i].spec.Retry = engine.Retry{AttemptsMax: 9}
			}
			w.submit(jobs...)
			w.run(w.now)
			w.worker("w", 2, 0).start()
			w.runFor(time.Millisecond)
			quiet := w.submit(job{tenant: "quiet", class: cell.ClassBatch})[0]
			before := len(w.starts)
			w.runFor(time.Minute)
			first := slices.IndexFunc(w.starts[before:], func(s start) bool {
				return s.plan == quiet
			})
			if turn := 2 * sched.AttemptsPerRound; first < 0 || first > turn {
				t.Errorf("%d jobs of the flood started before it, not %d at most", first, turn)
			}
		})
	}
}
