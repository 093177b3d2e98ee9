package leader

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func TestFailingWorkerRuinsNoneOfFiveBacklogs(t *testing.T) {
	for _, c := range []struct {
		spec      engine.Spec
		failedMax int
	}{{engine.Spec{}, 0}, {oneAttempt(), 30}} {
		for _, breaksAfter := range []int{0, 4, 10} {
			s := newOutlierScene(t, 1, 4, 4, 4, 4)
			s.unchecked = true
			for _, tenant := range s.addTenants(5) {
				s.add(60, tenant, 3*time.Second, c.spec)
			}
			s.pass(breaksAfter)
			s.workers[0].rejects = everyJob
			s.pass(100)

			failed := s.unsuccessful(s.order)
			t.Logf("%d jobs fail if the worker breaks after %d s", failed, breaksAfter)
			if failed > c.failedMax {
				t.Errorf("want at most %d", c.failedMax)
			}
		}
	}
}

func TestFailingWorkerRuinsNoBacklogWithADeadline(t *testing.T) {
	s := newOutlierScene(t, 1, 4, 4, 4, 4)
	s.workers[0].rejects = everyJob
	s.add(100, "acme", 2*time.Second, engine.Spec{Deadline: s.now.Add(30 * time.Second)})
	s.pass(35)

	lost := s.unsuccessful(s.order)
	t.Logf("%d jobs fail or expire", lost)
	if lost > 15 {
		t.Error("want at most 15")
	}
}

func TestDistantDeadlinesDoNotExcuseAFailingWorker(t *testing.T) {
	for _, breaksAfter := range []int{0, 4, 10} {
		s := newOutlierScene(t, 1, 4, 4, 4, 4)
		s.unchecked = true
		for _, tenant := range s.addTenants(2) {
			s.add(150, tenant, 3*time.Second, engine.Spec{Deadline: s.now.Add(4 * time.Minute)})
		}
		s.pass(breaksAfter)
		s.workers[0].rejects = everyJob
		s.pass(100)

		if failed := s.unsuccessful(s.order); failed > 0 {
			t.Errorf("%d jobs fail if the worker breaks after %d s", failed, breaksAfter)
		}
	}
}

// One sound worker takes acme's long job, so the other looks broken when it gets acme's bad ones.
func TestBadJobsExpireNoLongBacklog(t *testing.T) {
	s := newOutlierScene(t, 1, 1)
	s.unchecked = true
	s.add(1, "hooli", 5*time.Second, engine.Spec{})
	s.pass(1)
	s.worker("free", 1, 0).start()
	for _, k := range s.workers {
		k.rejects = func(a *attempt) bool { return a.plan.run == time.Millisecond }
	}

	good := s.add(280, "globex", 2*time.Second, engine.Spec{Deadline: s.now.Add(570 * time.Second)})
	s.pass(3)
	s.add(1, "acme", time.Hour, engine.Spec{})
	s.add(40, "acme", time.Millisecond, engine.Spec{})
	s.pass(575)

	if lost := s.unsuccessful(good); lost > 0 {
		t.Errorf("%d jobs of globex have expired", lost)
	}
}

func TestFailingWorkerIsContainedInEveryShape(t *testing.T) {
	for _, shape := range loadShapes {
		var lost, jobs int
		for i := range *outlierScenes {
			s := newShapedScene(t, shape, *outlierSeed+i)
			breaksAfter := time.Duration(s.random.IntN(6)) * time.Second
			s.after(breaksAfter, rankArrive, func() { s.workers[0].rejects = everyJob })
			s.play(15)
			s.pass(30)
			lost += s.unsuccessful(s.order)
			jobs += len(s.order)
		}

		t.Logf("%s: %d of %d jobs fail or expire", shape, lost, jobs)
		var lostPercentMax int
		switch shape {
		case nearDeadlines, severalBacklogs, fleetFromZero:
			lostPercentMax = 1
		case manyOperations:
			lostPercentMax = 30 // each operation needs its own evidence
		}
		if 100*lost > lostPercentMax*jobs {
			t.Errorf("want at most %d%%", lostPercentMax)
		}
	}
}

// newBadJobsScene returns sound workers, of which all but the last are full of one tenant's long
// jobs. Jobs of a millisecond fail everywhere.
func newBadJobsScene(t *testing.T, long cell.TenantID, slots ...int) *outlierScene {
	s := newOutlierScene(t, 1, slots[1:]...)
	for _, n := range slots[1:] {
		s.add(n, long, time.Hour, engine.Spec{})
	}
	s.pass(2)

	s.worker("free", slots[0], 0).start()
	for _, k := range s.workers {
		k.rejects = func(a *attempt) bool { return a.plan.run == time.Millisecond }
	}
	return s
}

// playBystander runs acme's bad jobs beside a backlog of globex that has little time to spare. It
// returns the scene and the number of globex's good jobs that were lost.
func playBystander(t *testing.T, seed uint64, rule bool) (*outlierScene, int) {
	random := rand.New(rand.NewPCG(seed, 4))
	slots := 1 + random.IntN(3)
	long := []cell.TenantID{"acme", "globex", "hooli"}[random.IntN(3)]
	s := newBadJobsScene(t, long, slots, slots+random.IntN(3))
	s.unchecked, s.rng = true, rand.New(clockSource{&s.now})
	if !rule {
		s.neverSlow()
	}

	seconds := 4 << random.IntN(3) // a stray failure ends the claim of a later deadline
	spec := engine.Spec{Deadline: s.now.Add(time.Duration(seconds+4) * time.Second)}
	good := s.add(max(1, slots-1)*seconds/2, "globex", 2*time.Second, spec)
	good[1].failures = random.IntN(2)
	s.runFor(time.Duration(random.IntN(3000)) * time.Millisecond)

	bad := []engine.Spec{{}, oneAttempt(), spec}[random.IntN(3)]
	s.add(15+random.IntN(40), "acme", time.Millisecond, bad)
	s.pass(seconds + 8)
	return s, s.unsuccessful(good)
}

func TestBadJobsExpireNoJobOfAnotherTenant(t *testing.T) {
	for i := range 4 * *outlierScenes {
		seed := *outlierSeed + i
		s, lost := playBystander(t, seed, true)
		if _, plain := playBystander(t, seed, false); lost > plain || s.reported {
			t.Errorf("seed %d loses %d jobs, and %d without the rule; a worker was reported: %v",
				seed, lost, plain, s.reported)
		}
	}
}

// The bad jobs cost so little that they stay ahead of the other tenant's backlog.
func TestBadJobsDoNotStopABacklog(t *testing.T) {
	s := newBadJobsScene(t, "hooli", 1, 1)
	good := s.add(5, "globex", 2*time.Second, engine.Spec{})
	s.pass(1)
	s.add(50, "acme", time.Millisecond, oneAttempt())
	s.pass(16)
	if n := s.unsuccessful(good); n > 0 {
		t.Errorf("%d good jobs have not run", n)
	}
}

// A job with a deadline may arrive behind a backlog without one.
func TestBadJobsExpireNoJobBehindABacklog(t *testing.T) {
	s := newBadJobsScene(t, "hooli", 1, 1)
	s.add(5, "globex", 2*time.Second, engine.Spec{})
	s.pass(1)
	s.add(40, "acme", time.Millisecond, oneAttempt())
	s.pass(8)

	urgent := s.add(1, "globex", time.Second, engine.Spec{Deadline: s.now.Add(5 * time.Second)})
	s.pass(20)
	if s.unsuccessful(urgent) > 0 {
		t.Error("the job has expired")
	}
}

func TestSlowedWorkerRunsAQuietTenantsJob(t *testing.T) {
	s := newBadJobsScene(t, "hooli", 1, 1)
	s.pass(1)
	s.add(90, "acme", time.Millisecond, oneAttempt())
	s.pass(2)

	quiet := s.add(1, "globex", 100*time.Millisecond, engine.Spec{})
	s.pass(1)
	if s.unsuccessful(quiet) > 0 {
		t.Error("the quiet tenant's job has not run")
	}
}

// A job without a deadline may have a follow-up with one, so its wait matters too.
func TestBadJobsIdleNoSoundWorkerBesideABacklog(t *testing.T) {
	for _, c := range []struct {
		spec   engine.Spec
		others int // bad jobs of another tenant
	}{
		{engine.Spec{}, 0},
		{oneAttempt(), 0},
		{engine.Spec{}, 1},
		{engine.Spec{}, 40},
		{oneAttempt(), 40},
	} {
		s := newOutlierScene(t, 1, 1)
		s.unchecked = true
		s.add(1, "hooli", 5*time.Second, engine.Spec{})
		s.pass(1)
		s.worker("free", 1, 0).start()
		for _, k := range s.workers {
			k.rejects = func(a *attempt) bool { return a.plan.run == time.Millisecond }
		}

		good := s.add(30, "globex", 2*time.Second, engine.Spec{})
		s.pass(3)
		s.add(1, "acme", time.Hour, engine.Spec{})
		s.add(40, "acme", time.Millisecond, c.spec)
		s.add(c.others, "hooli", time.Millisecond, oneAttempt())
		s.pass(67)

		if left := s.unsuccessful(good); left > 0 || s.reported {
			t.Errorf("%d jobs are left of a minute's work; a worker was reported: %v", left, s.reported)
		}
	}
}

// Jobs with short deadlines never grow old, but they need the worker all the same.
func TestRepairedWorkerReturnsForJobsWithShortDeadlines(t *testing.T) {
	s := newOutlierScene(t, 1, 1, 1)
	s.unchecked = true
	s.workers[0].rejects = everyJob
	s.add(90, "acme", 250*time.Millisecond, engine.Spec{})
	s.pass(40)
	s.add(1, "acme", time.Hour, engine.Spec{})
	s.pass(5)
	s.workers[0].rejects = func(*attempt) bool { return false }

	before := len(s.order)
	for range 65 {
		s.add(1, "acme", 100*time.Millisecond, engine.Spec{Deadline: s.now.Add(4 * time.Second)})
		s.pass(2)
	}

	if lost := s.unsuccessful(s.order[before:]); lost > 25 {
		t.Errorf("%d jobs expire, want at most those of the first 50 s", lost)
	}
}
