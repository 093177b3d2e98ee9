package engine_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// TestLanesTakeTurnsAtTimers has two jobs of one tenant become due just after many of another.
func TestLanesTakeTurnsAtTimers(t *testing.T) {
	const many = 20
	for turns, want := range map[bool][]cell.TenantID{
		false: {"acme", "acme", "acme", "acme", "acme", "acme"}, // as older logs were applied
		true:  {"acme", "globex", "acme", "acme", "globex", "acme"},
	} {
		limits := engine.DefaultLimits()
		limits.TimersPerEntryMax, limits.TimerTurns = len(want), turns
		x := newFixture(t, limits)
		for i := range many + 2 {
			x.number(i)
			f := x.submission()
			f.Spec.NotBefore = start + second
			if i >= many {
				f.Tenant, f.Spec.NotBefore = "globex", start+2*second
			}
			x.must(f)
		}
		restored, err := engine.Restore(engine.DefaultLimits(), bytes.NewReader(snapshotOf(t, x.s)))
		if err != nil {
			t.Fatal(err)
		}
		var got []cell.TenantID
		for _, j := range x.pass(start + 2*second).Woken {
			got = append(got, j.Lane.ID.Tenant)
		}
		if !slices.Equal(got, want) {
			t.Errorf("with turns %v, woken are %v, want %v", turns, got, want)
		}
		restored.Apply(x.s.Index(), &engine.Entry{Time: start + 2*second})
		if restored.Hash() != x.s.Hash() {
			t.Errorf("with turns %v, a restored replica diverges", turns)
		}
	}
}
