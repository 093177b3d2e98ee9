package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// These tests check that an account claims no more than the cell has observed.

func TestNoTenantIsBlamedIfAllOperationsHaveSlowed(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.4, defaultIsolation())
		s.usual, s.smsPart = time.Second, 0.4
		s.pass(time.Minute)
		s.slower["op"], s.slower["sms"] = 6, 6
		s.pass(time.Minute)
		if s.wantReasons(1, "too_few_workers", "operation_hangs", "operation_floods") == nil {
			t.Error("no job was late")
		}
	})
}

func TestTenantsThatSlowDownTogetherAreNotBlamed(t *testing.T) {
	eachIsolation(t, 0.2, func(t *testing.T, s *blameScene) {
		s.usual = 500 * time.Millisecond
		slowed := []*stream{
			{policy: s.streams[0].policy, slots: 0.2 * s.slots},
			{policy: s.streams[1].policy, slots: 0.1 * s.slots},
		}
		for _, each := range slowed {
			s.arrive(each)
		}
		s.pass(time.Minute)

		for _, each := range slowed {
			each.run = 12 * s.usual
		}

		// The second tenant may get few slots at first, and its longer runs then show late.
		s.pass(30 * time.Second)
		seen := s.wantReasons(60, "too_few_workers", "operation_hangs")
		if seen == nil {
			t.Error("no job was late")
		}
		s.wantNobodyBlamed()
	})
}

func TestTenantsThatSlowDownInAllOperationsAreAnIncident(t *testing.T) {
	s := newEvenScene(t, 3, 0.2, defaultIsolation())
	s.usual, s.smsPart = 500*time.Millisecond, 0.5
	slowed := []*stream{
		{policy: s.streams[0].policy, slots: 0.15 * s.slots},
		{policy: s.streams[1].policy, slots: 0.15 * s.slots},
	}
	for _, each := range slowed {
		s.arrive(each)
	}
	s.pass(time.Minute)

	for _, each := range slowed {
		each.run = 12 * s.usual
	}
	s.pass(time.Minute)
	s.wantIncident(60)
	s.wantNobodyBlamed()
}

func TestAWaitAtALoweredLimitGoesToThatLimit(t *testing.T) {
	for name, lower := range map[string]func(*tenancy.TenantPolicy){
		"running_cap": func(p *tenancy.TenantPolicy) { p.RunningMax = 3 },
		"start_rate":  func(p *tenancy.TenantPolicy) { p.Starts.Jobs, p.Starts.Per = 6, time.Second },
		"limit":       func(p *tenancy.TenantPolicy) { p.Limit = 3 * cell.Unit },
	} {
		t.Run(name, func(t *testing.T) {
			s := newCappedScene(t, 1)
			s.streams = s.streams[:1]
			s.update(s.streams[0], lower)

			if seen := s.wantReasons(testenv.Size(120, 400), name); seen == nil {
				t.Error("no job was late")
			}
		})
	}
}
