package consensus

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// answers reports how many kinds of request a peer answers when from dials it as id. The requests
// are of term 0, so they change nothing.
func answers(from *replica, id, address string) (answered int) {
	n, peer, at := from.group.network, raft.ServerID(id), raft.ServerAddress(address)
	header := raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.id), Addr: []byte(from.id),
	}
	for _, err := range []error{
		n.RequestVote(peer, at, &raft.RequestVoteRequest{RPCHeader: header, LastLogIndex: 9},
			&raft.RequestVoteResponse{}),
		n.RequestPreVote(peer, at, &raft.RequestPreVoteRequest{RPCHeader: header, LastLogIndex: 9},
			&raft.RequestPreVoteResponse{}),
		n.NetworkTransport.AppendEntries(peer, peerAddress(peer, at),
			&raft.AppendEntriesRequest{RPCHeader: header}, &raft.AppendEntriesResponse{}),
	} {
		if err == nil {
			answered++
		}
	}
	return answered
}

func TestReplicaAtADeadVotersAddressIsNotThatVoter(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		c.converge(c.propose(3))
		leader, dead := c.leader(), c.followers()[0]
		c.stop(dead)
		c.change = func(cfg *Config) {
			transport := c.net.listen(dead.id)
			transport.name = cfg.ID
			cfg.Transport, cfg.Advertise = transport, dead.id
		}
		c.open("new", nil)
		c.await("the new replica answers under its own name", func() bool {
			return answers(leader, "new", dead.id) == 3
		})
		if n := answers(leader, dead.id, dead.id); n != 0 {
			t.Errorf("the new replica answered %d kinds of request for %s", n, dead.id)
		}
	})
}

func TestReplicaThatLostItsLogRejectsAllPeers(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, func(cfg *Config) { cfg.AwaitAdmission = true }, "a", "b", "c")
		acked := c.propose(3)
		c.converge(acked)
		leader, wiped := c.leader(), c.followers()[0]
		c.stop(wiped)
		if err := os.RemoveAll(filepath.Join(c.dir, wiped.id)); err != nil {
			t.Fatal(err)
		}
		wiped = c.restart(wiped.id)
		for range 2 * connectionsKept { // the first tries use up the broken connections
			if n := answers(leader, wiped.id, wiped.id); n != 0 {
				t.Fatalf("a replica without its log answered %d kinds of request", n)
			}
		}
		if s := wiped.group.Stats(); s.Term != 0 || s.LastIndex != 0 {
			t.Errorf("the wiped replica took part in the group: %+v", s)
		}

		// Once the voter is removed, the same replica can join as a new member.
		if err := c.leader().group.RemovePeer(t.Context(), wiped.id, 0); err != nil {
			t.Fatal(err)
		}
		wiped.group.Admit()
		err := c.leader().group.AddPeer(t.Context(), Peer{ID: wiped.id, Address: wiped.id})
		if err != nil {
			t.Fatal(err)
		}
		c.converge(acked)
	})
}

// Only one voter of the control plane is bootstrapped. The others must elect it while empty.
func TestEmptyReplicasVoteInTheFirstElection(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, func(cfg *Config) { cfg.AwaitAdmission = true })
		c.open("b", nil)
		barred := c.open("c", nil)
		if !barred.group.Bar() {
			t.Fatal("an empty replica was admitted")
		}
		c.open("a", votersNamed("a", "b", "c"))
		acked := c.propose(3)
		if s := barred.group.Stats(); s.Term != 0 {
			t.Errorf("a barred replica took part: %+v", s)
		}
		barred.group.Admit()
		c.converge(acked)
	})
}

// The leader must not mistake the last response of a removed voter for the progress of an empty
// replica with the same ID. It would promote a replica that has nothing.
func TestAddedReplicaStartsWithoutProgress(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		c.converge(c.propose(3))
		gone := c.followers()[0]
		c.stop(gone)
		c.await("the replica is removed and added again", func() bool {
			g := c.leader().group
			return g.RemovePeer(t.Context(), gone.id, 0) == nil &&
				g.AddPeer(t.Context(), Peer{ID: gone.id, Address: gone.id}) == nil
		})
		peers, err := c.leader().group.Peers(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range peers {
			if p.ID == gone.id && p.Known {
				t.Errorf("a replica that never responded has progress: %+v", p)
			}
		}
	})
}
