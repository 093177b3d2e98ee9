package consensus

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// The free space of a disk, for replicas with a cell's default limits.
const (
	testFreeMin = 128 << 20
	fullDisk    = 64 << 20
	roomyDisk   = 10 << 30
)

// simDisks sets the free space that the replicas see. Disks are roomy at first.
type simDisks struct{ free sync.Map }

func (d *simDisks) configure(cfg *Config) {
	id := cfg.ID
	cfg.FreeMin, cfg.FreeMargin = testFreeMin, testFreeMin
	cfg.FreeBytes = func(string) (int64, error) {
		free, _ := d.free.LoadOrStore(id, int64(roomyDisk))
		bytes, _ := free.(int64)
		if bytes < 0 {
			return 0, errors.ErrUnsupported
		}
		return bytes, nil
	}
}

// set changes the replicas' free space. A negative number means that it is unknown.
func (d *simDisks) set(free int64, replicas ...*simReplica) {
	for _, r := range replicas {
		d.free.Store(r.id, free)
	}
}

// simulateDisks runs test with the leader a and the followers b and c.
func simulateDisks(t *testing.T, test func(s *sim, d *simDisks, a, b, c *simReplica)) {
	t.Helper()
	d := &simDisks{}
	simulate(t, d.configure, func(s *sim) {
		all := s.running()
		s.elect(all[0])
		s.settle()
		test(s, d, all[0], all[1], all[2])
	})
}

// staysLeader checks that there is no election for longer than a handover would take.
func (s *sim) staysLeader(r *simReplica) {
	s.t.Helper()
	term := r.group.Stats().Term
	s.sleep(3 * stallAfter)
	if now := r.group.Stats(); !now.Serves || now.Term != term {
		s.t.Errorf("%s served in term %d; now it is term %d, and serves = %v",
			r.id, term, now.Term, now.Serves)
	}
}

func (s *sim) takesOver(r *simReplica) {
	s.t.Helper()
	if !s.holdsWithin(2*stallAfter, r.group.Serves) {
		s.t.Fatalf("%s does not take over", r.id)
	}
}

// For all combinations of disks, a handover leads to a voter that stays, and to a majority that has
// more space than before and is not full. A full leader never stays beside a roomy majority.
func TestDiskHandoversEndAndGain(t *testing.T) {
	spares := []int64{-128 << 20, -1, 0, diskGainMin, testFreeMin - 1, testFreeMin, roomyDisk}
	ids := []raft.ServerID{"a", "b", "c", "d", "e"}

	var check func(s diskSurvey, left []raft.ServerID)
	check = func(s diskSurvey, left []raft.ServerID) {
		if len(left) > 0 {
			check(s, left[1:]) // it is silent
			for _, spare := range spares {
				s.spare[left[0]] = spare
				check(s, left[1:])
			}
			delete(s.spare, left[0])
			return
		}

		own, better, roomy := s.spare["a"], s.betterThan("a"), 0
		for _, spare := range s.spare {
			if spare >= testFreeMin {
				roomy++
			}
		}
		switch {
		case len(better) == 0:
			if own < 0 && roomy > s.voters/2 {
				t.Fatalf("%+v: the full leader stays", s)
			}
		case own >= testFreeMin || len(better) <= s.voters/2 ||
			s.spare[better[s.voters/2]] < max(0, own+1):
			t.Fatalf("%+v: the handover to %v gains nothing", s, better)
		case len(s.betterThan(better[0])) > 0:
			t.Fatalf("%+v: the successor %s hands over again", s, better[0])
		}
	}

	for voters := 1; voters <= len(ids); voters++ {
		spare := map[raft.ServerID]int64{}
		check(diskSurvey{voters: voters, margin: testFreeMin, spare: spare}, ids[:voters])
	}
}

func TestFullLeaderHandsOverToTheVoterWithMostSpace(t *testing.T) {
	simulateDisks(t, func(s *sim, d *simDisks, a, b, c *simReplica) {
		d.set(roomyDisk/2, b)
		d.set(fullDisk, a)
		s.takesOver(c)
		s.staysLeader(c)
		if full := c.group.FullVoters(); !slices.Equal(full, []string{"a"}) {
			s.t.Errorf("the full voters are %v, want a", full)
		}

		// It may win a later election.
		members := c.group.raft.GetConfiguration().Configuration()
		s.must(c.group.transferToNamed(s.t.Context(), members, a.id))
		s.takesOver(a)
		s.await("it hands over again", c.group.Serves)
		s.checkOutcomes()
	})
}

func TestFullLeaderStaysUnlessAMajorityHasSpace(t *testing.T) {
	for name, harm := range map[string]func(s *sim, d *simDisks, b, c *simReplica){
		"three full disks": func(_ *sim, d *simDisks, b, c *simReplica) { d.set(testFreeMin-1, b, c) },
		"two full disks":   func(_ *sim, d *simDisks, b, _ *simReplica) { d.set(fullDisk, b) },
		"unknown space":    func(_ *sim, d *simDisks, b, _ *simReplica) { d.set(-1, b) },
		"a follower is down": func(s *sim, _ *simDisks, b, _ *simReplica) {
			s.stop(b)
		},
		"a follower lags": func(s *sim, d *simDisks, b, _ *simReplica) {
			d.set(roomyDisk/2, b) // the other one would be the successor
			s.stop(b)
			for range 8 * sentEntriesMax {
				s.commit()
			}
			s.start(b.id).latency.Store(int64(2500 * time.Millisecond))
		},
		"a nonvoter has space": func(s *sim, d *simDisks, b, _ *simReplica) {
			d.set(fullDisk, b)
			s.start("d")
			s.must(s.currentLeader().group.AddPeer(s.t.Context(), Peer{ID: "d", Address: "d"}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateDisks(t, func(s *sim, d *simDisks, a, b, c *simReplica) {
				harm(s, d, b, c)
				d.set(fullDisk/2, a)
				s.staysLeader(a)
			})
		})
	}
}

func TestHoveringDisksCauseNoElection(t *testing.T) {
	simulateDisks(t, func(s *sim, d *simDisks, a, b, c *simReplica) {
		s.keepsLeader(func(*simReplica) {
			// The leader's disk is full only for moments.
			for range 4 {
				d.set(fullDisk, a)
				s.sleep(stallAfter / 2)
				d.set(roomyDisk, a)
				s.sleep(stallAfter / 2)
			}

			// All disks are near the limit, and the leader's is just below it.
			d.set(testFreeMin-diskGainMin/4, a)
			d.set(testFreeMin+diskGainMin/4, b, c)
			s.sleep(3 * stallAfter)
		})
	})
}

func TestFullDiskThatFollowsTheLeaderCausesFewElections(t *testing.T) {
	testenv.NeedFull(t, "it simulates three minutes")
	simulateDisks(t, func(s *sim, d *simDisks, a, _, _ *simReplica) {
		term := a.group.Stats().Term
		for range 180 {
			if leader := s.currentLeader(); leader != nil {
				d.set(roomyDisk, s.running(leader)...)
				d.set(fullDisk, leader)
			}
			s.sleep(time.Second)
		}
		if elections := a.group.Stats().Term - term; elections < 3 || elections > 15 {
			s.t.Errorf("%d elections, want 3 to 15", elections)
		}
	})
}

func TestTransfersAvoidAFullVoter(t *testing.T) {
	simulateDisks(t, func(s *sim, d *simDisks, a, b, c *simReplica) {
		d.set(fullDisk, b)
		s.sleep(2 * reportEvery)
		if err := a.group.Transfer(s.t.Context(), b.id); !errors.Is(err, ErrSuccessor) {
			s.t.Fatalf("a transfer to the full voter: got %v, want ErrSuccessor", err)
		}

		// As in a rolling upgrade, the leaders stop in turn.
		s.stop(a)
		s.await("another replica leads", func() bool { return s.currentLeader() != nil })
		if !c.leads() {
			s.t.Fatal("the leader handed over to the full voter")
		}

		// A full successor is better than none.
		s.sleep(2 * reportTimeout)
		s.must(c.group.Transfer(s.t.Context(), ""))
		s.takesOver(b)
	})
}

// Clients reach only the replica with the full disk, which can at least record outcomes.
func TestFullLeaderDoesNotHandBackToUnreachedVoters(t *testing.T) {
	testenv.NeedFull(t, "it simulates two minutes")
	d := &simDisks{}
	var reached atomic.Value
	configure := func(cfg *Config) {
		d.configure(cfg)
		reachedIf(func(id string) bool { return reached.Load() == id })(cfg)
	}

	simulate(t, configure, func(s *sim) {
		full := s.running(s.settle())[0]
		d.set(fullDisk, full)
		reached.Store(full.id)
		s.sleep(time.Minute) // it tries each of the others once
		s.keepsLeader(func(*simReplica) { s.sleep(time.Minute) })
		s.staysLeader(full)
	})
}
