package headroom

import (
	"math"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A gateway hears of a burst's equal jobs all at once.
func TestReplayedBurstsTeachTheSameNeed(t *testing.T) {
	for jobs := 1; jobs <= 40; jobs++ {
		var own, replayed Need
		for minute := range 3 {
			now, before := cell.Instant(time.Duration(1+minute)*time.Minute), own.Tally()
			for i := range jobs {
				own.Learn(now, float64(1+i))
			}
			replayed.Replay(now, own.Tally().Since(before))
		}

		if math.Abs(replayed.Slots()-own.Slots()) > 0.1 {
			t.Errorf("bursts of %d: got a need of %.1f, want %.1f", jobs, replayed.Slots(), own.Slots())
		}
	}
}
