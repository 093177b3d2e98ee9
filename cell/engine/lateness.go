package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Lateness is the leader's diagnosis of a lane's late jobs. Other facts record when jobs start, but
// not why they were late or that some are overdue.
type Lateness struct {
	Lane      cell.Lane
	Overdue   int64         // jobs now waiting longer than their SLO
	PPM       int64         // the SLO's target, in parts per million
	Oldest    time.Duration // the longest wait now
	Weight    int64         // weight of this cause among others in the same hour
	Cause     uint8         // a cause.Reason, which may be only a category
	Neighbour cell.TenantID
	Short     bool // the lane held less than its reservation

	// The lists are those of a cause.Charges. They are also reported for a lane that is not late
	// yet, whose Weight is 0.
	Wait, EndedParts, OverdueParts []LatePart
	Slots                          int64 // that the workers had before the backlog
}

// LatePart is the time that one cause.Reason has added.
type LatePart struct {
	Cause  uint8
	Millis int64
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
	w.later()
	signed(w, &l.Slots)
	for _, parts := range [...]*[]LatePart{&l.Wait, &l.EndedParts, &l.OverdueParts} {
		sized(w, parts, 2)
		for i := range *parts {
			unsigned(w, &(*parts)[i].Cause)
			signed(w, &(*parts)[i].Millis)
		}
	}
}
