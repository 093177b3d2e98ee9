package scheduleservice

import (
	"context"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
)

const (
	// realignEvery is how often a leader checks stored fire times against its time zone rules. The
	// rules are fixed while it runs, but migrations and restores bring in other cells' schedules.
	realignEvery = 30 * time.Minute
	// The check reads realignPage schedules at a time, and pauses for realignPause per schedule.
	realignPage  = 64
	realignPause = 200 * time.Microsecond
)

// realignSchedules corrects fire times that were computed with other time zone rules, until ctx is
// done. A firing checks its own time too, but that is too late for a time that moved earlier.
func (s *Service) realignSchedules(ctx context.Context) {
	tick := time.NewTicker(realignEvery)
	defer tick.Stop()
	for {
		var lanes []cell.Lane
		s.replica.View(func(v replica.View) {
			for _, kind := range []engine.ObjectKind{engine.ObjectSchedule, engine.DuePlanSchedule} {
				v.State.DueLanes(kind, math.MaxInt64, func(l *engine.Lane) bool {
					lanes = append(lanes, l.ID)
					return true
				})
			}
		})
		for _, id := range lanes {
			s.realignLane(ctx, id)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) realignLane(ctx context.Context, id cell.Lane) {
	for from := ""; ctx.Err() == nil; {
		var page []scheduleObject
		s.replica.View(func(v replica.View) {
			if l := v.State.Lane(id); l != nil {
				l.Objects(engine.ObjectSchedule, from, func(o *engine.Object) bool {
					page = append(page, copyScheduleObject(o))
					return len(page) < realignPage
				})
			}
		})
		for _, o := range page {
			if x := decodeSchedule(o); x.fault == nil && x.Realign(x.updated) {
				_ = s.commitSchedule(ctx, x.change(s.timeOfDay())) // the next pass tries again
				s.Wake()
			}
			from = o.id + "\x00"
		}
		select {
		case <-time.After(time.Duration(len(page)) * realignPause):
		case <-ctx.Done():
		}
		if len(page) < realignPage {
			return
		}
	}
}
