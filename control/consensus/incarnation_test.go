package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// offline returns the configuration for changing a stopped replica's directory.
func (c *cluster) offline(id string) Config {
	cfg := c.config(id, nil)
	cfg.Transport = nil
	return cfg
}

// rejoin gives a stopped replica an empty directory and a new incarnation, and starts it.
func (c *cluster) rejoin(id string) (p Peer, kept string) {
	c.t.Helper()
	kept, err := Reset(c.offline(id), false)
	if err != nil {
		c.t.Fatal(err)
	}
	return Peer{ID: id, Incarnation: c.restart(id).group.Incarnation(), Address: id}, kept
}

func TestNewIncarnationIsAnotherMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, func(cfg *Config) { cfg.AwaitAdmission = true }, "a", "b", "c")
	acked := c.propose(3)
	wiped := c.followers()[0]
	c.stop(wiped)
	if err := os.RemoveAll(filepath.Join(c.dir, wiped.id)); err != nil {
		t.Fatal(err)
	}
	p, kept := c.rejoin(wiped.id)
	if kept != "" || p.Incarnation == "" {
		t.Fatalf("the empty replica is %+v, and %q was kept", p, kept)
	}
	for _, old := range []string{p.ID, string(serverID(p.ID, newIncarnation()))} {
		if n := answers(c.leader(), old, p.Address); n != 0 {
			t.Errorf("the new incarnation answered %d kinds of request for %s", n, old)
		}
	}
	c.await("a second incarnation of a member is rejected", func() bool {
		return errors.Is(c.leader().group.AddPeer(t.Context(), p), ErrAddressTaken)
	})
	c.await("the old member is replaced", func() bool {
		g := c.leader().group
		return g.RemovePeer(t.Context(), p.ID, 0) == nil && g.AddPeer(t.Context(), p) == nil
	})
	c.converge(acked)
	p.Voter = true
	c.await("the new member leads under its old name", func() bool {
		g := c.leader().group
		_ = errors.Join(g.AddPeer(t.Context(), p), g.Transfer(t.Context(), p.ID))
		name, _ := c.leader().group.Leader()
		return name == p.ID
	})
}

func TestRecoverFromOneReplica(t *testing.T) {
	t.Parallel()
	for name, snapshot := range map[string]bool{"from the log": false, "from a snapshot": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, nil, "a", "b", "c")
			acked := c.propose(20)
			c.converge(acked)
			if snapshot {
				if err := c.running()[0].group.SnapshotNow(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			c.kill(c.running()[0])
			lost := c.propose(1)[0]
			for _, r := range c.running() {
				c.kill(r)
			}
			appended := c.number.Add(1)
			if err := Recover(c.offline("a"), 1, ledgerEntry(appended, c.size)); err != nil {
				t.Fatal(err)
			}
			survivor := c.restart("a")
			acked = append(append(acked, appended), c.propose(1)...)
			if s := survivor.group.Stats(); Recoveries(s.Term) != 1 || survivor.ledger.has(lost) {
				t.Fatalf("the survivor has %+v", s)
			}

			old := c.restart("b")
			if n := answers(old, "a", "a"); n != 0 || Recoveries(old.group.Stats().Term) != 0 {
				t.Errorf("the survivor answered %d kinds of request from a former member", n)
			}
			c.stop(old)
			p, kept := c.rejoin("b")
			if _, err := os.Stat(filepath.Join(kept, votesName)); err != nil {
				t.Errorf("the superseded log was not kept: %v", err)
			}
			c.await("b is added", func() bool {
				return c.leader().group.AddPeer(t.Context(), p) == nil
			})
			c.converge(acked)
		})
	}
}
