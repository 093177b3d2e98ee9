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

// These tests cover healthy cells that resemble an incident.

// addLongJobs makes the tenants submit jobs of an operation that need some slots in all.
func (s *blameScene) addLongJobs(op cell.Operation, run time.Duration, slots float64) {
	for _, each := range s.streams {
		s.arrive(&stream{
			policy: each.policy, spec: engine.Spec{Operation: op}, run: run,
			slots: slots / float64(len(s.streams)) * s.usual.Seconds() / run.Seconds(),
		})
	}
}

// wantGrowth checks that the cell keeps asking for more slots than it has.
func (s *blameScene) wantGrowth(seconds int) {
	s.t.Helper()
	for second := range seconds {
		s.pass(time.Second)
		if wanted := s.slotsWanted(); wanted <= s.slots {
			s.t.Fatalf("after %d s, the cell has %v slots and asks for %v", second, s.slots, wanted)
		}
	}
}

func TestANewLongOperationAsksForWorkers(t *testing.T) {
	eachIsolation(t, 0.3, func(t *testing.T, s *blameScene) {
		s.pass(time.Minute)
		s.addLongJobs("sms", 10*time.Minute, 30*s.slots)
		s.pass(90 * time.Second)
		s.wantGrowth(120)
	})
}

func TestAnOperationWithAFewLongJobsAsksForWorkers(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := &blameScene{incident: newCell(t, seed)}
		s.usual, s.load = 200*time.Millisecond, 0.1
		s.addTenants(func() (cell.Weight, float64) { return cell.WeightDefault, 1 })
		s.addLongJobs("op", 2*time.Minute, 0.5*s.slots)
		s.pass(6 * time.Minute)

		s.addLongJobs("op", 2*time.Minute, 2*s.slots)
		s.pass(2 * time.Minute)
		s.wantGrowth(120)
	})
}

func TestASmallMachineIsNoFaultOnceTheCellKeepsUp(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.5, defaultIsolation())
		s.addWorker(4, "op")
		small := s.workers[len(s.workers)-1]
		small.slowness = 10
		s.pass(4 * time.Minute)

		for range 120 {
			s.pass(time.Second)
			if faults := s.faults(); faults != nil {
				t.Fatalf("got the faults %q", faults)
			}
		}

		small.slowness = 1e4
		s.pass(5 * time.Minute)
		if faults := s.faults(); len(faults) != 1 {
			t.Errorf("after it got stuck, got the faults %q", faults)
		}
	})
}

func TestASmallMachineIsNotBlamedForGrowth(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.5, defaultIsolation())
		s.addWorker(4, "op")
		s.workers[len(s.workers)-1].slowness = 10
		s.pass(4 * time.Minute)

		s.addLongJobs("op", s.usual, s.slots)
		s.pass(90 * time.Second)
		s.wantCause(cause.TooFewWorkers)
	})
}

func TestAShortageKeepsItsCauseAfterAnElection(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := &blameScene{incident: newCell(t, seed)}
		s.usual, s.load = 500*time.Millisecond, 0.5
		s.addTenants(func() (cell.Weight, float64) { return cell.WeightDefault, 1 })
		s.pass(time.Minute)
		s.addLongJobs("op", s.usual, 0.8*s.slots)
		s.pass(time.Minute)
		s.wantCause(cause.TooFewWorkers)

		s.restart()
		s.pass(90 * time.Second)
		s.wantCause(cause.TooFewWorkers)
	})
}

// backfill submits a few jobs for each of many new tenants.
func (s *blameScene) backfill(op cell.Operation) {
	for i := range 200 {
		each := &stream{spec: engine.Spec{Operation: op}, policy: tenancy.TenantPolicy{
			Tenant: cell.TenantID(fmt.Sprint("backfill", i)), Weight: cell.WeightDefault,
		}}
		s.streams = append(s.streams, each)
		s.tenant(each.policy)
		s.runFor(time.Millisecond)
		s.sendJobs(each, 8, s.usual)
	}
}
