package recorder

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// This file keeps a job from counting as overdue after its wait has been counted.
//
// The log has the end of each wait, but the number of overdue jobs is the leader's sample, which
// is up to a few seconds old. Suppose that it finds 3 overdue jobs, which start before its report
// is logged. The hour would then have 3 late jobs and 3 overdue ones. The state knows that no job
// is waiting, so the count is limited to that.

// waitingJobs has the lanes in which a wait has ended during a block, or which were reported.
type waitingJobs map[cell.Lane]waitingCount

// waitingCount is the latest count of a lane's ready jobs that have an SLO.
type waitingCount struct {
	at   flight.Position
	jobs int64
}

func (r *Recorder) noteWaiting(l *engine.Lane) {
	_, sidelined := l.Sidelined()
	r.waiting[l.ID] = waitingCount{r.block.Position(), l.Count(engine.Ready) - sidelined}
}

// limitOverdue applies the counts that came with the last block.
func (l *ledger) limitOverdue(waiting waitingJobs) {
	for lane, count := range waiting {
		l.lowerOverdue(count.at, lane, count.jobs)
	}
}

// lowerOverdue records that a lane has at most so many overdue jobs. It adds no row, because a row
// says that the cell had the lane in that hour.
func (l *ledger) lowerOverdue(p flight.Position, lane cell.Lane, jobs int64) {
	s := l.sheet(hours.Start(p.At))
	if row := s.waits[lane]; row != nil && row.Waits.Overdue > jobs && !s.Through.Includes(p) {
		row.Waits.Overdue = jobs
		s.change(p.At)
	}
}
