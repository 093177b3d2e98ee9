package schedule

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// DayStart returns the first instant of date's day in a zone. It differs from midnight where
// daylight saving time skips or repeats midnight.
func DayStart(date time.Time, zone *time.Location) time.Time {
	year, month, day := date.Date()
	return LocalTime(time.Date(year, month, day, 0, 0, 0, 0, time.UTC), zone)
}

// LocalTime returns when a zone's clocks first reach a time, which is given as if it were UTC. As
// for a cron expression, that is the clock change if the time is skipped, and the first occurrence
// if it is repeated. [time.Date] guarantees neither.
func LocalTime(local time.Time, zone *time.Location) time.Time {
	for t := local.Add(-secondsPerDay * time.Second).In(zone); ; {
		at := local.Add(-time.Duration(offsetAt(t)) * time.Second).In(zone)
		_, change := t.ZoneBounds()
		switch {
		case at.Before(t):
			return t
		case !change.After(t) || at.Before(change):
			return at
		}
		t = change
	}
}

// DayEnd returns the last second of date's day in a zone.
func DayEnd(date time.Time, zone *time.Location) time.Time {
	year, month, day := date.Date()
	return DayStart(time.Date(year, month, day+1, 0, 0, 0, 0, time.UTC), zone).Add(-time.Second)
}

// In returns the calendar with the same local times and dates in another zone. A start or an end
// that is the boundary of a day stays the boundary of that day. Intervals and single times do not
// depend on the zone.
func (c Calendar) In(zone *time.Location) Calendar {
	if c.fields == nil {
		return c
	}
	move := func(bound *cell.Instant, boundary func(time.Time, *time.Location) time.Time) {
		if t := bound.Time().In(c.zone()); *bound != 0 && t.Equal(boundary(t, c.zone())) {
			*bound = cell.InstantOf(boundary(t, zone))
		}
	}
	move(&c.times.Start, DayStart)
	move(&c.times.End, DayEnd)
	c.times.Zone = zone
	return c
}

// Bounds returns the start and the end of the calendar, each 0 if there is none.
func (c Calendar) Bounds() (start, end cell.Instant) { return c.times.Start, c.times.End }
