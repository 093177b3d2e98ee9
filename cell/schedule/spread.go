package schedule

import (
	"math/rand/v2"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	secondsPerDay = 24 * 60 * 60
	// choices is how many seconds are compared. The best of a few random ones leaves the fullest
	// second close to the mean (Azar, Broder, Karlin and Upfal, "Balanced Allocations", 1994).
	choices = 32
)

// Load counts the schedules of a cell by the second of the day in which they next submit a job.
type Load [secondsPerDay]int32

func (l *Load) at(t cell.Instant) *int32 { return &l[max(t, 0)/second%secondsPerDay] }

// Add counts a schedule that submits at t.
func (l *Load) Add(t cell.Instant) { *l.at(t)++ }

// Place chooses the offset of a schedule with spread, and counts it in the load. The offset is less
// than the shortest interval between fire times.
func (s *Schedule) Place(now cell.Instant, load *Load, seed uint64) {
	first, window := s.Calendar.Next(s.beginning(now)), s.spreadWindow(now)
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range choices {
		offset := time.Duration(random.Int64N(max(1, window.Milliseconds()))) * time.Millisecond
		if i == 0 || *load.at(first.Add(offset)) < *load.at(first.Add(s.Offset)) {
			s.Offset = offset
		}
	}
	load.Add(first.Add(s.Offset))
}

// FixOffset gives a schedule the offset that a uniformly distributed hash selects within the
// spread. Unlike Place, it gives the same offset in every cell.
func (s *Schedule) FixOffset(since cell.Instant, hash uint64) {
	milliseconds := uint64(max(1, s.spreadWindow(since).Milliseconds()))
	s.Offset = time.Duration(hash%milliseconds) * time.Millisecond //nolint:gosec // below the spread
}

// spreadWindow returns the spread, shortened so that it always ends before the next fire time.
func (r Rule) spreadWindow(now cell.Instant) time.Duration {
	c := r.Calendar
	switch {
	case c.every != 0:
		return min(r.Spread, c.every)
	case c.fields == nil || r.Spread <= time.Minute:
		return r.Spread
	}

	window := min(r.Spread, c.shortestLocalGap())

	// One of the next two clock changes is the start of daylight saving time, which shortens a gap.
	at := max(now, c.times.Start).Time().In(c.zone())
	for range 2 {
		_, at = at.ZoneBounds()
		if at.IsZero() {
			break
		}

		change := cell.InstantOf(at)
		for t := c.Next(change.Add(-window)); t != 0 && t <= change; {
			next := c.Next(t)
			if next != 0 {
				window = min(window, next.Sub(t))
			}
			t = next
		}
	}
	return window
}

// shortestLocalGap returns the shortest interval between the times of day of a cron expression, as
// if it fired every day.
func (c Calendar) shortestLocalGap() time.Duration {
	const minutesPerDay = secondsPerDay / 60
	gap, last := minutesPerDay, -minutesPerDay
	for m := range 2 * minutesPerDay {
		if c.fields.Hour>>(m/60%24)&1 == 1 && c.fields.Minute>>(m%60)&1 == 1 {
			gap, last = min(gap, m-last), m
		}
	}
	return time.Duration(gap) * time.Minute
}
