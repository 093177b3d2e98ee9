package consensus

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/clock"
)

// setClocks gives each replica its own clock with an adjustable offset.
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

// A replica whose clock is an hour ahead never serves, however often it is elected. It reports the
// reason and another replica takes over. It serves once its clock is corrected.
func TestWrongClockDoesNotLead(t *testing.T) {
	t.Parallel()
	off, change := setClocks("a", "b", "c")
	off["a"].Store(int64(time.Hour))
	c := newCluster(t, change, "a", "b", "c")
	// It may have led before the third replica started, when no majority could detect the skew.
	c.await("the wrong clock is known", func() bool { return c.replicas["a"].group.Clocks().Wrong })
	c.leader("a")
	for range 3 {
		c.await("a is made to lead", func() bool {
			leader := c.leader()
			if leader.id == "a" {
				t.Fatal("the replica whose clock is wrong serves")
			}
			// Once it has answered its new leader.
			return leader.group.Transfer(testContext(t), "a") == nil
		})
	}
	if leader := c.leader(); leader.id == "a" {
		t.Fatal("the replica whose clock is wrong serves")
	}
	skewed := c.replicas["a"].group
	s := skewed.Clocks()
	if !s.Wrong || (s.Ahead-time.Hour).Abs() > time.Minute || len(s.Peers) != 2 ||
		!skewed.DoubtsClock() {
		t.Errorf("the replica's own status is %+v", s)
	}
	off["a"].Store(0)
	c.await("the clock is correct again", func() bool {
		return !skewed.Clocks().Wrong && !skewed.DoubtsClock()
	})
	c.await("a serves", func() bool {
		leader := c.leader()
		_ = leader.group.Transfer(testContext(t), "a") // on a busy machine another replica may win
		return leader.id == "a"
	})
}

// A leader whose clock jumps ahead distrusts it before the next entry, and is soon replaced. If all
// clocks jump together, none counts as wrong.
func TestClockSetWhileLeading(t *testing.T) {
	t.Parallel()
	off, change := setClocks("a", "b", "c")
	c := newCluster(t, change, "a", "b", "c")
	old := c.leader()
	c.await("its clock was compared", func() bool {
		return !old.group.Clocks().Wrong && len(old.group.Clocks().Peers) == 2
	})
	off[old.id].Store(int64(time.Minute))
	if !old.group.DoubtsClock() {
		t.Error("a clock that jumped is still trusted")
	}
	if next := c.leader(old.id); next.group.DoubtsClock() {
		t.Error("the new leader's clock is not trusted")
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

// With one of three replicas down, neither clock has a majority, so either replica may lead.
func TestTwoClocksThatDisagree(t *testing.T) {
	t.Parallel()
	off, change := setClocks("a", "b", "c")
	off["a"].Store(int64(time.Hour))
	c := newCluster(t, change)
	for _, id := range []string{"a", "b"} {
		c.open(id, votersNamed("a", "b", "c"))
	}
	c.propose(3)
	for _, r := range c.running() {
		if v, _ := r.group.clocks.status(); v != clock.Unknown {
			t.Errorf("the clock status of %s is %v, want unknown", r.id, v)
		}
	}
}
