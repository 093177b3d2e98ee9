package consensus

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"
)

// These tests cover surprising behavior of hashicorp/raft that this package must handle.

// The leader is isolated during a restore, so only its own state is replaced. The outcome must be
// reported as unknown, and all replicas agree once the leader is reconnected.
func TestRestoreWithoutMajorityIsUnknown(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		acked := c.propose(20)
		var saved bytes.Buffer
		if err := c.leader().group.Save(t.Context(), &saved); err != nil {
			t.Fatal(err)
		}
		for range 4 { // raft returns either of two errors
			acked = append(acked, c.propose(5)...)
			old, _ := c.lead()
			old.ledger.mu.Lock()
			old.ledger.restoring = func() {
				c.net.isolate(old.id)
				acked = append(acked, c.propose(3, old.id)...) // another leads
			}
			old.ledger.mu.Unlock()
			_, err := old.group.Restore(t.Context(), bytes.NewReader(saved.Bytes()))
			t.Log(err)
			if !errors.Is(err, ErrUnknown) || errors.Is(err, ErrNotApplied) {
				t.Errorf("a state that was replaced on one replica: %v", err)
			}
			c.net.heal(old.id)
			c.converge(acked)
		}
	})
}

// Save works when the last entry is a membership change, which the state machine never sees.
func TestSaveAfterMembershipChange(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		c.propose(5)
		c.open("d", nil)
		c.try("add", func() error {
			return c.leader().group.AddPeer(t.Context(), Peer{ID: "d", Address: "d"})
		})
		if err := c.leader().group.Save(t.Context(), io.Discard); err != nil {
			t.Errorf("save after a member was added: %v", err)
		}
		c.try("remove", func() error { return c.leader().group.RemovePeer(t.Context(), "d", 3) })
		if err := c.leader().group.Save(t.Context(), io.Discard); err != nil {
			t.Errorf("save after a member was removed: %v", err)
		}
	})
}

// Leadership is transferred to a lagging replica that has just stopped, or stopped long ago. The
// transfer fails with a reason, and proposals soon resume.
func TestTransferToStoppedReplica(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, nil, "a", "b", "c")
		c.propose(5)
		stopped := c.followers()[0]
		leader := c.leader()
		timeout := leader.group.cfg.ElectionTimeout
		c.kill(stopped)
		for range 3 {
			begin := time.Now()
			err := leader.group.Transfer(t.Context(), stopped.id)
			if err == nil || errors.Is(err, ErrNotLeader) {
				t.Fatalf("a transfer to a replica that is stopped: %v", err)
			}
			c.propose(3)
			if took := time.Since(begin); took > 20*timeout {
				t.Errorf("proposals were rejected for %v after a failed transfer", took)
			}
		}
		c.await("the replica counts as stopped", func() bool {
			return leader.group.checkSuccessor(stopped.group.files.owner) != nil
		})
		term := leader.group.Stats().Term
		if err := leader.group.Transfer(t.Context(), stopped.id); !errors.Is(err, ErrSuccessor) ||
			!errors.Is(err, ErrNotApplied) {
			t.Errorf("a transfer to a replica that is known to be stopped: %v", err)
		}
		if err := leader.group.Transfer(t.Context(), "unknown"); !errors.Is(err, ErrSuccessor) {
			t.Errorf("a transfer to a non-member: %v", err)
		}
		if now := leader.group.Stats(); now.Term != term || !now.Leader {
			t.Error("a rejected transfer changed the leader")
		}
	})
}
