package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// oneAttempt is how the Celery adapter submits every task.
func oneAttempt() engine.Spec { return engine.Spec{Retry: engine.Retry{AttemptsMax: 1}} }

func TestRepairIsNoticedAmongJobsWithOneAttempt(t *testing.T) {
	s := newOutlierScene(t, 1, 4, 4, 4, 4)
	k := s.workers[0]
	k.rejects = everyJob
	s.add(1000, "acme", 3*time.Second, oneAttempt())
	s.pass(20)
	s.wantSlowed("w0[op]")
	if trials := s.startsOn(k, 90); trials > 2 {
		t.Errorf("%d jobs failed as trial jobs in 90 s", trials)
	}

	k.rejects = nil
	s.pass(55)
	s.wantSlowed()
}

// newFalseAlarmScene returns two sound workers. One runs a long job of the given tenant, so the
// other has got all of acme's bad jobs.
func newFalseAlarmScene(t *testing.T, long cell.TenantID, spec engine.Spec) *outlierScene {
	s := newOutlierScene(t, 1, 1, 1)
	for _, k := range s.workers {
		k.rejects = func(a *attempt) bool { return a.plan.run == time.Millisecond }
	}
	s.add(1, long, time.Hour, spec)
	s.runFor(100 * time.Millisecond)
	s.add(streakLong, "acme", time.Millisecond, spec)
	s.pass(1)
	return s
}

func TestFalseAlarmEndsBesideALongJob(t *testing.T) {
	for _, spec := range []engine.Spec{oneAttempt(), runOnce()} {
		s := newFalseAlarmScene(t, "acme", spec)
		good := s.add(5, "acme", time.Second, spec)
		s.pass(40)
		if n := s.count(good, engine.Succeeded); n != len(good) || s.reported {
			t.Errorf("%d good jobs have run; a worker was reported: %v", n, s.reported)
		}
	}
}

// Each run of bad jobs would otherwise idle the only free worker for 30 seconds.
func TestRepeatedFalseAlarmSlowsNoWorker(t *testing.T) {
	s := newBadJobsScene(t, "hooli", 1, 1)
	s.unchecked = true

	var good []*plan
	for range 8 {
		s.add(12, "acme", time.Millisecond, oneAttempt())
		good = append(good, s.add(10, "acme", time.Second, oneAttempt())...)
		s.pass(15)
	}
	if left := s.unsuccessful(good); left > 0 {
		t.Errorf("%d good jobs have not run", left)
	}
}

func TestFalseAlarmLetsNoJobExpire(t *testing.T) {
	for _, deadline := range []time.Duration{2 * time.Second, 20 * time.Second} {
		s := newFalseAlarmScene(t, "hooli", oneAttempt())
		spec := engine.Spec{Deadline: s.now.Add(deadline)}
		good := s.add(int(deadline.Seconds()/2), "acme", time.Second, spec)
		s.pass(25)
		if n := s.count(good, engine.Succeeded); n != len(good) {
			t.Errorf("%d of %d jobs with a deadline of %v have run", n, len(good), deadline)
		}
	}
}

func TestSlowedWorkerTakesOverFromDeadPeers(t *testing.T) {
	for _, jobs := range []int{100, 600} { // the peers are idle, or busy
		s, k := newSlowedScene(t, jobs, 3*time.Second)
		k.rejects = nil
		for _, peer := range s.workers[1:] {
			peer.unplug()
		}

		good := s.add(1, "globex", time.Second, runOnce())
		s.pass(15)
		if s.count(good, engine.Succeeded) == 0 {
			t.Errorf("after %d jobs, the last worker stays idle", jobs)
		}
	}
}

// A tenant's bad jobs can look like a proof, which says nothing about the jobs of other tenants.
func TestProofLetsNoOtherTenantsJobExpire(t *testing.T) {
	s := newOutlierScene(t, 1, 4, 4)
	s.workers[0].rejects = func(a *attempt) bool { return a.plan.tenant == "acme" }
	s.add(30, "acme", time.Second, engine.Spec{})
	s.pass(20)
	s.wantSlowed("w0[op]")

	good := s.add(50, "globex", 2*time.Second, engine.Spec{Deadline: s.now.Add(20 * time.Second)})
	s.pass(25)
	if n := s.count(good, engine.Succeeded); n != len(good) {
		t.Errorf("%d of %d jobs have run", n, len(good))
	}
}
