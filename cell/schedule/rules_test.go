package schedule

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func TestSpreadEndsBeforeEveryNextFireTime(t *testing.T) {
	load := &Load{}
	rapid.Check(t, func(r *rapid.T) {
		expression := rapid.SampledFrom([]string{
			"*/5 9-17 * * *", "0,5 9 * * *",
			"0 0,2,4,6,8,10,12,14,16,18,20,23 * * *", "0 1,4 * * *",
			"30 2,3 * * *", "0 9 * * mon,tue", "@every 7m",
		}).Draw(r, "cron")
		var s Schedule
		s.Calendar, s.Spread = calendar(t, expression, "Europe/Berlin"), SpreadMax
		now := minute(rapid.IntRange(0, 7*24*60).Draw(r, "now"))
		seed := rapid.Uint64().Draw(r, "seed")
		if rapid.Bool().Draw(r, "plan") {
			s.FixOffset(now, seed)
		} else {
			s.Place(now, load, seed)
		}
		const beforeSummerTime = 85 * 24 * 60
		at := s.Calendar.Next(minute(beforeSummerTime))
		for range 30 {
			next := s.Calendar.Next(at)
			if at.Add(s.Offset) >= next {
				r.Fatalf("an offset of %v delays %v beyond %v", s.Offset, at.Time(), next.Time())
			}
			at = next
		}
	})
}

// After one edit, a backfill finds every fire time that had no job. No number of edits and
// backfills gives a fire time two jobs.
func TestBackfillAfterEdits(t *testing.T) {
	crons := rapid.SampledFrom([]string{"0 0 * * *", "0 * * * *", "0 */6 * * *", "30 */4 * * *"})
	rapid.Check(t, func(r *rapid.T) {
		c := everyTenMinutes(t, OverlapAllow, CatchUpOne)
		c.Calendar = calendar(t, crons.Draw(r, "first"), "UTC")
		c.Begin(origin)
		now := 0
		for edit := range 4 {
			now += rapid.IntRange(1, 72).Draw(r, "hours")*60 + 1
			c.runUntil(now)
			previous := c.Rule
			c.Calendar = calendar(t, crons.Draw(r, "next"), "UTC")
			c.Retime(c.now, previous)
			from := max(origin, c.now.Add(-48*time.Hour))
			var err error
			c.Backfill, err = c.PlanBackfill(c.now, from+1, 0, false, 1000)
			if err != nil {
				r.Fatal(err)
			}
			c.runUntil(now)
			fired := map[cell.Instant]bool{}
			for _, n := range c.fired {
				if fired[minute(n)] {
					r.Fatalf("minute %d had two jobs", n)
				}
				fired[minute(n)] = true
			}
			for at := c.Calendar.Next(from); edit == 0 && at <= c.now; at = c.Calendar.Next(at) {
				if !fired[at] {
					r.Fatalf("%v had no job", at.Time())
				}
			}
		}
	})
}

func TestLocalTimeAgreesWithCron(t *testing.T) {
	for _, name := range []string{
		"Europe/Berlin", "America/New_York", "America/Santiago", "Australia/Lord_Howe",
	} {
		zone := calendar(t, "@daily", name).zone()
		change := origin.Time().In(zone)
		for range 2 {
			_, change = change.ZoneBounds()
			for d := -2 * time.Hour; d <= 2*time.Hour; d += 15 * time.Minute {
				local := time.Unix(change.Unix()+offsetAt(change), 0).UTC().Add(d)
				want := calendar(t, local.Format("4 15 2 1 *"), name).Next(origin).Time()
				if got := LocalTime(local, zone); !got.Equal(want) {
					t.Errorf("%v in %s is %v, but cron fires at %v", local, name, got.UTC(), want)
				}
			}
		}
	}
}
