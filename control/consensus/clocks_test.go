package consensus

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/clock"
)

// setClocks gives each replica a clock of its own, wrong by what is stored.
func setClocks(ids ...string) (off map[string]*atomic.Int64, change func(*Config)) {
	off = make(map[string]*atomic.Int64)
	for _, id := range ids {
		off[id] = new(atomic.Int64)
	}
	return off, func(cfg *Config) {
		mine := off[cfg.ID]
		cfg.Wall = func() time.Time { return time.Now().Add(time.Duration(mine.Load())) }
	}
}

// TestWrongClockDoesNotLead makes the replica whose clock is an hour ahead the leader, again and
// again: it never serves, another takes over, and it says why. Set right, it serves.
func TestWrongClockDoesNotLead(t *testing.T) {
	t.Parallel()
	off, change := setClocks("a", "b", "c")
	off["a"].Store(int64(time.Hour))
	c := newCluster(t, change, "a", "b", "c")
	// Until the third was there nobody could know, and it may have led.
	c.await("the wrong clock is known", func() bool { return c.replicas["a"].group.Clocks().Wrong })
	c.leader("a")
	for range 3 {
		c.await("a is made to lead", func() bool {
			leader := c.leader()
			if leader.id == "a" {
				t.Fatal("the replica whose clock is wrong serves")
			}
			return leader.group.Transfer(testContext(t), "a") == nil // once it has answered its new leader
		})
	}
	if leader := c.leader(); leader.id == "a" {
		t.Fatal("the replica whose clock is wrong serves")
	}
	odd := c.replicas["a"].group
	s := odd.Clocks()
	if !s.Wrong || (s.Ahead-time.Hour).Abs() > time.Minute || len(s.Peers) != 2 || !odd.DoubtsClock() {
		t.Errorf("it says of itself %+v", s)
	}
	off["a"].Store(0)
	c.await("the clock is correct again", func() bool { return !odd.Clocks().Wrong && !odd.DoubtsClock() })
	c.await("a serves", func() bool {
		leader := c.leader()
		_ = leader.group.Transfer(testContext(t), "a") // on a busy machine another replica may win
		return leader.id == "a"
	})
}

// TestClockSetWhileLeading sets the clock of a leader ahead: it is doubted at once, before the next
// entry, and another replica leads soon. When all clocks are set together nobody is wrong.
func TestClockSetWhileLeading(t *testing.T) {
	t.Parallel()
	off, change := setClocks("a", "b", "c")
	c := newCluster(t, change, "a", "b", "c")
	old := c.leader()
	c.await("its clock was compared", func() bool { return !old.group.Clocks().Wrong && len(old.group.Clocks().Peers) == 2 })
	off[old.id].Store(int64(time.Minute))
	if !old.group.DoubtsClock() {
		t.Error("a clock that was set is not doubted")
	}
	if next := c.leader(old.id); next.group.DoubtsClock() {
		t.Error("the new leader's clock is doubted")
	}
	for _, id := range []string{"a", "b", "c"} {
		off[id].Store(int64(time.Hour))
	}
	c.await("all agree again", func() bool {
		for _, r := range c.running() {
			if r.group.DoubtsClock() {
				return false
			}
		}
		return true
	})
}

// TestTwoClocksThatDisagree: with one of three away nobody knows who is right, and somebody leads.
func TestTwoClocksThatDisagree(t *testing.T) {
	t.Parallel()
	off, change := setClocks("a", "b", "c")
	off["a"].Store(int64(time.Hour))
	c := &cluster{t: t, net: newFakeNet(), dir: t.TempDir(), change: change, size: 100, replicas: make(map[string]*replica)}
	for _, id := range []string{"a", "b", "c"} {
		c.voters = append(c.voters, Peer{ID: id, Address: id, Voter: true})
	}
	for _, id := range []string{"a", "b"} {
		r := c.open(id, c.voters)
		t.Cleanup(func() { c.stop(r) })
	}
	c.propose(3)
	for _, r := range c.running() {
		if v, _ := r.group.clocks.status(); v != clock.Unknown {
			t.Errorf("%s takes its clock to be %v", r.id, v)
		}
	}
}
