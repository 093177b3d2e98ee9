package schedule_test

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
)

func TestRealignFollowsNewZoneRules(t *testing.T) {
	created := cell.InstantOf(time.Date(2026, 11, 1, 12, 0, 0, 0, time.UTC))
	for _, shift := range []time.Duration{-time.Hour, 0, 30 * time.Minute, time.Hour} {
		calendar := func(offset time.Duration) schedule.Calendar {
			zone := time.FixedZone("", int(offset.Seconds()))
			c, err := schedule.NewCalendar(schedule.Times{Cron: "0 9 * * *", Zone: zone})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		s := schedule.Schedule{Calendar: calendar(0)}
		s.Begin(created)
		s.Start(schedule.Firing{Time: s.Next, Kind: schedule.KindScheduled}, cell.JobID{1})
		want := s.Next.Add(-shift)
		s.Calendar = calendar(shift)
		changed := s.Realign(created)
		if changed != (shift != 0) || s.Next != want || s.Realign(created) {
			t.Errorf("shifted by %v: next is %v, want %v", shift, s.Next.Time(), want.Time())
		}
	}
}
