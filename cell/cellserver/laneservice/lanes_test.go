package laneservice

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestLaneModesAreInOrder(t *testing.T) {
	for n := range fairleadv1.LaneMode_name {
		m := fairleadv1.LaneMode(n)
		mode, err := modeOf(m)
		if m == fairleadv1.LaneMode_LANE_MODE_UNSPECIFIED {
			if err == nil {
				t.Error("an unspecified mode was accepted")
			}
			continue
		}
		want := map[fairleadv1.LaneMode]cell.Mode{
			fairleadv1.LaneMode_LANE_MODE_OPEN:      cell.ModeOpen,
			fairleadv1.LaneMode_LANE_MODE_FENCED:    cell.ModeFenced,
			fairleadv1.LaneMode_LANE_MODE_STAGED:    cell.ModeStaged,
			fairleadv1.LaneMode_LANE_MODE_STANDBY:   cell.ModeStandby,
			fairleadv1.LaneMode_LANE_MODE_TOMBSTONE: cell.ModeTombstone,
		}[m]
		if err != nil || mode != want || modeTo(mode) != m {
			t.Errorf("%v is %v, %v", m, mode, err)
		}
	}
	for _, m := range []fairleadv1.LaneMode{-1, 6, 257, 258} {
		if mode, err := modeOf(m); err == nil {
			t.Errorf("%d is %v", m, mode)
		}
	}
}
