package measure

import (
	"iter"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// Late is a lane that had late jobs in a round, or a backlog that is not late yet.
type Late struct {
	Lane cell.Lane
	cause.Diagnosis
	cause.Charges
	Jobs, Overdue int64 // Jobs includes Overdue
	PPM           int64 // the SLO's target, in parts per million
	Oldest        time.Duration
	Slots         float64 // that its workers had before the backlog
	Short         bool    // it held less than its reservation
}

// Late returns the lanes that have a ledger. Call it after Decide. It may run concurrently with
// events.
func (r *Round) Late() iter.Seq[Late] {
	return func(yield func(Late) bool) {
		for i, class := range cell.Classes() {
			for _, data := range r.classes[i].lanes {
				if data.inquiry == nil {
					continue
				}

				// Slots are briefly empty between jobs, which does not breach the reservation.
				const enough = 0.9
				due := min(float64(data.claim.Reservation)/r.classes[i].slotCost, data.demand)
				if !yield(Late{
					Lane:      cell.Lane{Tenant: data.tenant.id, Class: class},
					Diagnosis: data.inquiry.reported(),
					Charges:   data.inquiry.charges,
					Jobs:      data.late,
					Overdue:   data.overdue,
					PPM:       data.ppm,
					Oldest:    data.longest,
					Slots:     data.fleet,
					Short:     data.late > 0 && !data.limited && max(data.used, data.slots) < enough*due,
				}) {
					return
				}
			}
		}
	}
}
