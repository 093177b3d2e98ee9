package consensus

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// keepsLeader fails the test if leadership is interrupted during the call.
func (s *sim) keepsLeader(during func(leader *simReplica)) {
	s.t.Helper()
	leader := s.settle()
	term := leader.group.Stats().Term
	during(leader)
	if now := s.settle().group.Stats().Term; now != term {
		s.t.Errorf("the term went from %d to %d", term, now)
	}
}

func TestSlowFollowerDisksCauseNoElection(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		s.keepsLeader(func(leader *simReplica) {
			for _, r := range s.running(leader) {
				r.latency.Store(int64(2500 * time.Millisecond))
				defer r.latency.Store(0)
			}
			for range 10 {
				s.must(leader.propose())
			}
		})
	})
}

// A restore makes all followers install a snapshot at once.
func TestSlowSnapshotInstallsCauseNoElection(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		s.keepsLeader(func(leader *simReplica) {
			for _, r := range s.running(leader) {
				r.restoreLatency.Store(int64(8 * time.Second))
			}
			s.saveAndRestore(leader)
		})
	})
}

func (s *sim) saveAndRestore(leader *simReplica) {
	var saved bytes.Buffer
	s.must(leader.group.Save(s.t.Context(), &saved))
	_, err := leader.group.Restore(s.t.Context(), &saved)
	s.must(err)
}

// header returns the header of r's requests.
func (r *simReplica) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.id), Addr: []byte(r.id),
	}
}

// peer returns the ID and address under which Raft's transport reaches r.
func (r *simReplica) peer() (raft.ServerID, raft.ServerAddress) {
	return raft.ServerID(r.id), peerAddress(raft.ServerID(r.id), raft.ServerAddress(r.id))
}

// snapshotRequest takes a snapshot and returns the request that would send it.
func (r *simReplica) snapshotRequest() (*raft.InstallSnapshotRequest, io.ReadCloser) {
	r.sim.must(r.group.SnapshotNow(r.sim.t.Context()))
	listed, err := r.group.files.snapshots.List()
	r.sim.must(err)
	meta, state, err := r.group.files.snapshots.Open(listed[0].ID)
	r.sim.must(err)
	return &raft.InstallSnapshotRequest{
		RPCHeader: r.header(), SnapshotVersion: meta.Version, Term: meta.Term, Size: meta.Size,
		LastLogIndex: meta.Index, LastLogTerm: meta.Term,
		ConfigurationIndex: meta.ConfigurationIndex,
		Configuration:      raft.EncodeConfiguration(meta.Configuration),
	}, state
}

func TestDelayedSnapshotKeepsAcknowledgedEntries(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		leader := s.settle()
		follower, behind := s.running(leader)[0], s.running(leader)[1]
		request, state := leader.snapshotRequest()
		defer state.Close()
		s.stop(behind)
		s.settle()
		id, address := follower.peer()
		s.must(leader.group.network.NetworkTransport.InstallSnapshot(
			id, address, request, &raft.InstallSnapshotResponse{}, state))
		s.cutPower(leader, follower)
		s.start(follower.id)
		s.start(behind.id)
		s.checkOutcomes()
	})
}

// The leader's machine dies during a snapshot, so the connection is never closed.
func TestStalledSnapshotDoesNotBlockElections(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		leader := s.settle()
		follower := s.running(leader)[0]
		request, state := leader.snapshotRequest()
		defer state.Close()
		request.LastLogIndex += 100
		request.Size = 100 << 20
		id, address := follower.peer()
		s.calls.Go(func() {
			_ = leader.group.network.NetworkTransport.InstallSnapshot( // it cannot succeed
				id, address, request, &raft.InstallSnapshotResponse{}, state)
		})
		s.sleep(time.Second)
		s.net.set(link{stalled: true}, route{leader.id, follower.id})
		s.cutPower(leader)
		s.settle()
	})
}

// A replica stops after it has stored a vote's term, but not its candidate (hashicorp/raft#661).
func TestTornVoteElectsNoOutdatedCandidate(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		candidate := s.settle()
		voter := s.running(candidate)[0]
		term := candidate.group.Stats().Term + 1
		s.stop(voter)
		s.must(withFiles(s.config(voter.id), func(f *files) error {
			s.must(f.guard.Set([]byte(keyLastVoteCand), []byte(candidate.id)))
			s.must(f.guard.SetUint64([]byte(keyCurrentTerm), term))
			return f.guard.SetUint64([]byte(keyLastVoteTerm), term)
		}))
		id, address := s.start(voter.id).peer()
		request := &raft.RequestVoteRequest{RPCHeader: candidate.header(), Term: term}
		var response raft.RequestVoteResponse
		s.await("the voter responds", func() bool {
			transport := candidate.group.network.NetworkTransport
			return transport.RequestVote(id, address, request, &response) == nil
		})
		if response.Granted {
			s.t.Error("a candidate with an empty log got the vote")
		}
	})
}

// A deposed leader's uncommitted entries end before, at or after the snapshot that replaces them
// (hashicorp/raft#697).
func TestConflictingLogCatchesUpFromSnapshot(t *testing.T) {
	for tail := 9; tail < 16; tail++ {
		simulate(t, func(cfg *Config) { cfg.TrailingLogs = 1 }, func(s *sim) {
			old := s.settle()
			s.isolate(old)
			for range tail {
				s.calls.Go(func() { _ = old.propose() }) // checkOutcomes judges it
			}
			s.calls.Wait()
			for range 10 {
				s.commit()
			}
			leader := s.currentLeader()
			s.must(leader.group.SnapshotNow(s.t.Context()))
			leader.group.files.guard.floor.Store(leader.group.Stats().SnapshotIndex)
			s.net.healLinks()
			s.checkOutcomes()
		})
	}
}

// A message may carry a commit index beyond its entries. The follower's later entries are then
// not known to be the leader's.
func TestCommitIndexCoversOnlyMatchedEntries(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		old := s.settle()
		shared := old.group.Stats()
		s.isolate(old)
		_ = old.propose() // checkOutcomes judges it
		leader := s.commit()
		s.net.set(link{}, route{leader.id, old.id})
		id, address := old.peer()
		transport := leader.group.network.NetworkTransport
		s.must(transport.AppendEntries(id, address, &raft.AppendEntriesRequest{
			RPCHeader: leader.header(), Term: leader.group.Stats().Term,
			PrevLogEntry: shared.LastIndex, PrevLogTerm: shared.LastTerm,
			LeaderCommitIndex: leader.lastIndex(),
		}, &raft.AppendEntriesResponse{}))
		s.checkOutcomes()
	})
}

func TestDeposedLeaderSendsNothingInItsOldTerm(t *testing.T) {
	simulate(t, nil, func(s *sim) {
		old := s.settle()
		before := old.group.Stats()
		next, behind := s.running(old)[0], s.running(old)[1]
		s.isolate(behind)
		s.elect(next)
		s.net.set(link{}, route{old.id, behind.id})
		snapshot, state := next.snapshotRequest()
		defer state.Close()
		snapshot.Term = before.Term
		n, id, address := old.group.network, raft.ServerID(behind.id), raft.ServerAddress(behind.id)
		appendErr := n.AppendEntries(id, address, &raft.AppendEntriesRequest{
			RPCHeader: old.header(), Term: before.Term,
			PrevLogEntry: before.LastIndex, PrevLogTerm: before.LastTerm,
			Entries: []*raft.Log{
				{Index: before.LastIndex + 1, Term: before.Term + 1, Type: raft.LogNoop},
			},
		}, &raft.AppendEntriesResponse{})
		installErr := n.InstallSnapshot(
			id, address, snapshot, &raft.InstallSnapshotResponse{}, state)
		for _, err := range []error{appendErr, installErr} {
			if !errors.Is(err, raft.ErrLeadershipLost) {
				s.t.Errorf("a request of the old term returned %v", err)
			}
		}
		s.stop(behind)
		s.start(behind.id)
	})
}
