package leader

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// The tests in this file run jobs that call a provider which answers 429 beyond its limit.

var providerSituations = flag.Uint64("provider-situations", testenv.Size[uint64](30, 100),
	"the `number` of situations in TestGeneratedProviderSituations")

// providerLimit is the reason why a provider rejects calls.
type providerLimit string

const (
	byOutage      providerLimit = "outage"      // for size seconds
	byRate        providerLimit = "rate"        // size calls in each second
	byConcurrency providerLimit = "concurrency" // size calls of one second at once
	byTokens      providerLimit = "tokens"      // size tokens in each minute
)

const (
	tokensPerCall = 1000
	// providerPatience is how long a situation may run.
	providerPatience = 6 * time.Hour
)

// providerSituation is a number of jobs, divided evenly among tenants.
type providerSituation struct {
	seed          uint64
	tenants, jobs int
	attempts      int32
	limit         providerLimit
	size          int
	separate      bool // each tenant has its own account at the provider
	unforgiving   bool // every rejection uses up an attempt
	budget        string
	interval      time.Duration // between submissions
}

type providerResult struct {
	failed, unfinished, calls int
	seconds                   int // that the slowest job took
}

func drawFrom[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func drawProviderSituation(seed uint64) providerSituation {
	r := rand.New(rand.NewPCG(seed, 2))
	s := providerSituation{
		seed:     seed,
		tenants:  drawFrom(r, 1, 2, 5, 10, 30, 100),
		attempts: drawFrom[int32](r, 1, 2, 3, 5, 10, 25),
		limit:    drawFrom(r, byOutage, byRate, byConcurrency, byTokens),
		separate: r.IntN(3) == 0,
		budget: drawFrom(r, "", "", "8 connections", "20/s", "20/s per tenant", "20/s per key",
			"600000 tokens/m", "300000 tokens/day per tenant unpaced"),
	}
	s.jobs = max(s.tenants, drawFrom(r, 20, 60, 200))
	s.size = drawFrom(r, map[providerLimit][]int{
		byOutage: {5, 30, 600}, byRate: {2, 5, 10}, byConcurrency: {2, 8}, byTokens: {15_000, 50_000},
	}[s.limit]...)
	s.interval = drawFrom(r, 0, 0, 140*time.Millisecond, 700*time.Millisecond)
	return s
}

// account returns the answers of a new account at the provider, as in plan.throttle.
func (s providerSituation) account(w *simulation) func() time.Duration {
	if s.limit == byOutage {
		return w.outage(time.Duration(s.size)*time.Second, time.Second)
	}

	period, callsMax := time.Second, s.size
	if s.limit == byTokens {
		period, callsMax = time.Minute, s.size/tokensPerCall
	}
	var expiries []cell.Instant
	return func() time.Duration {
		expiries = slices.DeleteFunc(expiries, func(at cell.Instant) bool { return at <= w.now })
		if len(expiries) == callsMax {
			return time.Second
		}
		expiry := w.now.Add(period)
		if s.limit != byConcurrency {
			expiry -= expiry % cell.Instant(period)
		}
		expiries = append(expiries, expiry)
		return 0
	}
}

// start returns a simulation in which the situation's jobs have been submitted.
func (s providerSituation) start(t *testing.T) (*simulation, []*plan) {
	cfg := testConfig()
	if s.unforgiving {
		cfg.ThrottleMax = 0
	}
	w := newSimulation(t, cfg, engine.DefaultLimits(), s.seed)
	w.unchecked = true
	w.tenant(tenancy.TenantPolicy{Tenant: "healthy", Weight: cell.WeightDefault})

	var units cell.Units
	if s.budget != "" {
		limit := w.share(1, s.budget).Shares[0].Limit
		if _, settled := limit.Resource(); settled {
			units = units.With("sms", tokensPerCall)
		} else if limit.Scope == cell.BudgetPerKey {
			units = "sms/shop=1"
		}
	}

	var jobs []job
	account := s.account(w)
	for i := range s.tenants {
		id := cell.TenantID(fmt.Sprint("t", i))
		w.tenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault})
		if s.separate {
			account = s.account(w)
		}
		jobs = append(jobs, providerCalls((s.jobs+i)/s.tenants, id, account)...)
	}
	for i := range jobs {
		jobs[i].spec.Retry.AttemptsMax, jobs[i].spec.Budgets = s.attempts, units
	}

	w.worker("one", 16, 0).start()
	w.runFor(time.Millisecond)
	if s.interval == 0 {
		return w, w.submit(jobs...)
	}

	var plans []*plan
	for _, i := range rand.New(rand.NewPCG(s.seed, 3)).Perm(len(jobs)) {
		plans = append(plans, w.submit(jobs[i])...)
		w.runFor(s.interval)
	}
	return w, plans
}

func (s providerSituation) run(t *testing.T) providerResult {
	w, plans := s.start(t)
	return w.awaitResult(plans, providerPatience)
}

// awaitResult runs until the jobs have finished, but at most for the given time.
func (w *simulation) awaitResult(plans []*plan, within time.Duration) (result providerResult) {
	deadline := w.now.Add(within)
	for _, p := range plans {
		for p.ended == 0 && w.now < deadline {
			w.runFor(10 * time.Second)
		}

		j := w.state.Job(p.id)
		result.calls += int(j.Attempt)
		result.seconds = max(result.seconds, int(j.Finished.Sub(p.at).Seconds()))
		if j.State == engine.Failed {
			result.failed++
		} else if j.State != engine.Succeeded {
			result.unfinished++
		}
	}
	return result
}

// The baseline is a cell that forgives no rejection. Run the test with -v to see every situation.
func TestGeneratedProviderSituations(t *testing.T) {
	for seed := range *providerSituations {
		s := drawProviderSituation(seed)
		strict := s
		strict.unforgiving = true
		baseline, got := strict.run(t), s.run(t)
		t.Logf("%+v: baseline %+v, got %+v", s, baseline, got)

		if got.unfinished > baseline.unfinished {
			t.Errorf("%+v: %d jobs are unfinished, want at most %d",
				s, got.unfinished, baseline.unfinished)
		}
		// A job that the baseline never starts cannot fail there. Returned tokens also let more jobs
		// reach the provider, which a job with one attempt does not survive.
		exposed := s.attempts == 1 && strings.Contains(s.budget, "tokens")
		if want := baseline.failed + baseline.unfinished; got.failed > want && !exposed {
			t.Errorf("%+v: %d jobs failed, want at most %d", s, got.failed, want)
		}
		// Further calls must save jobs, unless they use tokens that rejected calls have returned. A
		// few are excused just before their tenant has a success, which ends the excuses.
		if got.calls > baseline.calls+s.jobs/20 && got.failed == baseline.failed &&
			!strings.Contains(s.budget, "tokens") {
			t.Errorf("%+v: %d calls, want at most %d", s, got.calls, baseline.calls)
		}

		// Other tenants' rejections do not help a job with one attempt. Nor do they help a tenant with
		// successes, which needs a few attempts of its own to get past a limit.
		helped := s.attempts >= 10 || s.attempts > 1 && s.limit == byOutage
		if s.separate || s.tenants == 1 || !helped {
			continue
		}

		merged := s
		merged.tenants = 1
		// Small tenants are not paced, so their jobs meet other rejections than one tenant's do.
		if want := merged.run(t).failed + s.jobs/20; got.failed > want {
			t.Errorf("%+v: %d jobs failed, want at most %d as of one tenant", s, got.failed, want)
		}
	}
}

func TestSmallTenantsSurviveAnOutage(t *testing.T) {
	for _, s := range []providerSituation{
		{tenants: 30, jobs: 60, attempts: 5, size: 30},
		{tenants: 30, jobs: 60, attempts: 5, size: 30, budget: "4000 tokens/day per tenant unpaced"},
		{tenants: 6, jobs: 6, attempts: 2, size: 3 * 3600}, // retries become rare
	} {
		s.limit = byOutage
		if got := s.run(t); got.failed+got.unfinished > 0 {
			t.Errorf("%+v: got %+v, want every job to succeed", s, got)
		}
	}
}

func TestSmallTenantsSurviveAFailoverDuringAnOutage(t *testing.T) {
	s := providerSituation{tenants: 10, jobs: 10, attempts: 5, limit: byOutage, size: 3600}
	w, plans := s.start(t)
	w.runFor(20 * time.Minute)
	w.failOver()

	if got := w.awaitResult(plans, providerPatience); got.failed+got.unfinished > 0 {
		t.Errorf("got %+v, want every job to succeed", got)
	}
}

func TestRejectedTenantsDoNotSlowAHealthyOne(t *testing.T) {
	for _, budget := range []string{"", "8 connections", "1000/s per tenant", "1000/s per key"} {
		s := providerSituation{
			tenants: 30, jobs: 60, attempts: 25, limit: byOutage, size: 600, budget: budget,
		}
		w, _ := s.start(t)
		w.runFor(10 * time.Second)
		w.submit(providerCalls(1, "healthy", alwaysRetryAfter(10*time.Minute))...)
		w.runFor(time.Second)

		w.submit(providerCalls(100, "healthy", nil)...)
		w.wantSucceeded(100, 300*time.Millisecond)
	}
}

func TestHopelessJobsFailWhileOthersSucceed(t *testing.T) {
	for seed := range testenv.Size[uint64](3, 30) {
		s := providerSituation{
			seed: seed, tenants: 12, jobs: 12, attempts: 3, limit: byOutage, size: 1e6,
		}
		w, plans := s.start(t)
		for range 120 {
			w.submit(providerCalls(1, "healthy", nil)...)
			w.runFor(time.Second)
		}

		if got := w.awaitResult(plans, 0); got.failed != s.jobs {
			t.Errorf("seed %d: got %+v, want %d failed jobs", seed, got, s.jobs)
		}
	}
}

func TestSmallTenantsFailAfterThrottleMax(t *testing.T) {
	s := providerSituation{tenants: 10, jobs: 10, attempts: 3, limit: byOutage, size: 1e6}
	w, plans := s.start(t)
	got := w.awaitResult(plans, ThrottleMaxDefault+4*time.Hour)

	if got.failed != s.jobs {
		t.Errorf("%d jobs failed, want %d", got.failed, s.jobs)
	}
	if want := 80 * s.jobs; got.calls > want {
		t.Errorf("the jobs made %d calls, want at most %d", got.calls, want)
	}
}

func TestHopelessJobsFailBesideLimitedAccounts(t *testing.T) {
	for seed := range testenv.Size[uint64](1, 5) {
		s := providerSituation{
			seed: seed, tenants: 5, jobs: 3000, attempts: 25, limit: byRate, size: 1, separate: true,
		}
		w, _ := s.start(t)
		w.runFor(5 * time.Second)
		hopeless := providerCalls(3, "healthy", alwaysRetryAfter(time.Second))
		for i := range hopeless {
			hopeless[i].spec.Retry.AttemptsMax = 3
		}

		got := w.awaitResult(w.submit(hopeless...), 10*time.Minute)
		if got.failed != len(hopeless) {
			t.Errorf("seed %d: got %+v, want %d failed jobs", seed, got, len(hopeless))
		}
	}
}

func TestOwnWorkersAreNoEvidenceForOtherTenants(t *testing.T) {
	w := meteredSimulation(t, "")
	own := w.worker("own", 16, 0)
	own.id.Tenant = "a"
	own.start()
	w.submit(providerCalls(10, "a", alwaysRetryAfter(time.Hour))...)
	w.runFor(time.Second)

	w.worker("one", 1, 0).start()
	lone := providerCalls(1, "b", alwaysRetryAfter(time.Second))
	lone[0].spec.Retry.AttemptsMax = 2
	if got := w.awaitResult(w.submit(lone...), time.Minute); got.calls != 2 {
		t.Errorf("the other tenant's job ran %d times, want 2", got.calls)
	}
}
