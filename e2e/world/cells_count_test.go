package world

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// slotCounts adds up the cells' slots as each service reports them.
func (r *cellsRig) slotCounts() map[string]int64 {
	counts := map[string]int64{}
	for _, c := range must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{})).GetCells() {
		counts["the overview"] += c.GetSlots()
	}
	for _, c := range must(call[*pb.ListCellsResponse](r.client, &pb.ListCellsRequest{})).GetCells() {
		counts["the list of cells"] += c.GetWorkers().GetSlotsFloating()

		admin := r.inCell(c.GetName()).withKey(r.keys.admin)
		status := must(call[*pb.GetStatusResponse](admin, &pb.GetStatusRequest{}))
		counts["the statuses"] -= status.GetSlotsElsewhere()
		for _, w := range status.GetWorkers() {
			counts["the statuses"] += w.GetSlots()
		}
	}
	return counts
}

func TestCellsCountEachSlotOnce(t *testing.T) {
	t.Parallel()
	runCells(t, layout{cells: 5, gateways: 2, fleet: workersOf(2, 24)}, func(r *cellsRig) {
		tenants := r.spread("tenant", 4)
		for _, jobs := range []int{0, 7, 100} {
			if jobs > 0 {
				r.enqueue(r.rand, "flood", tenants[jobs%4], longJobs(200, 300), jobs)
			}
			r.sleepUntil(r.now() + 20)
			for source, got := range r.slotCounts() {
				if got != 48 {
					r.Errorf("after %d more jobs, %s count %d slots, want 48", jobs, source, got)
				}
			}
		}

		owner := r.forTenant(tenants[0])
		job := must(call[*pb.SubmitResponse](owner, &pb.SubmitRequest{
			Job: &pb.JobSpec{Operation: "export", Class: pb.Class_CLASS_BATCH},
		}))
		why := must(call[*pb.ExplainJobResponse](owner, &pb.ExplainJobRequest{JobId: job.GetJobId()}))
		const want = "1 of 48 slots for export is free (other cells' jobs hold 7)"
		if !strings.Contains(why.String(), want) {
			r.Errorf("the explanation is %v, want %q", why, want)
		}
	})
}
