package laneservice

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A lane with few jobs is judged by all of them since its measurement began. The cell keeps those
// totals, so that they outlast a change of the control plane's leader.

// jobCount counts the jobs that succeeded, and those whose first attempt failed. Later failures do
// not count, or the retries of one bad job would look like broken workers.
type jobCount struct{ succeeded, failed int64 }

func (c jobCount) message() *pb.LaneJobs {
	return &pb.LaneJobs{Succeeded: c.succeeded, Failed: c.failed}
}

// jobTotals holds a lane's job counts for its whole measurement.
type jobTotals struct {
	jobCount

	// since is when the lane was opened here, or 0 if that preceded the measurement. Earlier
	// attempts run on another cell's workers.
	since  cell.Instant
	streak int64 // failed jobs since the last success
}

// countJob counts the end of an attempt, if it says something about this cell's workers. A throttled
// attempt describes its destination, and the cell delivers webhooks itself.
func (h *laneHealth) countJob(now cell.Instant, j *engine.Job, f *engine.OutcomeFact) {
	ranHere := j.LeasedAt >= h.jobs.since && j.Spec.Operation != engine.CallbackOperation
	if h.closed || !ranHere || f.CountsAsThrottled(j.State) {
		return
	}

	h.roll(now)
	switch kind := f.CountsAs(); {
	case kind == engine.OutcomeSuccess:
		h.present().jobs.succeeded++
		h.jobs.succeeded++
		h.jobs.streak = 0
	case isFailure(kind) && j.Attempt == 1:
		h.jobs.failed++
		h.jobs.streak++

		// The windows show whether new jobs keep failing. A framework's retry only looks like a new
		// job, so such failures reverse a move only if no job succeeds.
		if !f.RetriedByFramework() {
			h.present().jobs.failed++
		}
	}
}

// reportJobs returns the totals, and the counts of the last complete windows. It returns nil for a
// lane that is not measured.
func (h *laneHealth) reportJobs(now cell.Instant) *pb.LaneOutcomes {
	if h == nil {
		return nil
	}
	if !h.closed {
		h.roll(now)
	}

	out := &pb.LaneOutcomes{Total: h.jobs.message(), FailureStreak: h.jobs.streak}
	for i := range int64(healthWindows) {
		var sum jobCount
		end := h.slice - i*windowSlices
		for n := max(h.first, end-windowSlices); n < end; n++ {
			sum.succeeded += h.at(n).jobs.succeeded
			sum.failed += h.at(n).jobs.failed
		}
		out.Windows = append(out.Windows, sum.message())
	}
	return out
}
