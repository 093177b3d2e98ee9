package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sharing"
)

// A fan-out leaves only the reserved slots of the video workers free.
func TestUntriedOperationIsBarredOnlyOnFullWorkers(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "encode", "trim")
	sim.addWorker(8, "mail")
	sim.Sharing().Observe(&sharing.Elsewhere{HasTenants: true, ReservedIdle: 2})
	for n := range 8 {
		sim.submit(1, batchJob(cell.TenantID(fmt.Sprint("night", n)), "encode"), time.Minute)
		sim.runFor(ms)
	}

	ranks := map[cell.Operation]headroom.Rank{"trim": headroom.Quiet, "mail": headroom.Short}
	for op, want := range ranks {
		sim.submit(1, batchJob(cell.TenantID(op), op), ms)
		if got := sim.operation(op).queues[0].rank; got != want {
			t.Errorf("the first job of %s has the rank %v, want %v", op, got, want)
		}
	}
}
