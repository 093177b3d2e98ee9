package fleet_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement/fleet"
)

func offerOf(operations ...cell.Operation) fleet.Offer {
	return fleet.Offer{Operations: operations, Classes: [2]bool{true, true}}
}

func withPinned(id cell.ID, o fleet.Offer) fleet.Cell {
	c := active(id, 0, 0)
	c.Usage.Pinned = []fleet.Pinned{{Offer: o, Slots: workerSlots}}
	return c
}

func (r *rig) wantUncovered(of cell.ID, want ...cell.ID) {
	r.Helper()
	r.fleet.Update(r.now, r.cells)
	if got := r.fleet.Status().Cells[of].Uncovered; !slices.Equal(got, want) {
		r.Errorf("the cells that lack workers of %s are %q, want %q", of, got, want)
	}
}

// Workers without the label may exist, although this leader has never heard from them.
func TestCoverageOfLabeledWorkers(t *testing.T) {
	east := active("east", 0, 0)
	east.Labels = []string{"zone=east"}
	r := newRig(t, active("a", 0, 0), active("b", 0, 0), east)
	r.add(1, fleet.Worker{Shared: true, Labels: east.Labels})
	r.run(time.Minute)

	r.wantUncovered("a", "east")
	r.wantUncovered("east")
}

func TestPinnedWorkersAreSeenAfterTheyStop(t *testing.T) {
	r := newRig(t, withPinned("a", offerOf("pdf.render")), active("b", 0, 0), active("c", 0, 0))
	r.fleet.Update(r.now, r.cells)
	want := map[cell.ID]cell.Instant{"a": r.now, "b": r.now.Add(time.Second), "c": 0}

	// The worker of b ran only between two measurements.
	r.cells[0] = active("a", 0, 0)
	r.cells[1].Usage.PinnedPoll = want["b"]
	r.fleet.Update(r.now.Add(time.Minute), r.cells)

	for id, staffing := range r.fleet.Status().Cells {
		if staffing.PinnedSeen != want[id] {
			t.Errorf("%s last had pinned workers at %v, want %v", id, staffing.PinnedSeen, want[id])
		}
	}
}
