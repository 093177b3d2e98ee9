package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Lateness is what the leader has found out about a lane's late jobs. The other facts of the log
// say when jobs start, but not why they were late, nor that some are overdue.
type Lateness struct {
	Lane      cell.Lane
	Overdue   int64         // jobs that wait beyond their objective now
	PPM       int64         // of the objective
	Oldest    time.Duration // the longest wait now
	Weight    int64         // of this cause, against others of the same hour
	Cause     uint8         // a cause.Cause
	Neighbour cell.TenantID
	Short     bool // the lane held less than its reservation
}

func (l *Lateness) fields(w *wire) {
	w.lane(&l.Lane)
	signed(w, &l.Overdue)
	signed(w, &l.PPM)
	signed(w, &l.Oldest)
	signed(w, &l.Weight)
	unsigned(w, &l.Cause)
	text(w, &l.Neighbour)
	w.bool(&l.Short)
}
