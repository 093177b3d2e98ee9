package leader

import "github.com/fairlead/fairlead/cell"

// StoppingJob is a job whose attempt has ended, but whose handler still holds its part of every
// limit. No list shows it as running.
type StoppingJob struct {
	ID       cell.JobID
	Worker   string
	TimedOut bool // otherwise the attempt was cancelled
}

// stoppingAmong returns the holders of a limit whose handlers have been told to stop.
func (q *Query) stoppingAmong(holders []cell.JobID) (stopping []StoppingJob) {
	for _, id := range holders {
		if le := q.leases.get(id); le != nil && le.stopping() {
			stopping = append(stopping, StoppingJob{id, le.session.worker, le.lingering()})
		}
	}
	return stopping
}
