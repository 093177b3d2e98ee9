package agent

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// After a burst of work, the runtime keeps the space for its garbage for minutes or indefinitely,
// up to several times the live heap. An idle process returns that memory to the system.
const (
	// A process is idle if it allocates less than idleBytes in idleInterval, which corresponds to a
	// few dozen calls a second.
	idleInterval = 2 * time.Second
	idleBytes    = 2 << 20
	// releaseBytes must be allocated between two releases, each of which costs a collection.
	releaseBytes = 64 << 20
)

// idleness decides when to release memory, based on the total bytes allocated.
type idleness struct {
	checked, released uint64 // the totals at the last check and the last release
}

// due reports whether to release memory now. Call it once per idleInterval.
func (i *idleness) due(allocated uint64) bool {
	idle := allocated-i.checked < idleBytes
	i.checked = allocated
	if !idle || allocated-i.released < releaseBytes {
		return false
	}
	i.released = allocated
	return true
}

// releaseWhenIdle gives unused memory back to the system after each burst of work, until ctx ends.
func releaseWhenIdle(ctx context.Context) {
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	tick := time.NewTicker(idleInterval)
	defer tick.Stop()
	for i := (idleness{}); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		metrics.Read(allocated)
		if i.due(allocated[0].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}
