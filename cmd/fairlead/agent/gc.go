package agent

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The garbage collector's settings of a process that runs a cell. Most of what a request allocates is garbage at its end, while the jobs that wait
// are all of what is kept, so that at the runtime's default a cell with few jobs collects many times a second for a few megabytes each: some 5% of
// what a submission costs.
const (
	// gcPercentMax is how much garbage may be made before a collection, in percent of what is live, as long as that is little.
	gcPercentMax = 400
	// gcGarbageBytes is how much it may be when more is live. It is what lowers the percentage as
	// the state grows.
	gcGarbageBytes = 192 << 20
	// gcPercentMin is for a large state: it decides what a machine has to have. It can be far below the
	// runtime's default because most of such a state has no pointers, and is quickly marked.
	gcPercentMin = 25
	// gcStep is what the percentage is a multiple of: each change of it stops the world for a moment.
	gcStep = 5
	// gcInterval is how often the percentage is set anew. A state cannot grow by much in it.
	gcInterval = time.Second
)

// tuneGC sets the garbage collector's percentage until ctx ends, and then as it was. It leaves it alone when the environment says GOGC:
// the user has decided.
func tuneGC(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	percent := gcPercentMax
	before := debug.SetGCPercent(percent)
	defer debug.SetGCPercent(before)
	tick := time.NewTicker(gcInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		metrics.Read(live)
		if next := gcPercent(live[0].Value.Uint64()); next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
	}
}

// gcPercent returns the percentage for so many live bytes.
func gcPercent(live uint64) int {
	if live == 0 {
		return gcPercentMax
	}
	percent := int(min(gcPercentMax, gcGarbageBytes*100/live))
	return max(gcPercentMin, percent/gcStep*gcStep)
}
