package measure

import (
	"runtime"
	"testing"
	"time"
)

func bytesAllocated(do func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// The steps of a round that hold the cell's lock take a few tenants each, and allocate next to
// nothing.
func TestRoundIsLightUnderTheLock(t *testing.T) {
	const tenants = 5000
	f, ids := crowded(tenants)
	f.lanes[ids[0]] = LaneSample{Ready: 1000, Running: 10}
	f.pass(time.Second)
	f.c.Advance(f.c.now.Add(time.Second))
	r := f.c.BeginRound()
	steps := func(step func() bool, done *int) uint64 {
		return bytesAllocated(func() {
			for more := true; more; {
				before := *done
				more = step()
				if *done-before > pieceTenants {
					t.Fatalf("one step took %d tenants, want at most %d",
						*done-before, pieceTenants)
				}
			}
		})
	}
	unlocked := bytesAllocated(r.Prepare)
	locked := steps(r.Collect, &r.collected)
	unlocked += bytesAllocated(r.Decide)
	locked += steps(r.Apply, &r.applied)
	if r.applied != tenants {
		t.Fatalf("the round covered %d lanes, want %d", r.applied, tenants)
	}
	if locked > 16*tenants || unlocked > 850*tenants {
		t.Errorf("bytes per tenant: %d under the lock and %d outside, want at most 16 and 850",
			locked/tenants, unlocked/tenants)
	}
}
