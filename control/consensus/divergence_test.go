package consensus

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// compareHashes commits an entry and waits until the replicas have compared its hash.
func (s *sim) compareHashes() {
	s.commit()
	s.sleep(checkpointEvery + 3*reportEvery)
}

// diverge makes r apply an entry that no other replica has.
func (s *sim) diverge(r *simReplica) {
	synctest.Wait()
	r.unchecked.Store(true)
	r.group.machine.Apply(&raft.Log{Index: r.lastIndex(), Data: ledgerEntry(1<<40, 0)})
}

func (s *sim) awaitStopped(wrong *simReplica) {
	s.t.Helper()
	s.await("the diverged replica stops", func() bool { return wrong.group.failure.Load() != nil })
	if err := *wrong.group.failure.Load(); !errors.Is(err, ErrDiverged) {
		s.t.Errorf("the replica stopped with %v, want ErrDiverged", err)
	}
	s.stop(wrong)
	for _, r := range s.running() {
		if r.group.Stats().HashMismatches == 0 {
			s.t.Errorf("%s counted no mismatch", r.id)
		}
	}
	if err := Recover(s.config(wrong.id), 1); !errors.Is(err, ErrDiverged) {
		s.t.Errorf("opening its directory returned %v", err)
	}
	s.compareHashes()
	s.checkOutcomes()
}

func TestOnlyTheDivergedReplicaStops(t *testing.T) {
	for _, name := range []string{"leader", "follower", "restarted from a snapshot"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, nil, func(s *sim) {
				s.compareHashes()
				wrong := s.settle()
				if name != "leader" {
					wrong = s.running(wrong)[0]
				}
				s.diverge(wrong)
				if name == "restarted from a snapshot" {
					s.must(wrong.group.SnapshotNow(s.t.Context()))
					s.stop(wrong)
					wrong = s.start(wrong.id)
					wrong.unchecked.Store(true)
				}
				s.awaitStopped(wrong)
			})
		})
	}
}

// A diverged leader must not win the vote by copying its state to the third replica.
func TestDisputedLeaderSendsNoSnapshot(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		s.compareHashes()
		wrong := s.settle()
		correct, absent := s.running(wrong)[0], s.running(wrong)[1]
		s.stop(absent)
		s.diverge(wrong)
		s.compareHashes()
		s.must(wrong.group.SnapshotNow(s.t.Context()))
		wrong.group.files.guard.floor.Store(wrong.group.Stats().SnapshotIndex)
		s.start(absent.id)
		s.compareHashes()
		if wrong.group.failure.Load() != nil || correct.group.Stats().HashMismatches == 0 {
			s.t.Fatal("a tie must raise the alert and stop neither replica")
		}
		s.elect(correct)
		s.awaitStopped(wrong)
	})
}

// checkHashesEqual also fails if the hash has not started.
func (s *sim) checkHashesEqual() {
	s.t.Helper()
	s.settle()
	s.compareHashes()
	want := s.running()[0].group.machine.currentHash()
	for _, r := range s.running() {
		got := r.group.machine.currentHash()
		if got != want || !got.checkpointed() || r.group.Stats().HashMismatches > 0 {
			s.t.Errorf("%s has the hash %v, want %v and no mismatch", r.id, got, want)
		}
	}
}

func TestHashesAgreeAfterRestarts(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		for _, r := range s.running() { // each restarts from a snapshot at another index
			s.compareHashes()
			_, state := r.snapshotRequest()
			s.must(state.Close())
			s.stop(r)
			s.start(r.id)
		}
		s.checkHashesEqual()
		before := s.currentLeader().group.Stats().LastIndex
		s.sleep(3 * checkpointEvery)
		if after := s.currentLeader().group.Stats().LastIndex; after != before {
			s.t.Errorf("an idle log grew from %d to %d entries", before, after)
		}
	})
}

func TestHashesAgreeAfterRestore(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		s.compareHashes()
		leader := s.settle()
		absent := s.running(leader)[0]
		s.stop(absent)
		s.saveAndRestore(leader)
		s.compareHashes()
		s.start(absent.id)
		s.checkHashesEqual()
	})
}

func TestHashesAgreeAfterQuorumRecovery(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		s.compareHashes()
		survivor := s.settle()
		s.stop(survivor)
		s.compareHashes() // the former majority continues with other entries
		former := s.running()
		s.must(Recover(s.config(survivor.id), 1))
		survivor = s.start(survivor.id)
		s.sleep(2 * checkpointEvery)
		for _, r := range former {
			s.stop(r)
		}
		clear(s.history)
		for _, r := range former {
			_, err := Reset(s.config(r.id), false)
			s.must(err)
			incarnation := s.start(r.id).group.Incarnation()
			peer := Peer{ID: r.id, Address: r.id, Voter: true, Incarnation: incarnation}
			s.must(survivor.group.AddPeer(s.t.Context(), peer))
		}
		s.checkHashesEqual()
	})
}

func TestCompareHashes(t *testing.T) {
	at := func(id, sum uint64) logHash {
		return logHash{Checkpoints: [checkpointsKept]checkpoint{{id, sum}}}
	}
	own := at(1, 1)
	for name, tc := range map[string]struct {
		others []logHash
		voters int
		want   agreement
	}{
		"no hash yet":          {[]logHash{{}, {}}, 3, undisputed},
		"no common checkpoint": {[]logHash{at(2, 2), at(2, 2)}, 3, undisputed},
		"one is wrong":         {[]logHash{own, at(1, 2)}, 3, undisputed},
		"all differ":           {[]logHash{at(1, 2), at(1, 3)}, 3, disputed},
		"a sole voter":         {[]logHash{at(1, 2)}, 1, disputed},
		"two of five":          {[]logHash{at(1, 2), at(1, 2)}, 5, disputed},
		"two of three":         {[]logHash{at(1, 2), at(1, 2)}, 3, outvoted},
	} {
		if got := own.compare(tc.others, tc.voters); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}
