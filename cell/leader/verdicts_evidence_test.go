package leader

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// These tests check that an account claims no more than the cell has observed.

// advisesCancelling reports whether a late tenant's account has a command that cancels jobs.
func (s *blameScene) advisesCancelling() bool {
	for _, a := range s.lateAccounts {
		if strings.Contains(strings.Join(a.Commands("", "", ""), " "), "job cancel") {
			return true
		}
	}
	return false
}

func TestOnlyJobsThatHangAreToBeCancelled(t *testing.T) {
	for name, factor := range map[string]float64{"slow": 12, "hung": 3000} {
		t.Run(name, func(t *testing.T) {
			eachIsolation(t, 0.5, func(t *testing.T, s *blameScene) {
				s.usual, s.smsPart = 500*time.Millisecond, 0.3
				s.pass(time.Minute)
				s.slower["sms"] = factor
				s.pass(90 * time.Second)

				if got := s.advisesCancelling(); got != (name == "hung") {
					t.Errorf("cancelling is advised: %v", got)
				}
				for late, a := range s.lateAccounts {
					if a.Responsible() == cause.Provider {
						t.Fatal("a provider is blamed ", s.describe(late.policy.Tenant, a))
					}
				}
			})
		})
	}
}

func TestNoOperationIsNamedIfAllHaveSlowed(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := newEvenScene(t, seed, 0.4, defaultIsolation())
		s.usual, s.smsPart = time.Second, 0.4
		s.pass(time.Minute)
		s.slower["op"], s.slower["sms"] = 6, 6
		s.pass(time.Minute)
		s.wantCause(cause.SlowJobs)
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
		seen := s.wantReasons(60, "slow_jobs", "operation_hangs", "unexplained")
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

func TestABudgetThatFailingAttemptsSpendIsNotToBeRaised(t *testing.T) {
	for name, failures := range map[string]int{"failures": 100, "more jobs": 0} {
		t.Run(name, func(t *testing.T) {
			s := newFewTenants(t, 1, 1)
			s.share(1, fmt.Sprintf("%.0f/m", 70*s.load*s.slots/s.usual.Seconds()))
			s.streams[0].failures = failures
			s.arrive(&stream{policy: s.streams[0].policy, slots: 0.3 * s.slots, failures: failures})
			s.pass(2 * time.Minute)

			advice := s.wantCause(cause.Budget).Mitigation("")
			if strings.Contains(advice, "Raise") != (failures == 0) {
				t.Error(advice)
			}
		})
	}
}

func TestALoweredLimitIsNotTheTenantsFault(t *testing.T) {
	for name, lower := range map[string]func(*tenancy.TenantPolicy){
		"running cap":   func(p *tenancy.TenantPolicy) { p.RunningMax = 3 },
		"start rate":    func(p *tenancy.TenantPolicy) { p.Starts.Jobs, p.Starts.Per = 6, time.Second },
		"compute limit": func(p *tenancy.TenantPolicy) { p.Limit = 3 * cell.Unit },
	} {
		t.Run(name, func(t *testing.T) {
			s := newCappedScene(t, 1)
			s.streams = s.streams[:1]
			s.update(s.streams[0], lower)

			if seen := s.wantReasons(testenv.Size(120, 400), "limit_lowered"); seen == nil {
				t.Error("no job was late")
			}
			s.wantNobodyBlamed()
		})
	}
}

// These are the mirror images: the tenant's own figures change too, or had filled the limit before.
func TestALoweredLimitExcusesNoTenantThatAddsToIt(t *testing.T) {
	flood := func(s *blameScene) { s.sendJobs(s.streams[0], 2000, s.usual) }
	slow := func(s *blameScene) { s.streams[0].run = time.Minute }
	grow := func(s *blameScene) { s.arrive(&stream{policy: s.streams[0].policy, slots: 3}) }
	lower := func(s *blameScene) {
		s.update(s.streams[0], func(p *tenancy.TenantPolicy) { p.RunningMax = 4 })
	}

	for name, steps := range map[string][]func(*blameScene){
		"a flood before": {flood, lower}, "a flood after": {lower, flood},
		"longer runs": {lower, slow}, "above its cap": {grow, lower},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "a flood after" {
				testenv.NeedFull(t, "it is a further case of a long scene")
			}
			s := newCappedScene(t, 1)
			s.streams = slices.Clone(s.streams[:1])
			for _, step := range steps {
				step(s)
				s.pass(time.Minute)
			}
			s.wantCause(cause.RunningCap)
		})
	}
}
