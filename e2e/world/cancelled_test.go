package world

import (
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The rig's handlers ignore their cancellation.
func TestCancelledJobsLeaveSharedSlotsToOtherCells(t *testing.T) {
	t.Parallel()
	worker := workerSpec{slots: 4, timeoutGrace: 10 * time.Minute} // so that it logs no error
	fleet := []workerSpec{worker, worker}
	runCells(t, layout{cells: 2, gateways: 1, fleet: fleet, seed: 1}, func(r *cellsRig) {
		tenants := r.spread("tenant", 2)
		exporter := operator{r.forTenant(tenants[0])}
		r.enqueue(r.rand, "before", tenants[1], shortJobs, 1)

		for range 10 {
			r.enqueue(r.rand, "exports", tenants[0], longJobs(600, 601).interactive(), 1)
			pause(r.alive, time.Second)
			list, err := call[*pb.ListJobsResponse](exporter.client, &pb.ListJobsRequest{})
			if err != nil {
				r.Errorf("list the exports: %v", err)
				return
			}
			for _, j := range list.GetJobs() {
				exporter.mustCall(&pb.CancelJobRequest{JobId: j.GetId()})
			}
			pause(r.alive, 4*time.Second)
		}

		since := r.now()
		r.enqueue(r.rand, "quiet", tenants[1], shortJobs, 1)
		pause(r.alive, 10*time.Second)
		if wait := r.p95("quiet", since); wait > 1 {
			r.Errorf("the other cell's job waited %.1f s, and cancelled jobs hold %.0f of 8 slots",
				wait, r.held("exports", since))
		}
	})
}
