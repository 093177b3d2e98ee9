package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// The age of a job that others pass says nothing about how fast those others arrive.
func TestPassedJobsDoNotHideATenantsDemand(t *testing.T) {
	for name, overload := range map[string]func(*blameScene, *stream){
		"priority": func(s *blameScene, large *stream) {
			large.slots, large.spec.Priority = 0.7*s.slots, 3600
			s.arrive(large)
		},
		"retries": func(s *blameScene, large *stream) {
			large.slots = 0.3 * s.slots
			s.arrive(large)
			s.pass(time.Minute)
			large.failures, s.streams[0].failures = 100, 100
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, func(t *testing.T, seed uint64) {
				s := newEvenScene(t, 100+seed, 0.4, defaultIsolation())
				s.pass(90 * time.Second)
				overload(s, &stream{policy: s.streams[0].policy})
				s.pass(150 * time.Second)

				standing, _ := s.lead.Query().Measures(s.now).Standing(s.lane)
				if got := standing.Period.Cause; got != cause.OwnVolume {
					t.Errorf("the SLO report says %v, want own_volume", got)
				}
			})
		})
	}
}

func TestPassedJobsDoNotProlongALiftedCap(t *testing.T) {
	s := newEvenScene(t, 100, 0.3, defaultIsolation())
	tenant := s.streams[0]
	large := &stream{policy: tenant.policy, slots: 0.4 * s.slots}
	s.pass(90 * time.Second)
	s.arrive(large)
	s.pass(time.Minute)

	s.update(tenant, func(p *tenancy.TenantPolicy) { p.RunningMax = 1 })
	s.pass(3 * time.Minute)

	tenant.policy.Epoch, tenant.policy.RunningMax = 3, 0
	s.tenant(tenant.policy)
	large.slots, large.spec.Priority = 2*large.slots, 3600
	s.pass(13 * time.Second)

	standing, _ := s.lead.Query().Measures(s.now).Standing(s.lane)
	if got := standing.Now.Cause; got != cause.OwnVolume {
		t.Errorf("the cause is %v, want own_volume: %s", got, standing.Account().Parts.Text())
	}
}
