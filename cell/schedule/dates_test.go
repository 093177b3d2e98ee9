package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// reload computes the calendar again, as the server does whenever it reads a schedule.
func (c *scheduleRunner) reload(t *testing.T) {
	t.Helper()
	var err error
	if c.Calendar, err = NewCalendar(c.Calendar.times); err != nil {
		t.Fatal(err)
	}
	c.Anchor()
}

// datesFired formats the fire times from index first on, in the calendar's zone.
func (c *scheduleRunner) datesFired(first int, layout string) (dates []string) {
	for _, m := range c.fired[first:] {
		dates = append(dates, minute(m).Time().In(c.Calendar.zone()).Format(layout))
	}
	return dates
}

// However its time of day, zone and spread are edited, a schedule has one run on each date of its
// first calendar.
func TestEditsKeepOneRunPerDate(t *testing.T) {
	const minutesPerDay = 24 * 60
	forms := []string{
		"%[2]d %[1]d * * *", "%[2]d %[1]d * * fri", "%[2]d %[1]d * * mon-fri", "%[2]d %[1]d 1,L * *",
		"@every 3d at %02d:%02d", "@every 1w at %02d:%02d", "@every 2w on mon,sun at %02d:%02d",
	}
	zones := []string{
		"UTC", "Europe/Berlin", "America/New_York", "Asia/Tokyo", "Asia/Kathmandu",
		"Australia/Lord_Howe", "America/Santiago", "Pacific/Kiritimati", "Pacific/Pago_Pago",
	}
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		form := forms[r.IntN(len(forms))]
		draw := func() Calendar {
			return calendar(t, fmt.Sprintf(form, r.IntN(24), 30*r.IntN(2)), zones[r.IntN(len(zones))])
		}

		s := everyTenMinutes(t, OverlapSkip, CatchUp(1+r.IntN(3)))
		first, at := draw(), r.IntN(300*minutesPerDay)
		s.Calendar, s.now, s.runTime = first, minute(at), time.Second
		s.Begin(s.now)
		begin := s.Next
		at = int(begin.Sub(origin).Minutes())

		var got []string
		run := func(minutes int) {
			n := len(s.fired)
			at += minutes
			s.reload(t)
			s.runUntil(at)
			got = append(got, s.datesFired(n, time.DateOnly)...)
		}

		run(1)
		for range 30 {
			paused, spread := r.IntN(4) == 0 && s.Next > s.now, s.Offset
			if paused {
				s.Pause()
				s.reload(t)
			}
			if r.IntN(4) > 0 {
				s.retime(draw())
			}

			s.Offset = time.Duration(r.IntN(2)*r.IntN(300)) * time.Minute
			s.Respread(s.now, spread)
			if paused {
				s.reload(t)
				s.Resume(s.now)
			}
			run(1 + r.IntN(1+r.IntN(4)*minutesPerDay))
		}
		run(40 * minutesPerDay)

		var want []string
		for next := begin; len(want) < len(got); next = first.Next(next) {
			want = append(want, next.Time().In(first.zone()).Format(time.DateOnly))
		}
		if !slices.Equal(got, want) || s.Skipped+s.Missed != 0 {
			t.Fatalf("seed %d, %s: %d skipped, %d missed, and runs on\n%v, want\n%v",
				seed, first.times.Cron, s.Skipped, s.Missed, got, want)
		}

		if b, err := s.PlanBackfill(s.now, begin.Add(2*oneDay), 0, false, 1000); b.Total != 0 {
			t.Fatalf("seed %d: a backfill would repeat %d dates (%v)", seed, b.Total, err)
		}
	}
}

// The schedule is created on Friday the 1st at midnight, and edited at noon.
func TestEditsAtNoon(t *testing.T) {
	for _, c := range []struct{ edits, want string }{
		{"0 9 * * *; 0 15 * * *", "1 09, 2 15, 3 15"},
		{"0 15 * * *; 0 9 * * *", "1 09, 2 09, 3 09"},
		{"0 9 * * *; 0 15 * * mon-fri", "1 09, 4 15, 5 15"},
		{"0 15 * * fri; 0 9 * * sat", "2 09, 9 09, 16 09"},
		{"0 0 * * *; 0 15 * * *", "1 15, 2 15, 3 15"},
		{"0 9 * * *; 0 15 * * *; 0 * * * *", "1 09, 1 13, 1 14"},
		{"0 9,17 * * *; 0 10,18 * * *", "1 09, 1 18, 2 10"},
		{"@every 7d; @every 1w at 00:00", "8 00, 15 00, 22 00"},
		{"@every 1w at 15:00; @every 1w at 00:00", "1 00, 8 00, 15 00"},
	} {
		edits := strings.Split(c.edits, "; ")
		s := everyTenMinutes(t, OverlapSkip, CatchUpNone)
		s.Calendar = calendar(t, edits[0], "UTC")
		s.Begin(origin)
		s.runUntil(12 * 60)

		for _, cron := range edits[1:] {
			s.retime(calendar(t, cron, "UTC"))
			s.reload(t)
		}

		s.runUntil(22 * 24 * 60)
		if got := strings.Join(s.datesFired(0, "2 15")[:3], ", "); got != c.want {
			t.Errorf("%s: fired at %s, want %s", c.edits, got, c.want)
		}
	}
}

// A server without Anchor would replace a next run that the spec lacks, and could lose it.
func TestCycleFromSpecStoresTheSpecsDates(t *testing.T) {
	for name, c := range map[string]struct {
		cron, zone string
		edit       func(*Schedule, cell.Instant, Rule)
	}{
		"time": {"@every 1w at 00:00", "UTC", (*Schedule).Retime},
		"zone": {"@every 1w at 03:00", "Asia/Tokyo", (*Schedule).Rezone},
	} {
		s := everyTenMinutes(t, OverlapSkip, CatchUpOne)
		s.Calendar, s.CycleFromSpec = calendar(t, "@every 1w at 03:00", "UTC"), true
		s.Begin(origin)
		s.runUntil(12 * 60)

		previous, spec := s.Rule, calendar(t, c.cron, c.zone)
		s.Calendar = spec
		c.edit(&s.Schedule, s.now, previous)
		if spec.Next(s.Next-1) != s.Next {
			t.Errorf("%s: the spec lacks the next run, %v", name, s.Next.Time())
		}
	}
}

func TestAnchorIgnoresATimeOfAnotherZone(t *testing.T) {
	spec := calendar(t, "@every 1w at 09:00", "Asia/Tokyo")
	first := spec.Next(origin)
	s := Schedule{Calendar: spec, Paused: true, Behind: first.Add(14 * time.Hour)}
	s.Anchor()
	if got := s.Calendar.Next(origin); got != first {
		t.Errorf("the first run moved from %v to %v", first.Time(), got.Time())
	}
}
