package consensus

import (
	"sync/atomic"
	"testing"
	"time"
)

// reachedIf configures which replicas the clients reach.
func reachedIf(reached func(id string) bool) func(*Config) {
	return func(cfg *Config) {
		cfg.Reach = func() int {
			if reached(cfg.ID) {
				return 1
			}
			return 0
		}
	}
}

func TestUnreachedLeaderHandsOverToReachedVoter(t *testing.T) {
	var reached atomic.Value
	simulate(t, reachedIf(func(id string) bool { return reached.Load() == id }), func(s *sim) {
		s.keepsLeader(func(*simReplica) { s.sleep(3 * stallAfter) }) // an idle group
		next := s.running(s.settle())[1]
		reached.Store(next.id)
		if !s.holdsWithin(2*stallAfter, next.group.Serves) {
			s.t.Fatal("the only replica that clients reach does not serve")
		}
		s.keepsLeader(func(*simReplica) { s.sleep(3 * stallAfter) })
		for _, r := range s.running() {
			if !r.group.Healthy() {
				s.t.Errorf("%s is not healthy", r.id)
			}
		}
	})
}

func TestHandoversBackOffAndStalledGroupIsUnhealthy(t *testing.T) {
	var faulty atomic.Pointer[sim]
	followersOnly := reachedIf(func(id string) bool {
		s := faulty.Load()
		if s == nil {
			return true
		}
		leader := s.currentLeader()
		return leader == nil || leader.id != id
	})
	simulate(t, followersOnly, func(s *sim) {
		first := s.settle()
		term := first.group.Stats().Term
		faulty.Store(s)
		s.sleep(3 * time.Minute)
		if elections := first.group.Stats().Term - term; elections < 3 || elections > 15 {
			s.t.Errorf("%d elections, want 3 to 15", elections)
		}
		s.await("all replicas are unhealthy under a leader", func() bool {
			for _, r := range s.running() {
				if r.group.Healthy() || r.group.Stats().Serves {
					return false
				}
			}
			return s.currentLeader() != nil
		})
	})
}

func TestRestartedReplicaIsUnhealthyUntilItCatchesUp(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		r := s.running(s.settle())[0]
		s.stop(r)
		for range 4 * sentEntriesMax {
			s.commit()
		}
		r = s.start(r.id)
		r.latency.Store(int64(500 * time.Millisecond))
		s.await("it is healthy", r.group.Healthy)
		lag := int64(s.currentLeader().lastIndex() - r.group.Stats().LastIndex)
		if lag > caughtUpEntries {
			s.t.Errorf("the replica is healthy while %d entries behind", lag)
		}
	})
}

func TestGroupElectsLeaderAfterAllAddressesChange(t *testing.T) {
	for name, moved := range map[string]map[string]string{
		"new":     {"a": "x", "b": "y", "c": "z"},
		"swapped": {"a": "b", "b": "c", "c": "a"},
	} {
		t.Run(name, func(t *testing.T) {
			// Until the move, these addresses are wrong and the recorded ones must be used.
			locate := func(cfg *Config) { cfg.Locate = func(id string) string { return moved[id] } }
			simulate(t, locate, func(s *sim) {
				s.cutPower(s.running()...)
				s.configure = func(cfg *Config) {
					locate(cfg)
					cfg.Advertise = moved[cfg.ID]
				}
				for id := range moved {
					s.start(id)
				}
				s.checkOutcomes()
			})
		})
	}
}

func TestTransferSucceedsAfterFailedTransfers(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		for range 6 {
			leader := s.settle()
			next := s.running(leader)[0]
			next.latency.Store(int64(2500 * time.Millisecond))
			for range 2 {
				s.commit()
				if leader.group.Transfer(s.t.Context(), next.id) == nil {
					s.t.Fatal("a replica that lacks entries took over")
				}
			}
			next.latency.Store(0)
			s.commit()
			s.must(leader.group.Transfer(s.t.Context(), next.id))
			if got := s.commit(); got != next {
				s.t.Fatalf("%s leads, want %s", got.id, next.id)
			}
		}
	})
}
