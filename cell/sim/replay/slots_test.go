package replay

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/scene"
)

func TestSlotsAreNeverNegativeAfterAnOutage(t *testing.T) {
	const from = cell.Instant(time.Hour)
	for n := range time.Duration(100) {
		d := NewDigest(&scene.Scene{}, from, from.Add(time.Minute+n*1234567))
		for i, slots := range []int64{23, 12, 19, 5, 0} {
			d.countSlots(from.Add(time.Duration(i)*time.Second), slots)
		}

		d.Finish()
		if least := slices.Min(d.Slots[:]); least < 0 {
			t.Fatalf("period %d has %v slots", n, least)
		}
	}
}
