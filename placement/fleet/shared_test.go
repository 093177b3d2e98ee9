package fleet

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// largeFleet returns a fleet whose cells together need the given slots. Each of its operation sets
// has jobs in a quarter of the cells, and the first has jobs in all.
func largeFleet(tb testing.TB, cells, workers, sets int, load float64, shared bool) (*Fleet, []Cell) {
	tb.Helper()
	operation := func(n int) cell.Operation { return cell.Operation(fmt.Sprint("op", n%sets)) }
	var all []Cell
	for i := range cells {
		u := &Usage{BatchShare: 0.4}
		for n := range max(1, sets/4) {
			slots := load / float64(cells*max(1, sets/4))
			u.Work = append(u.Work, Work{
				Operation: operation(n * (1 + i)), Class: cell.ClassInteractive,
				Needed: slots, Shared: slots, Weight: 1, Small: true,
			})
		}
		all = append(all, Cell{ID: cell.ID(fmt.Sprintf("c%02d", i)), Active: true, Usage: u})
	}

	now := cell.Instant(time.Hour)
	f := New(DefaultConfig(), now)
	f.Update(now, all)
	for n := range workers {
		offer := Offer{Operations: []cell.Operation{operation(n)}, Classes: [2]bool{true, true}}
		w := Worker{Offer: offer, Session: fmt.Sprint(n), Slots: 24, Shared: shared}
		if _, err := f.Assign(now, w); err != nil {
			tb.Fatal(err)
		}
	}
	f.Update(now, all)
	return f, all
}

func TestSharedFleetWantsTheSameForAnyNumberOfCells(t *testing.T) {
	for _, cells := range []int{2, 8, 32} {
		f, _ := largeFleet(t, cells, 2, 1, 9, true)
		status := f.Status()
		if status.Wanted != 15 {
			t.Errorf("%d cells want %v slots for a load of 9, want 15", cells, status.Wanted)
		}
		if status.Unassigned != 0 {
			t.Errorf("%d workers are unassigned, want none", status.Unassigned)
		}
	}
}

func BenchmarkLargeFleetUpdate(b *testing.B) {
	for name, shared := range map[string]bool{"shared": true, "assigned": false} {
		b.Run(name, func(b *testing.B) {
			f, cells := largeFleet(b, 50, 1000, 256, 5000, shared)
			for b.Loop() {
				f.Update(f.updated, cells)
				f.Status()
			}
		})
	}
}
