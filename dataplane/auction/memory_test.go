package auction

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sharing"
)

func TestLoadOfASilentCellIsRemembered(t *testing.T) {
	loaded := func(r *rig, leader uint64, load float64) *sharing.Status {
		status := r.status()
		status.Leader = leader
		status.Demands = []sharing.Demand{{Pools: []sharing.PoolID{offer.ID()}, Load: load}}
		return status
	}

	// pass lets time go by, during which cell b has the given leader and load. Leader 0 is silent.
	pass := func(r *rig, d time.Duration, leader uint64, load float64) {
		for range d / time.Second {
			r.wait(time.Second)
			r.show("a", loaded(r, 1, 2))
			if leader != 0 {
				r.show("b", loaded(r, leader, load))
			}
		}
	}

	for name, c := range map[string]struct {
		events func(*rig)
		want   float64
	}{
		"silent":          {func(r *rig) { pass(r, 5*time.Minute, 0, 0) }, 9},
		"silent for good": {func(r *rig) { pass(r, silentLoadLasts+5*time.Second, 0, 0) }, 0},
		"new leader":      {func(r *rig) { pass(r, 50*time.Second, 2, 1) }, 9},
		"measured again":  {func(r *rig) { pass(r, 70*time.Second, 2, 1) }, 1},
		"grown":           {func(r *rig) { pass(r, time.Second, 2, 12) }, 12},
		"same leader":     {func(r *rig) { pass(r, time.Second, 1, 1) }, 1},
		"removed":         {func(r *rig) { r.SetCells(r.now, []Cell{{ID: "a"}}) }, 0},
		"back after a long outage": {func(r *rig) {
			pass(r, 5*time.Minute, 0, 0)
			pass(r, 50*time.Second, 2, 1)
		}, 9},
		"two elections": {func(r *rig) {
			pass(r, 50*time.Second, 2, 1)
			pass(r, 50*time.Second, 3, 1)
		}, 9},
	} {
		r := newRig(t, "a", "b")
		pass(r, time.Second, 1, 9)
		c.events(r)
		if got := r.Elsewhere(r.now, "a").Needs[0].Load; got != c.want {
			t.Errorf("%s: the other cells' load is %v, want %v", name, got, c.want)
		}
	}
}
