package schedule

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

var zoneNames = []string{
	"UTC", "Europe/Berlin", "America/New_York", "America/Havana", "America/Santiago",
	"Asia/Kathmandu", "Australia/Lord_Howe",
}

func dates(c Calendar, after cell.Instant, n int) (all []string) {
	for t := c.Next(after); t != 0 && len(all) < n; t = c.Next(t) {
		all = append(all, t.Time().In(c.zone()).Format("Mon 01-02"))
	}
	return all
}

// A cycle fires at the times of the equivalent daily expression, on the days that counting selects.
func TestCycleSelectsDaysByCounting(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		zone := location(t, rapid.SampledFrom(zoneNames).Draw(r, "zone"))
		n, hour := rapid.IntRange(1, 9).Draw(r, "n"), rapid.IntRange(0, 22).Draw(r, "hour")
		created := instant(t, "2027-01-01 00:00 +0000").Add(
			time.Duration(rapid.IntRange(0, 365*24).Draw(r, "created")) * time.Hour)
		weekly := rapid.Bool().Draw(r, "weekly")
		text, daily := fmt.Sprintf("@every %dd at %d:30", n, hour), fmt.Sprintf("30 %d * * *", hour)
		if weekly {
			text = fmt.Sprintf("@every %dw on Thu,sun at %02d:30", n, hour)
			daily = fmt.Sprintf("30 %d * * thu,sun", hour)
		}
		got, err := NewCalendar(Times{Cron: text, Zone: zone, Created: created})
		all, _ := NewCalendar(Times{Cron: daily, Zone: zone})
		if err != nil {
			r.Fatal(err)
		}
		after, count := created, 0
		from := created
		if weekly {
			from = cell.InstantOf(DayStart(created.Time().In(zone), zone)) - 1
		}
		for at := all.Next(from); count < 60; at = all.Next(at) {
			if count%n == 0 && at > created {
				after = got.Next(after)
				if after != at {
					r.Fatalf("%s: %v, want %v", text, after.Time().In(zone), at.Time().In(zone))
				}
			}
			if !weekly || at.Time().In(zone).Weekday() == time.Sunday {
				count++
			}
		}
	})
}

func TestCycleWeeksIgnoreTheTimeOfDay(t *testing.T) {
	created, sunday := instant(t, "2026-12-26 18:46 +0000"), instant(t, "2026-12-27 00:00 +0000")
	want := []string{"Mon 01-04", "Sat 01-09", "Mon 01-18"}
	for _, clock := range []string{"00:00", "09:00", "20:00"} {
		c, err := NewCalendar(Times{Cron: "@every 2w on mon,sat at " + clock, Created: created})
		if got := dates(c, sunday, 3); err != nil || !slices.Equal(got, want) {
			t.Errorf("at %s: %v, %v", clock, got, err)
		}
	}
}

func TestCycleCountsFromItsStart(t *testing.T) {
	berlin := location(t, "Europe/Berlin")
	c, err := NewCalendar(Times{
		Cron: "@every 2w at 09:00", Zone: berlin, Created: origin,
		Start: instant(t, "2027-03-15 00:00 +0100"),
		End:   cell.InstantOf(DayEnd(time.Date(2027, 4, 12, 0, 0, 0, 0, time.UTC), berlin)),
	})
	want := []string{"Mon 03-15", "Mon 03-29", "Mon 04-12"}
	for _, name := range zoneNames { // the tenants of a plan agree on the dates
		if got := dates(c.In(location(t, name)), 0, 9); err != nil || !slices.Equal(got, want) {
			t.Errorf("in %s: %v, %v", name, got, err)
		}
	}
}

func TestMalformedCycles(t *testing.T) {
	for _, text := range []string{
		"at", "at 09:00", "2d at", "0d at 09:00", "36h at 09:00", "d at 09:00", "9999d at 09:00",
		"2d at 24:00", "2d at 9am", "2w on mon", "3d on mon at 09:00", "2w on monday,x at 09:00",
		"2w on fri#2 at 09:00", "2d at 09:00 sharp", "-2d at 09:00",
	} {
		_, err := NewCalendar(Times{Cron: "@every " + text, Created: origin})
		if fault, ok := errors.AsType[*cell.FieldError](err); !ok || fault.Field != "cron" {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestDayFieldsCombineAsInVixieCron(t *testing.T) {
	for expression, want := range map[string]string{
		"0 0 */2 * mon":    "Mon 01-11, Mon 01-25, Mon 02-01",
		"0 0 1-7 * */2":    "Sat 01-02, Sun 01-03, Tue 01-05",
		"0 0 1-31/2 * mon": "Sun 01-03, Mon 01-04, Tue 01-05",
		"0 0 */2 * *":      "Sun 01-03, Tue 01-05, Thu 01-07",
		"0 0 13 * fri":     "Fri 01-08, Wed 01-13, Fri 01-15",
		"0 0 ? * fri":      "Fri 01-08, Fri 01-15, Fri 01-22",
	} {
		got := dates(calendar(t, expression, "UTC"), instant(t, "2027-01-01 12:00 +0000"), 3)
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: %v, want %s", expression, got, want)
		}
	}
}

func TestDayBoundsCoverEveryDay(t *testing.T) {
	for _, name := range zoneNames {
		zone := location(t, name)
		for day := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() == 2027; day = day.AddDate(0,
			0, 1) {
			start, end := DayStart(day, zone), DayEnd(day, zone)
			if start.Day() != day.Day() || end.Day() != day.Day() ||
				start.Add(-time.Second).Day() == day.Day() ||
				end.Add(time.Second).Day() == day.Day() {
				t.Fatalf("%s: from %v to %v", name, start, end)
			}
		}
	}
}

// However often and whenever its zone changes, a daily schedule runs once for each date.
func TestRezoneKeepsOneRunPerDate(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		now := instant(t, "2027-03-10 00:00 +0000")
		daily := calendar(t,
			fmt.Sprintf("30 %d * * *", rapid.IntRange(0, 22).Draw(r, "hour")), "UTC")
		s := Schedule{
			Calendar: daily, Overlap: OverlapAllow, CatchUp: CatchUpOne, Window: WindowDefault,
		}
		s.Begin(now)
		want := s.Next.Time().UTC()
		for range 24 * 25 {
			now = now.Add(time.Hour)
			if rapid.IntRange(0, 9).Draw(r, "move") == 0 {
				previous := s.Rule
				s.Calendar = daily.In(location(t, rapid.SampledFrom(zoneNames).Draw(r, "zone")))
				s.Rezone(now, previous)
			}
			if f, fires := s.Step(now); fires {
				if got := f.Time.Time().In(s.Calendar.zone()); got.YearDay() != want.YearDay() {
					r.Fatalf("fired for %v, want the date of %v", got, want)
				}
				s.Start(f, cell.JobID{1})
				want = want.AddDate(0, 0, 1)
			}
		}
		if s.Submitted < 24 || s.Missed != 0 {
			r.Fatalf("%d submitted, %d missed", s.Submitted, s.Missed)
		}
	})
}
