package measure

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestPausedBacklogAsksForNoSlots(t *testing.T) {
	for pause, want := range map[tenancy.Pause]float64{
		{}:                             0,
		{Operation: "export"}:          0,
		{Operation: "mail"}:            100,
		{Class: cell.ClassInteractive}: 100,
	} {
		pauses, err := tenancy.NewPauses("pauses", []tenancy.Pause{pause})
		if err != nil {
			t.Fatal(err)
		}
		sample := LaneSample{
			Policy: &tenancy.TenantPolicy{}, Ready: 100,
			Operations: []OperationJobs{{Operation: "export", Jobs: 100}},
		}
		sample.Policy.Pauses = pauses
		var lane laneData
		lane.estimate(&sample, cell.ClassBatch, 1, time.Second, 1, 16)
		if lane.asked != want {
			t.Errorf("with pause %+v the lane asks for %v slots, want %v", pause, lane.asked, want)
		}
	}
}

func TestResumedBacklogAsksForSlotsAtOnce(t *testing.T) {
	sample := LaneSample{Policy: &tenancy.TenantPolicy{}, Ready: 100}
	sample.Oldest.Parts[cell.WaitPaused] = time.Hour
	var lane laneData
	lane.estimate(&sample, cell.ClassBatch, 1, time.Second, 1, 16)
	if lane.asked != 100 {
		t.Errorf("the lane asks for %v slots, want 100", lane.asked)
	}
}
