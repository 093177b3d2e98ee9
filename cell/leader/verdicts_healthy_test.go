package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// These tests cover a few long or hung jobs on healthy workers, which are no outage.

// newLightScene returns a cell whose eight tenants have run jobs of a second for two minutes.
func newLightScene(t *testing.T, seed uint64, workers, slots int, runningMax int64) *blameScene {
	t.Helper()
	const tenants, load = 8, 0.25

	s := &blameScene{incident: newCell(t, seed)}
	for _, k := range s.workers {
		k.drain()
	}
	for range workers {
		s.addWorker(slots, "op", "sms")
	}
	s.runFor(time.Minute)

	s.slots, s.usual, s.smsPart = float64(workers*slots), time.Second, 0.1
	for n := range tenants {
		each := &stream{slots: load * s.slots / tenants, policy: tenancy.TenantPolicy{
			Tenant: cell.TenantID(fmt.Sprint("t", n)), Weight: cell.WeightDefault,
			RunningMax: runningMax,
		}}
		s.streams = append(s.streams, each)
		s.tenant(each.policy)
		s.arrive(each)
	}

	s.pass(2 * time.Minute)
	return s
}

func TestOneHungJobDoesNotStopAPoolFromGrowing(t *testing.T) {
	for name, smsPart := range map[string]float64{"its last job": 0, "the others succeed": 0.1} {
		t.Run(name, func(t *testing.T) {
			s := newLightScene(t, 1, 1, 4, 0)
			s.smsPart = smsPart
			sms := &stream{policy: s.streams[0].policy, spec: engine.Spec{Operation: "sms"}}
			s.sendJobs(sms, 1, time.Hour)
			s.pass(time.Minute)

			for _, each := range s.streams {
				each.slots *= 6
			}
			s.pass(time.Minute)
			s.wantGrowth(120)
		})
	}
}

func TestTwoTenantsLongJobsAtTheirCapsAreTheirOwn(t *testing.T) {
	s := newLightScene(t, 1, 4, 4, 2)
	for _, each := range s.streams[:2] {
		s.sendJobs(each, 6, 2*time.Minute)
	}

	s.pass(2 * time.Minute)
	s.wantCause(cause.RunningCap)
}

func TestAColdStartDoesNotExcuseABurstAtACap(t *testing.T) {
	s := newLightScene(t, 1, 4, 4, 0)
	burst := &stream{policy: tenancy.TenantPolicy{
		Tenant: "burst", Weight: cell.WeightDefault, RunningMax: 2,
	}}
	s.streams, s.smsPart = []*stream{burst}, 0
	s.tenant(burst.policy)

	s.interrupt((*worker).drain, 45*time.Second)
	s.pass(5 * time.Second)
	s.sendJobs(burst, 15, 2*time.Minute)
	s.pass(4 * time.Minute)
	s.wantCause(cause.RunningCap)
}

func TestASecondHungTenantDoesNotHideTheFirst(t *testing.T) {
	s := newLightScene(t, 1, 4, 4, 0)
	s.smsPart = 0
	for _, each := range s.streams[:2] {
		each.run = time.Hour
		s.pass(100 * time.Second)
	}

	s.streams = s.streams[:1]
	s.wantCause(cause.OwnVolume)
}

func TestAWorkerWithTwoLongJobsIsNotStuck(t *testing.T) {
	s := newLightScene(t, 1, 8, 2, 0)
	s.sendJobs(s.streams[0], 2, 3*time.Minute)
	s.pass(5 * time.Minute)

	for _, each := range s.streams {
		each.slots /= 10
	}
	s.addLongJobs("op", 3*time.Minute, 0.4*s.slots)
	for range 900 {
		s.pass(time.Second)
		if faults := s.faults(); faults != nil {
			t.Fatalf("got the faults %q", faults)
		}
	}
}

// The failures are unrelated to the hung jobs, so new slots would drain the backlog.
func TestRetriesBesideHungJobsDoNotStopAPoolFromGrowing(t *testing.T) {
	s := newLightScene(t, 1, 2, 4, 0)
	s.smsPart = 0
	for _, each := range s.streams[:4] {
		s.sendJobs(each, 1, time.Hour)
	}
	s.pass(100 * time.Second)

	for _, each := range s.streams {
		s.arrive(&stream{policy: each.policy, slots: 2 * each.slots, failures: 1})
		each.slots *= 6
	}
	s.pass(time.Minute)
	s.wantGrowth(120)
}
