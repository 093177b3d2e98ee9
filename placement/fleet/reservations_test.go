package fleet_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement/fleet"
)

func TestShortage(t *testing.T) {
	// Cells a, b and own share workers with 4 units of batch slots. own has 4 more that are pinned,
	// eu has only 4 pinned ones, and dark has none.
	own, eu, dark := active("own", 0, 0), active("eu", 0, 0), active("dark", 0, 0)
	own.Usage.Pinned = []fleet.Pinned{{Offer: offer, Slots: 10 * workerSlots}}
	eu.Usage.Pinned = own.Usage.Pinned
	eu.Labels, dark.Labels = []string{"region=eu"}, []string{"region=dark"}
	r := newRig(t, active("a", 0, 0), active("b", 0, 0), dark, eu, own)
	r.add(10, fleet.Worker{Shared: true})

	type all = []fleet.Reservation
	in := func(units float64, cells ...cell.ID) fleet.Reservation {
		return fleet.Reservation{Cells: cells, Slots: units * workerSlots}
	}
	for name, c := range map[string]struct {
		asked    cell.ID
		reserved all
		missing  float64
	}{
		"an exact fit":               {"a", all{in(2, "a"), in(2, "b")}, 0},
		"two cells add up":           {"a", all{in(3, "a"), in(3, "b")}, 2},
		"an organization in both":    {"a", all{in(3, "a"), in(2, "a", "b")}, 1},
		"pinned workers help":        {"own", all{in(2, "a"), in(6, "own")}, 0},
		"beyond the pinned workers":  {"a", all{in(3, "a"), in(6, "own")}, 1},
		"safe on pinned workers":     {"own", all{in(5, "a"), in(1, "own")}, 0},
		"a shortage of other cells":  {"eu", all{in(9, "a"), in(4, "eu")}, 0},
		"a cell with only its own":   {"eu", all{in(5, "eu")}, 1},
		"workers that are yet to be": {"dark", all{in(5, "dark")}, 0},
	} {
		s, short := r.fleet.Shortage(cell.ClassBatch, []cell.ID{c.asked}, c.reserved)
		if short != (c.missing > 0) || s.Reserved-s.ClassSlots != c.missing*workerSlots {
			t.Errorf("%s: got %q, want %v slots missing", name, s, c.missing*workerSlots)
		}
	}
}
