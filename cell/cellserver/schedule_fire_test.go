package cellserver

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func TestScanOfDueSchedulesEndsWhenNoLaneHasRoom(t *testing.T) {
	heavy := &engine.Object{Lane: &engine.Lane{ID: cell.Lane{Tenant: "heavy"}}}
	quiet := &engine.Object{Lane: &engine.Lane{ID: cell.Lane{Tenant: "quiet"}}}
	turns := scheduleTurns{
		busy: map[cell.Lane]bool{heavy.Lane.ID: true}, objects: map[cell.Lane][]scheduleObject{},
		bytes: map[cell.Lane]int{}, refused: map[*engine.Lane]bool{},
	}
	rounds := 0
	for rounds < dueScanMax && turns.offer(heavy) && turns.offer(quiet) {
		rounds++
	}
	if taken := len(turns.objects[quiet.Lane.ID]); taken != turnSchedulesMax || rounds > taken+1 {
		t.Errorf("%d rounds took %d of the quiet lane", rounds, taken)
	}
}
