package agent

import "testing"

// TestGCPercent checks that a small state is collected rarely, a large one by the least percentage,
// and that garbage stays within its bound in between.
func TestGCPercent(t *testing.T) {
	if got := gcPercent(0); got != gcPercentMax {
		t.Errorf("%d for nothing", got)
	}
	before := gcPercentMax
	for live := uint64(1 << 20); live < 1<<40; live += live / 3 {
		got := gcPercent(live)
		if got > before || got < gcPercentMin {
			t.Fatalf("%d at %d bytes, after %d", got, live, before)
		}
		if garbage := live / 100 * uint64(got); got > gcPercentMin && garbage > gcGarbageBytes {
			t.Fatalf("%d at %d bytes: %d of garbage", got, live, garbage)
		}
		before = got
	}
	if before != gcPercentMin {
		t.Errorf("%d at the end", before)
	}
}
