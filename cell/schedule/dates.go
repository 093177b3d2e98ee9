package schedule

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A calendar with one time of day stands for its dates: an edit moves each run to the new time on
// the same local date. Dates are counted in days since 1970, as in dayCycle.

const oneDay = secondsPerDay * time.Second

// timeOfDay returns the seconds after midnight at which the calendar fires, if it has only one such
// time.
func (c Calendar) timeOfDay() (seconds int64, ok bool) {
	const everyMinute = 1<<60 - 1
	if c.fields == nil {
		return 0, false
	}

	hours, minutes := c.fields.Hour&everyHour, c.fields.Minute&everyMinute
	return int64(bits.TrailingZeros64(hours)*60+bits.TrailingZeros64(minutes)) * 60,
		bits.OnesCount64(hours) == 1 && bits.OnesCount64(minutes) == 1
}

func (c Calendar) dated() bool {
	_, ok := c.timeOfDay()
	return ok
}

// localSeconds returns what the zone's clocks show at t, in seconds since 1970.
func (c Calendar) localSeconds(t cell.Instant) int64 {
	local := t.Time().In(c.zone())
	return local.Unix() + offsetAt(local)
}

// dateOf returns the date that a fire time stands for. A clock change or new zone rules may have
// pushed the fire time itself across midnight.
func (c Calendar) dateOf(t cell.Instant) int64 {
	seconds, ok := c.timeOfDay()
	if !ok {
		return c.localSeconds(t) / secondsPerDay
	}
	return (c.localSeconds(t) - seconds + secondsPerDay/2) / secondsPerDay
}

// on returns the calendar's time of day on a date, whether or not it fires on that date.
func (c Calendar) on(date int64) cell.Instant {
	seconds, _ := c.timeOfDay()
	return cell.InstantOf(LocalTime(time.Unix(date*secondsPerDay+seconds, 0).UTC(), c.zone()))
}

// include shifts the cycle so that it selects a date.
func (c *dayCycle) include(date int64) {
	c.origin = date
	if c.selected == daysPerWeek {
		c.origin -= (date + int64(time.Thursday-time.Monday)) % daysPerWeek // 1970 began on a Thursday
	}
}

// Anchor aligns a cycle of days or weeks with the schedule's own fire times. Call it after
// computing the rule again from an unchanged spec, because the spec no longer tells which dates the
// cycle has once its time of day or its zone was edited.
func (s *Schedule) Anchor() {
	t := s.Next
	if s.Paused {
		t = s.Behind
	}

	if n := len(s.Fired); t == 0 && n > 0 && s.Fired[n-1].Last > s.Retimed {
		t = s.Fired[n-1].Last
	}
	if t == 0 || s.Calendar.cycle.period == 0 || s.inherited(t) {
		return
	}

	// Up to 0.18.0, a change of zone during a pause left Behind in the previous zone.
	if date := s.Calendar.dateOf(t); s.Calendar.on(date).Sub(t).Abs() <= zoneShiftMax {
		s.Calendar.cycle.include(date)
	}
}

// inherited reports whether an unprocessed fire time is one of an earlier calendar; see
// excludeUntil.
func (s *Schedule) inherited(t cell.Instant) bool {
	return slices.ContainsFunc(s.Fired, func(span Span) bool { return span.First == t+1 })
}

// overtaken reports whether t is the run of a date whose time had passed at the last edit.
func (s *Schedule) overtaken(t cell.Instant) bool {
	return t != 0 && t <= s.Retimed && s.Calendar.dated() && !s.inherited(t)
}

// sharesDates reports whether the runs of a previous calendar can be matched to c's by their dates.
// That includes an interval of whole days that is given a time of day.
func (c Calendar) sharesDates(previous Calendar) bool {
	interval := time.Duration(max(c.cycle.period, 1)) * oneDay
	return c.dated() && (previous.dated() || previous.every == interval)
}

// continueCycle keeps the dates of the previous cycle, unless the edit names another interval,
// other weekdays or another start. next is the previous calendar's next fire time, or 0.
func (c *Calendar) continueCycle(previous Calendar, next cell.Instant) {
	was, is := previous.times, c.times
	sameStart := was.Start == is.Start && (is.Start != 0 || was.Created == is.Created) ||
		was.Start != 0 && previous.localSeconds(was.Start) == c.localSeconds(is.Start)

	switch {
	case !sameStart:
	case previous.every != 0:
		if next != 0 && c.cycle.selected == 1 {
			c.cycle.include(previous.dateOf(next))
		}
	case previous.cycle.period == c.cycle.period && previous.cycle.selected == c.cycle.selected &&
		previous.fields.Dow == c.fields.Dow:
		c.cycle = previous.cycle
	}
}

// withTimeOf returns a calendar with the dates of c, and the time of day and the zone of other.
func (c Calendar) withTimeOf(other Calendar) Calendar {
	if c.fields == nil {
		return other // sharesDates has compared the intervals
	}

	fields := *c.fields
	fields.Hour, fields.Minute = other.fields.Hour, other.fields.Minute
	c.fields, c.times.Zone, c.times.Start, c.times.End = &fields, other.times.Zone, 0, 0
	return c
}

// keepDates moves the schedule's history and its next run to the new time of day and zone. It
// reports false, and leaves Next alone, if the new calendar lacks the date of that run.
func (s *Schedule) keepDates(now cell.Instant, previous Calendar) bool {
	s.Calendar.continueCycle(previous, s.Next)
	move := func(t cell.Instant) cell.Instant {
		if date := previous.dateOf(t); previous.every != 0 || previous.on(date) == t {
			return s.Calendar.on(date)
		}
		return t // it belongs to a still earlier calendar
	}

	// Far to the west, the day before the latest run may not have begun yet.
	after := now
	if n := len(s.Fired); n > 0 && s.Fired[n-1].Last < s.Next {
		after = max(now, move(s.Fired[n-1].Last))
	}

	// The same holds for the days before a schedule's first run. Zones differ by less than two days.
	owed, moved := move(s.Next), previous.withTimeOf(s.Calendar)
	if len(s.Fired) == 0 && previous.zone().String() != s.Calendar.zone().String() {
		for t := moved.Next(now); t != 0 && t < min(owed, now.Add(2*oneDay)); t = moved.Next(t) {
			after = t
		}
	}

	s.moveSpans(move)
	s.splitSpans(after, moved)

	if s.Next == 0 || s.inherited(s.Next) || s.Calendar.Next(owed-1) != owed {
		return false
	}

	if s.Behind >= s.Next {
		s.Behind = move(s.Behind)
	} else {
		s.Behind = 0
	}

	s.Next = s.unfired(min(after, owed-1))
	if s.Next > now {
		s.Waiting, s.Refusal = 0, ""
	}
	return true
}

// moveSpans moves the ends of all spans, and joins those that then overlap.
func (s *Schedule) moveSpans(move func(cell.Instant) cell.Instant) {
	for i, span := range s.Fired {
		first, last := move(span.First), move(span.Last)
		s.Fired[i] = Span{min(first, last), last}
	}

	slices.SortFunc(s.Fired, func(a, b Span) int { return cmp.Compare(a.First, b.First) })
	for i := len(s.Fired) - 2; i >= 0; i-- {
		for i+1 < len(s.Fired) && s.Fired[i+1].First <= s.Fired[i].Last {
			s.Fired[i+1].Last = max(s.Fired[i].Last, s.Fired[i+1].Last)
			s.closeGap(i)
		}
	}
}

// movedAhead reports whether keepDates has marked future times as fired. Those differ from times
// that really had a job while the clock was ahead.
func (s *Schedule) movedAhead(now cell.Instant) bool {
	n := len(s.Fired)
	return n > 0 && s.Fired[n-1].Last > now &&
		!slices.ContainsFunc(s.Runs, func(r Run) bool { return r.Time > now })
}

// releaseDates frees the future times that keepDates has marked, for a calendar that fires several
// times a day.
func (s *Schedule) releaseDates(now cell.Instant) {
	s.Fired = slices.DeleteFunc(s.Fired, func(span Span) bool { return span.First > now })
	if n := len(s.Fired); n > 0 {
		s.Fired[n-1].Last = min(s.Fired[n-1].Last, now)
	}
}
