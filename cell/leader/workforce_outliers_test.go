package leader

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// outlierScene is a cell whose workers may fail jobs in 20 ms.
type outlierScene struct {
	*simulation

	t        *testing.T
	reported bool // a worker has been reported as slowed
	// slotTicks sums the slots ten times a second, and idledTicks the slowed workers' free ones.
	slotTicks, idledTicks int64
}

func newOutlierScene(t *testing.T, seed uint64, slots ...int) *outlierScene {
	w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), seed)
	s := &outlierScene{simulation: w, t: t}
	s.idleAllowed = true
	s.commit = func() time.Duration { return 2 * time.Millisecond }
	for _, name := range []cell.TenantID{"acme", "globex", "hooli"} {
		s.tenant(tenancy.TenantPolicy{Tenant: name, Weight: cell.WeightDefault})
	}
	for i, n := range slots {
		k := s.worker(fmt.Sprint("w", i), n, 0)
		k.offer, k.every = []cell.Operation{"op", "sms"}, 3*time.Second
		k.start()
	}
	s.pass(1)
	return s
}

func everyJob(*attempt) bool { return true }

// neverSlow makes the leader forget every failure at once.
func (s *outlierScene) neverSlow() {
	s.watch = func(*engine.Entry) {
		for _, session := range s.lead.workforce.sessions.byID {
			for _, k := range session.streaks {
				s.lead.workforce.outliers.forget(k)
			}
		}
	}
}

func (s *outlierScene) pass(seconds int) {
	for range seconds {
		for range 10 {
			s.runFor(time.Second / 10)
			for _, session := range s.lead.workforce.sessions.byID {
				s.slotTicks += session.slots
				if len(session.slowedFor) > 0 {
					s.idledTicks += session.freeLeases(false)
				}
			}
		}

		s.lead.Query().Measures(s.now).Sample(s.now)
		s.reported = s.reported || len(s.lead.Query().SlowedWorkers()) > 0
	}
}

func (s *outlierScene) add(n int, tenant cell.TenantID, run time.Duration, spec engine.Spec) []*plan {
	return s.submitMany(n, plan{tenant: tenant, run: run}, spec)
}

func (s *outlierScene) count(plans []*plan, state engine.JobState) (n int) {
	for _, p := range plans {
		if j := s.state.Job(p.id); j != nil && j.State == state {
			n++
		}
	}
	return n
}

func (s *outlierScene) wantSlowed(want ...string) {
	s.t.Helper()
	var got []string
	for _, w := range s.lead.Query().SlowedWorkers() {
		got = append(got, fmt.Sprint(w.Worker, w.Operations))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("at %v, the slowed workers are %q, want %q", s.since(s.now), got, want)
	}
}

// startsOn returns how many attempts a worker begins in the next seconds.
func (s *outlierScene) startsOn(k *worker, seconds int) (n int) {
	s.starts = nil
	s.pass(seconds)
	for _, x := range s.starts {
		if x.worker == k {
			n++
		}
	}
	return n
}

func runOnce() engine.Spec { return engine.Spec{Retry: engine.Retry{AttemptsMax: cell.AttemptsOnce}} }

func TestFailingWorkerRuinsNoBacklog(t *testing.T) {
	const usual = 3 * time.Second
	for name, c := range map[string]struct {
		run                         time.Duration
		bad, breaksAfter, failedMax int
		flaky                       bool
		spec                        engine.Spec
	}{
		"from the start": {run: usual, bad: 1},
		"later":          {run: usual, bad: 1, breaksAfter: 10},
		"two of four":    {run: usual, bad: 2},
		"short jobs":     {run: 100 * time.Millisecond, bad: 1},
		"long jobs":      {run: 2 * time.Minute, bad: 1},
		"flaky jobs":     {run: usual, bad: 1, flaky: true, failedMax: 2},
		"one attempt":    {run: usual, bad: 1, spec: oneAttempt(), failedMax: 18},
		"at most once":   {run: usual, bad: 1, spec: runOnce(), failedMax: 18},
	} {
		t.Run(name, func(t *testing.T) {
			play := func(s *outlierScene) (failed int) {
				plans := s.add(300, "acme", c.run, c.spec)
				for i := 0; c.flaky && i < len(plans); i += 5 {
					plans[i].failures = 1
				}
				s.pass(c.breaksAfter)
				for _, k := range s.workers[:c.bad] {
					k.rejects = everyJob
				}

				s.pass(100 + int(50*c.run.Seconds()))
				failed = s.count(plans, engine.Failed)
				if left := len(plans) - failed - s.count(plans, engine.Succeeded); left > 0 {
					t.Errorf("%d jobs have not finished", left)
				}
				return failed
			}

			plain, s := newOutlierScene(t, 1, 4, 4, 4, 4), newOutlierScene(t, 1, 4, 4, 4, 4)
			plain.neverSlow()
			plain.unchecked, s.unchecked = true, c.run > usual
			before, after := play(plain), play(s)
			t.Logf("%d jobs fail, and %d without the rule", after, before)
			if after > c.failedMax || before <= c.failedMax || !s.reported {
				t.Errorf("want at most %d; the worker was reported: %v", c.failedMax, s.reported)
			}
		})
	}
}

// newSlowedScene returns a backlog whose first worker of four is slowed.
func newSlowedScene(t *testing.T, jobs int, run time.Duration) (*outlierScene, *worker) {
	s := newOutlierScene(t, 1, 4, 4, 4, 4)
	s.workers[0].rejects = func(a *attempt) bool { return a.leased.Spec.Operation == "op" }
	s.add(jobs, "acme", run, engine.Spec{})
	s.pass(35)
	s.wantSlowed("w0[op]")
	return s, s.workers[0]
}

func TestRepairedWorkerGetsItsLoadBack(t *testing.T) {
	for _, run := range []time.Duration{3 * time.Second, 40 * time.Second, time.Hour} {
		s, k := newSlowedScene(t, 600, run)
		k.rejects = nil
		s.pass(55)
		s.wantSlowed()
		if k.running < 3 {
			t.Errorf("it runs %d jobs of %v", k.running, run)
		}
	}
}

func TestShortBacklogExposesAFailingWorker(t *testing.T) {
	s := newOutlierScene(t, 1, 1, 1)
	s.workers[0].rejects = everyJob
	s.add(40, "acme", 30*time.Millisecond, engine.Spec{})
	s.pass(10)

	s.wantSlowed("w0[op]")
	if faults := s.lead.Query().Measures(s.now).Changes().Workers; len(faults) != 1 {
		t.Errorf("the statistics have the faults %+v", faults)
	}
}

func TestRepairIsNoticedWithoutABacklog(t *testing.T) {
	s, k := newSlowedScene(t, 100, 3*time.Second)
	k.rejects = nil
	for range 20 {
		s.add(1, "globex", time.Second, engine.Spec{})
		s.pass(2)
	}
	s.wantSlowed()
}

func TestSlowedWorkerKeepsItsOtherOperations(t *testing.T) {
	s, k := newSlowedScene(t, 600, 3*time.Second)
	if trials := s.startsOn(k, 30); trials < 4 || trials > 6 {
		t.Errorf("it got %d trial jobs in 30 s", trials)
	}

	s.add(400, "globex", time.Second, engine.Spec{Operation: "sms"})
	if n := s.startsOn(k, 20); n < 50 {
		t.Errorf("it ran %d jobs of a second in 20 s", n)
	}
	s.wantSlowed("w0[op]")
}

func TestSlowedWorkerIsListedWithItsOperations(t *testing.T) {
	s, _ := newSlowedScene(t, 100, 3*time.Second)
	for _, info := range s.lead.Query().Sessions() {
		if !slices.Equal(info.Operations, []cell.Operation{"op", "sms"}) {
			t.Errorf("%s is listed with %q", info.Worker, info.Operations)
		}
	}
}

func TestQuietTenantsDoNotPayForASlowedWorker(t *testing.T) {
	s, _ := newSlowedScene(t, 1000, 8*time.Second)
	once := s.add(200, "hooli", 8*time.Second, runOnce())
	var quiet []*plan
	for range 60 {
		quiet = append(quiet, s.add(1, "globex", 200*time.Millisecond, engine.Spec{})...)
		s.pass(2)
	}

	for _, p := range slices.Concat(quiet, once) {
		if p.failed > 0 {
			t.Errorf("%s was a trial job", p.name)
		}
	}
	for _, p := range quiet[10:] {
		if wait := p.started.Sub(p.at); wait < 0 || wait > 100*time.Millisecond {
			t.Errorf("%s waited %v, so no slot was held for it", p.name, wait)
		}
	}
}

func TestAtMostHalfOfTheSlotsAreSlowed(t *testing.T) {
	for _, c := range []struct {
		slots     []int
		bad, want int
	}{{[]int{4}, 1, 0}, {[]int{12, 4}, 1, 0}, {[]int{4, 4, 4, 4}, 3, 2}, {[]int{4, 4, 4}, 3, 0}} {
		s := newOutlierScene(t, 1, c.slots...)
		for i := range 90 {
			s.workers[min(i/20, c.bad-1)].rejects = everyJob // as in a rolling deploy
			s.add(8, "acme", time.Second, engine.Spec{})
			s.pass(1)
		}
		if got := s.lead.Query().SlowedWorkers(); len(got) != c.want {
			t.Errorf("with %d bad workers of %v, got %v, want %d", c.bad, c.slots, got, c.want)
		}
	}
}

func TestLastWorkerIsNotSlowed(t *testing.T) {
	s, _ := newSlowedScene(t, 600, 3*time.Second)
	for _, k := range s.workers[1:] {
		k.drain()
	}
	s.pass(8)
	s.wantSlowed()
}

// The only free slots are on one worker, which therefore gets all of a tenant's bad jobs.
func TestBadJobsKeepNoWorkerFromOtherTenants(t *testing.T) {
	s := newOutlierScene(t, 1, 1, 1, 1)
	s.add(2, "hooli", time.Hour, engine.Spec{})
	s.pass(5)
	for _, k := range s.workers {
		k.rejects = func(a *attempt) bool { return a.plan.tenant == "acme" }
	}
	bad := s.add(30, "acme", time.Second, engine.Spec{})
	s.pass(3)

	good := s.add(1, "globex", time.Second, engine.Spec{})
	s.pass(2)
	if s.count(good, engine.Succeeded) == 0 {
		t.Error("the other tenant's job has not run")
	}
	s.pass(45)
	if n := s.count(bad, engine.Failed); n != len(bad) || s.reported {
		t.Errorf("%d bad jobs have finished; a worker was reported: %v", n, s.reported)
	}
}

func TestAutoscalerReplacesSlowedSlots(t *testing.T) {
	wanted := func(rejects func(*attempt) bool) int64 {
		s := newOutlierScene(t, 1, 4, 4, 4, 4)
		s.unchecked, s.workers[0].rejects = true, rejects
		for range 120 {
			s.add(3, "acme", 2500*time.Millisecond, engine.Spec{})
			s.pass(1)
		}
		return s.lead.Query().Measures(s.now).Summary().Classes[0].SlotsWanted
	}

	if healthy, got := wanted(nil), wanted(everyJob); got < healthy+4 || got > healthy+5 {
		t.Errorf("the cell wants %d slots with 4 slowed ones, and otherwise %d", got, healthy)
	}
}
