package summary

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sim/remedy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// One pinned worker ends the leveling of a cell, so a shared fleet must not be told to start one.
func TestWorkersArePinnedOnlyWhereAllAre(t *testing.T) {
	for _, own := range []bool{false, true} {
		f := Findings{
			Cell: "cell-a", OwnWorkers: own,
			Comparison: &remedy.Comparison{Operation: "mail", SlotsEach: 4},
		}
		m := &pb.Remedy{}
		f.addWorkers(m, 1)

		pins, warns := strings.Contains(m.Commands[0], "--cell"), strings.Contains(m.Detail, "leveled")
		if pins != own || warns != own {
			t.Errorf("own workers %t: got %v", own, m)
		}
	}
}

func TestASharedWorkerAddsAllOfItsSlots(t *testing.T) {
	f := Findings{
		Cell:       "cell-a",
		Current:    &pb.CellOverview{Workers: 3, WorkersShared: 3, SlotsConnected: 24},
		Comparison: &remedy.Comparison{Operation: "mail", Present: 3, SlotsEach: 8},
	}
	m := &pb.Remedy{}
	f.addWorkers(m, 2)

	if m.Title != "Start 2 more workers" || !strings.Contains(m.Detail, "adds 16 slots") {
		t.Error(m)
	}
}

func TestWorkersOfOtherOperationsDoNotSizeTheAdvice(t *testing.T) {
	f := Findings{
		Cell:       "cell-a",
		Current:    &pb.CellOverview{Workers: 5, WorkersShared: 5, SlotsConnected: 19},
		Comparison: &remedy.Comparison{Operation: "mail", Present: 2, SlotsEach: 8},

		Scene: &scene.Scene{Workers: []scene.Workers{{Count: 2, Slots: 16}}},
	}
	m := &pb.Remedy{}
	f.addWorkers(m, 6)

	if !strings.Contains(m.Detail, "48 slots for mail; 2 workers") {
		t.Error(m)
	}
}
