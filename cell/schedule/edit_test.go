package schedule

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func (c *scheduleRunner) retime(calendar Calendar) {
	previous := c.Rule
	c.Calendar = calendar
	c.Retime(c.now, previous)
}

// The fire time at minute 10 waits for its spread until minute 15, and is edited at minute 12.
func TestARunThatWaitsForItsSpreadSurvives(t *testing.T) {
	for name, c := range map[string]struct {
		edit    func(*scheduleRunner)
		skipped int64
		fired   []int
	}{
		"a brief pause": {
			func(s *scheduleRunner) {
				s.Pause()
				s.runUntil(13)
				s.Resume(s.now)
			}, 0, []int{10, 20, 30},
		},
		"a long pause": {
			func(s *scheduleRunner) { s.Pause(); s.runUntil(26); s.Resume(s.now) }, 2, []int{30},
		},
		"another zone": {
			func(s *scheduleRunner) { s.retime(calendar(t, "*/10 * * * *", "Europe/Berlin")) }, 0,
			[]int{10, 20, 30},
		},
		"other times": {
			func(s *scheduleRunner) {
				s.retime(calendar(t, "11,31 * * * *", "UTC"))
			}, 0, []int{10, 31},
		},
		"other times while paused": {func(s *scheduleRunner) {
			s.Pause()
			s.retime(calendar(t, "11,31 * * * *", "UTC"))
			s.Resume(s.now)
		}, 0, []int{10, 31}},
	} {
		t.Run(name, func(t *testing.T) {
			s := everyTenMinutes(t, OverlapSkip, CatchUpOne)
			s.Offset = 5 * time.Minute
			s.runUntil(12)
			c.edit(s)
			s.runUntil(39)
			s.want(t, c.skipped, 0, c.fired...)
		})
	}
}

// The model counts the fire times of whichever calendar is in force as each minute passes.
func TestEveryFireTimeIsAccountedFor(t *testing.T) {
	var calendars []Calendar
	for _, cron := range []string{
		"*/10 * * * *", "*/5 * * * *", "3,17,41 * * * *", "@every 7m", "@hourly",
	} {
		calendars = append(calendars, calendar(t, cron, "UTC"))
	}
	rapid.Check(t, func(r *rapid.T) {
		s := everyTenMinutes(t, OverlapSkip, CatchUpOne)
		var times []int
		at := 0
		pass := func(minutes int, running bool) {
			for range minutes {
				at++
				if s.Calendar.Next(minute(at-1)) == minute(at) {
					times = append(times, at)
				}
			}
			if running {
				s.runUntil(at)
			}
			s.now = minute(at)
		}
		for range 40 {
			n := rapid.IntRange(0, 25).Draw(r, "n")
			switch rapid.IntRange(0, 8).Draw(r, "event") {
			case 0, 1:
				s.retime(rapid.SampledFrom(calendars).Draw(r, "calendar"))
			case 2, 3:
				if s.Paused {
					s.Resume(s.now)
				} else {
					s.Pause()
				}
			case 4:
				s.Offset = time.Duration(n) * 37 * time.Second
			case 5:
				s.Overlap, s.CatchUp = Overlap(1+n%4), CatchUp(1+n%3)
			case 6:
				s.refuses, s.runTime = n < 6, time.Duration(n)*time.Minute
			case 7:
				pass(4*n, false) // an outage, or a pause of the tenant
			}
			pass(rapid.IntRange(0, 12).Draw(r, "minutes"), true)
		}
		if s.Paused {
			s.Resume(s.now)
		}
		s.refuses, s.Offset, s.Overlap = false, 0, OverlapAllow
		s.Waiting = 0
		pass(0, true)
		if sum := s.Submitted + s.Skipped + s.Missed; sum != int64(len(times)) {
			r.Fatalf("%d submitted, %d skipped and %d missed of the %d fire times %v; fired %v",
				s.Submitted, s.Skipped, s.Missed, len(times), times, s.fired)
		}
		for i, fired := range s.fired {
			if !slices.Contains(times, fired) || i > 0 && fired <= s.fired[i-1] {
				r.Fatalf("fired %v of %v", s.fired, times)
			}
		}
	})
}

func TestALongPauseIsCountedBeyondTheLimit(t *testing.T) {
	s := everyTenMinutes(t, OverlapSkip, CatchUpOne)
	s.Pause()
	s.Resume(minute(30 * countMax))
	if s.Skipped != 3*countMax {
		t.Errorf("%d fire times were skipped, want %d", s.Skipped, 3*countMax)
	}
}
