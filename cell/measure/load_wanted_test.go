package measure

import (
	"testing"
	"time"
)

// A tenant keeps 20 jobs waiting, and has three times the weight of a flood.
func TestARefilledBacklogBesideAFloodSettles(t *testing.T) {
	f := operationsLeader(nil, nil)
	for range 60 {
		f.lanes["0"] = LaneSample{ByOperation: []OperationSample{reportJobs(3*f.slots/4, 20)}}
		f.lanes["1"] = LaneSample{ByOperation: []OperationSample{reportJobs(f.slots/4, 100_000)}}
		f.runOperations(30 * time.Second)
		f.slots = max(f.slots, int64(loadOf(f.c.Summary().Loads, "report").Wanted))
	}
	if f.slots > 100 {
		t.Errorf("the workers have grown to %d slots", f.slots)
	}
}
