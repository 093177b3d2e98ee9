package leader

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestBadJobsOfManyTenantsStopNoBacklog(t *testing.T) {
	for _, tenants := range []int{10, 40} {
		for _, spec := range []engine.Spec{{}, oneAttempt(), runOnce()} {
			s := newOutlierScene(t, 1, 1)
			s.unchecked = true
			shops := s.addTenants(tenants)
			s.add(1, "hooli", 5*time.Second, engine.Spec{})
			s.pass(1)
			s.worker("free", 1, 0).start()
			for _, k := range s.workers {
				k.rejects = func(a *attempt) bool { return a.plan.run == time.Millisecond }
			}

			good := s.add(20, "globex", 2*time.Second, spec)
			s.pass(3)
			s.add(1, "acme", time.Hour, engine.Spec{})
			s.runFor(900 * time.Millisecond)
			for _, shop := range shops {
				s.add(400/tenants, shop, time.Millisecond, spec)
			}
			s.pass(65)

			if left := s.unsuccessful(good); left > 0 || s.reported {
				t.Errorf("%d tenants, %+v: %d jobs are left; a worker was reported: %v",
					tenants, spec.Retry, left, s.reported)
			}
		}
	}
}

// No other worker completes a job for a long time, so there is no proof.
func TestFailingWorkerDoesNotFailAJobOfEveryTenant(t *testing.T) {
	for _, c := range []struct {
		spec      engine.Spec
		failedMax int
	}{{engine.Spec{}, 0}, {oneAttempt(), 40}} {
		s := newOutlierScene(t, 1, 4, 4, 4, 4)
		s.unchecked, s.workers[0].rejects = true, everyJob
		for _, tenant := range s.addTenants(150) {
			s.add(2, tenant, 30*time.Second, c.spec)
		}
		s.pass(120)

		if failed := s.count(s.order, engine.Failed); failed > c.failedMax {
			t.Errorf("%d jobs fail, want at most %d", failed, c.failedMax)
		}
	}
}

func TestWaitingTrialJobTakesNoHeldSlot(t *testing.T) {
	s := newStreakScene(t, 2, 2, 2, 2)
	s.unchecked = false
	for range 20 {
		s.add(1, "hooli", time.Second, engine.Spec{})
		s.pass(1)
	}
	flood := s.add(100, "globex", 2*time.Hour, engine.Spec{})
	s.pass(5)
	before := s.count(flood, engine.Leased)

	free := slices.IndexFunc(s.workers, func(k *worker) bool { return k.running < k.slots })
	k := s.fail(free, "op", streakLong)
	s.pass(3)
	if got := s.count(flood, engine.Leased); got != before || !k.slowed() {
		t.Errorf("the flood has %d slots after %d; the worker is slowed: %v", got, before, k.slowed())
	}
}

// globex has a job running on the only other worker, and two more waiting.
func TestWaitingTrialJobObeysItsLimits(t *testing.T) {
	inSequence := engine.Spec{Links: &engine.Links{Sequence: "s"}}
	for name, c := range map[string]struct {
		spec       engine.Spec
		runningMax int64
		budget     string
		want       int
	}{
		"none":              {want: 1},
		"a running cap":     {runningMax: 1},
		"a sequence":        {spec: inSequence},
		"a spent budget":    {budget: "1/h"},
		"a refilled budget": {budget: "1/s", want: 1},
	} {
		s := newStreakScene(t, 1)
		s.unchecked = false
		s.tenant(tenancy.TenantPolicy{
			Tenant: "globex", Weight: cell.WeightDefault, RunningMax: c.runningMax, Epoch: 9,
		})
		if c.budget != "" {
			s.share(1, c.budget)
		}
		s.add(1, "globex", time.Hour, c.spec)
		s.pass(1)
		s.worker("free", 1, 0).start()
		s.pass(1)
		k := s.fail(1, "op", streakLong)
		s.pass(1)

		jobs := s.add(2, "globex", time.Hour, c.spec)
		s.pass(4)
		if got := s.count(jobs, engine.Leased); got != c.want || (k.trialAt != 0) != (got > 0) {
			t.Errorf("%s: %d further jobs run, want %d trial jobs", name, got, c.want)
		}
	}
}

// The next job is always one of the bad ones, so it cannot show that the worker is sound.
func TestBadJobsExpireNoJobBehindThemUnderFIFO(t *testing.T) {
	for _, spec := range []engine.Spec{{}, oneAttempt()} {
		s := newOutlierScene(t, 1)
		s.cfg.Sched.Policy = sched.PolicyFIFO
		s.elect()
		busy := s.worker("busy", 1, 0)
		busy.every = 3 * time.Second
		busy.start()
		s.add(1, "hooli", time.Hour, engine.Spec{})
		s.pass(2)
		s.worker("free", 1, 0).start()
		s.unchecked = true
		for _, k := range s.workers {
			k.rejects = func(a *attempt) bool { return a.plan.tenant == "acme" }
		}

		s.add(100, "acme", time.Millisecond, spec)
		var good []*plan
		for range 20 {
			s.pass(1)
			soon := engine.Spec{Deadline: s.now.Add(5 * time.Second)}
			good = append(good, s.add(1, "globex", time.Second/2, soon)...)
		}
		s.pass(8)

		if lost := s.unsuccessful(good); lost > 0 {
			t.Errorf("%+v: %d jobs of globex have expired", spec.Retry, lost)
		}
	}
}

// After slow failures, a trial job must run for long until it shows that the worker is sound.
func TestLongTrialJobIdlesNoOtherSlot(t *testing.T) {
	const slots = 32
	for _, deadline := range []time.Duration{2 * time.Second, time.Hour} {
		s := newBadJobsScene(t, "hooli", slots, slots)
		s.unchecked = true
		for _, p := range s.add(12, "acme", 10*time.Second, oneAttempt()) {
			p.failures = 1
		}
		s.pass(12)
		if !slices.ContainsFunc(s.lead.workforce.outliers.watched, (*streak).slowed) {
			t.Fatal("the worker is not slowed")
		}

		good := s.add(slots/2, "globex", 2*time.Hour, engine.Spec{Deadline: s.now.Add(deadline)})
		s.pass(6)
		if got := s.count(good, engine.Leased); got != len(good) {
			t.Errorf("%d of %d jobs run with a deadline in %v", got, len(good), deadline)
		}
	}
}

func TestWhenAWaitingJobIsATrialJob(t *testing.T) {
	job := newStreakScene(t).jobOf("op")
	usual := job.Spec.Retry
	const never, soon = streakLasts, 20 * time.Second
	for name, c := range map[string]struct {
		spec                     engine.Spec
		failed                   int32 // of the job
		failures, others, risked int   // of its tenant; the other tenants; the rationed jobs
		proven, fresh, expiring  bool
		want                     time.Duration
	}{
		"a bystander":          {spec: runOnce()},
		"it has hardly waited": {fresh: true, want: never},
		"of a crowd":           {others: crowdTenants, risked: 10},
		"of a crowd, one attempt": {
			spec: oneAttempt(), others: crowdTenants, risked: 10, want: 5 * time.Second,
		},
		"the longest ration": {
			spec: oneAttempt(), others: crowdTenants, risked: 99, want: untestedBacklogMax,
		},
		"of a crowd, expiring": {
			spec: oneAttempt(), others: crowdTenants, risked: 10, expiring: true,
		},
		"a stray failure":          {failures: 1, want: trialEvery},
		"a last attempt":           {failures: 2, failed: 2, want: never},
		"many failures":            {failures: streakWatched, want: never},
		"some failures, expiring":  {failures: streakWatched, expiring: true},
		"passed over, expiring":    {failures: streakLong, expiring: true, want: trialEvery},
		"proven":                   {proven: true, want: backlogPatience},
		"proven, expiring":         {proven: true, expiring: true},
		"proven, one attempt":      {proven: true, spec: oneAttempt(), want: untestedBacklogMax},
		"proven, and at most once": {proven: true, spec: runOnce(), want: never},
	} {
		k := streak{proven: c.proven, risked: c.risked, tenants: failureCounts{}}
		k.failedAt = job.Created
		for i := range c.others {
			k.tenants[cell.TenantID(fmt.Sprint("tenant-", i))] = 1
		}
		k.tenants["acme"] = c.failures

		w := sched.Waiter{Tenant: "acme", Age: time.Second, Left: time.Hour}
		if c.fresh {
			w.Age = time.Millisecond
		}
		if c.expiring {
			w.Left = soon
		}
		job.Spec.Retry, job.Failed = cmp.Or(c.spec.Retry, usual), c.failed
		if got, _ := k.pauseFor(w, job); got != c.want {
			t.Errorf("%s: the pause is %v, want %v", name, got, c.want)
		}
	}
}
