package leader

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// A search for the longest wait looks frontDepth jobs into a queue, because priorities and retries
// put younger jobs first. The operations of a lane share laneFrontJobsMax, so that a lane with
// many operations does not hold the cell's lock for long.
const (
	frontDepth       = 128
	laneFrontJobsMax = 16 * frontDepth
)

// ReadySince returns when the longest-waiting job of an operation in a lane became ready, or before
// if none became ready earlier than that. It also returns the number of jobs that it examined,
// which are those at the front of the queue. ready is the operation's number of ready jobs.
func (q *Query) ReadySince(
	lane *engine.Lane, op cell.Operation, ready int64, before cell.Instant,
) (since cell.Instant, examined int) {
	// An even share alone would leave a backlog few jobs beside many operations that need none.
	// Each kind of share adds up to laneFrontJobsMax, so a lane takes at most twice that.
	evenShare := laneFrontJobsMax / max(1, lane.Operations())
	backlogShare := int(laneFrontJobsMax * ready / max(1, lane.Count(engine.Ready)))
	depth := min(frontDepth, max(evenShare, backlogShare))

	since = before
	for id, earliest := range q.core.sched.Query().FrontJobs(lane.ID, op, depth) {
		examined++
		if earliest >= since {
			continue
		}

		// The scheduler does not know when a job's last attempt ended. It is also ahead of the state
		// by the entries in flight.
		if j := q.core.state.Job(id); j != nil && j.State == engine.Ready {
			since = min(since, readySince(j))
		}
	}
	return since, examined
}
