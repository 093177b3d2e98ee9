package schedule

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Pause stops the schedule. The first unprocessed fire time is kept in Behind, because any time in
// Next is fired.
func (s *Schedule) Pause() {
	s.Paused, s.Behind = true, s.Next
	s.Next, s.Waiting, s.Refusal = 0, 0, ""
}

// Resume continues a paused schedule. Fire times whose submission was due during the pause count as
// skipped. One that is still waiting for its spread gets its job.
func (s *Schedule) Resume(now cell.Instant) {
	first := s.Behind
	s.Paused = false
	s.Begin(now)
	if first == 0 || first > now {
		if first != 0 && s.movedAhead(now) {
			s.Next = s.unfired(first - 1)
		}
		return
	}
	s.Next = first
	if s.hasFired(first) { // by a backfill
		s.Next = s.unfired(first)
	}

	// An edit during the pause moved this run into the past, and its date is not over.
	if s.overtaken(s.Next) && (now.Sub(s.Retimed) <= Grace ||
		s.Calendar.dateOf(s.Next) == s.Calendar.localSeconds(now)/secondsPerDay) {
		s.Retimed = max(s.Retimed, now)
		return
	}
	s.Skipped += s.passOver(min(now.Add(-s.Offset), s.beginning(now)), KindSkipped)
}

// Retime accounts for the fire times of the previous rule after the calendar has changed. The new
// calendar applies from now on. Of the old fire times that are due, the latest still gets its job
// and the others count as missed, unless the new calendar has the same ones.
//
// If both calendars have one time of day, a date that had its job gets no other, and the next run
// keeps its date. That run is due at once if its new time has passed.
func (s *Schedule) Retime(now cell.Instant, previous Rule) {
	next := s.Rule
	s.Rule = previous
	if s.Paused {
		s.Resume(now)
		defer s.Pause()
	}

	dated := next.Calendar.sharesDates(previous.Calendar) && !s.recounts(next.Calendar)
	if dated {
		s.scheduled(now) // the edit must not revive a run that is already too late
	}

	s.Rule = next
	switch {
	case !dated:
		if previous.Calendar.dated() && s.movedAhead(now) {
			s.releaseDates(now)
		}
		s.splitSpans(now, previous.Calendar)
	case s.keepDates(now, previous.Calendar):
		s.Retimed = max(s.Retimed, now)
		return
	}

	s.replaceTimes(now, previous)
	s.noteRetimed(now)
}

// recounts reports whether an edit to c cannot keep the dates of a cycle.
func (s *Schedule) recounts(c Calendar) bool { return s.CycleFromSpec && c.cycle.period > 1 }

// Rezone is [Schedule.Retime] for a calendar that differs from the previous one only in its zone. A
// cycle that cannot keep its dates continues no earlier than the date of its next run.
func (s *Schedule) Rezone(now cell.Instant, previous Rule) {
	if !s.recounts(s.Calendar) {
		s.Retime(now, previous)
		return
	}

	if s.Next != 0 {
		s.Next = s.Calendar.Next(s.Calendar.on(previous.Calendar.dateOf(s.Next)) - 1)
	}
	s.noteRetimed(now)
}

// Respread keeps the job of a fire time that was waiting for the previous offset, and that a
// shorter one makes late.
func (s *Schedule) Respread(now cell.Instant, previous time.Duration) {
	if s.Next != 0 && s.Next.Add(s.Offset) < now && now <= s.Next.Add(previous) {
		s.Behind, s.Retimed = max(s.Behind, s.Next), max(s.Retimed, now)
	}
}

// replaceTimes settles the due fire times of the previous rule, and continues with the new one.
func (s *Schedule) replaceTimes(now cell.Instant, previous Rule) {
	next := s.Rule
	s.Rule = previous

	due := s.Next != 0 && s.Next <= now
	if due && previous.Calendar.agrees(next.Calendar, s.Next, now) {
		s.Rule = next
		return
	}

	if due {
		s.miss(s.latestDue(now) - 1)
	}

	// A one-off that is moved must run once, at its new time.
	keep := s.Next != 0 && s.Next <= now && previous.Calendar.times.At == 0 &&
		next.Calendar.times.At == 0 && next.Calendar.times.Start <= s.Next && s.excludeUntil(now)
	if !keep {
		s.miss(now)
	}

	s.Rule = next
	if !keep {
		s.Begin(now)
	}
}

// noteRetimed notes that all spans so far belong to earlier calendars.
func (s *Schedule) noteRetimed(now cell.Instant) {
	s.Retimed = max(s.Retimed, now)
	if n := len(s.Fired); n > 0 { // the clock may have been ahead
		s.Retimed = max(s.Retimed, s.Fired[n-1].Last)
	}
}

// splitStepsMax limits the past fire times that an edit examines.
const splitStepsMax = 512

// splitSpans opens a gap wherever the new calendar has a fire time between two of the previous one,
// so that a backfill finds it. It goes back no further than Retimed, because a span does not show
// which fire times of still earlier calendars had a job.
func (s *Schedule) splitSpans(now cell.Instant, previous Calendar) {
	steps := 0
	for i := len(s.Fired) - 1; i >= 0; i-- {
		last, first := s.Fired[i].Last, max(s.Fired[i].First, s.Retimed+1)
		for ; last <= now && steps < splitStepsMax && len(s.Fired)-i < spansMax; steps++ {
			before := previous.before(last, first)
			if before == 0 {
				break
			}
			if t := s.Calendar.Next(before); t != 0 && t < last {
				s.Fired = slices.Insert(s.Fired, i+1, Span{last, s.Fired[i].Last})
				s.Fired[i].Last = before
			}
			last = before
		}
	}
	s.limitSpans()
}

// JobEdited notes that the runs so far were made from an earlier version of the schedule's job.
func (s *Schedule) JobEdited() {
	for i, r := range s.Runs {
		s.Runs[i].Outdated = r.Count == 0
	}
}

// excludeUntil keeps a new calendar's fire times between Next and now from firing, because the job
// of Next covers that period. It reports false if later fire times have already had a job.
func (s *Schedule) excludeUntil(now cell.Instant) bool {
	span := Span{s.Next + 1, now}
	if n := len(s.Fired); n > 0 && s.Fired[n-1].First == span.First { // after an earlier edit
		s.Fired[n-1].Last = max(s.Fired[n-1].Last, now)
		return true
	} else if n > 0 && s.Fired[n-1].Last > s.Next {
		return false
	}
	if span.First <= span.Last {
		s.Fired = append(s.Fired, span)
		s.limitSpans()
	}
	return true
}

// agrees reports whether two calendars have the same fire times from first to until.
func (c Calendar) agrees(other Calendar, first, until cell.Instant) bool {
	return c.Next(first-1) == first && other.Next(first-1) == first &&
		c.latest(first, until) == other.latest(first, until) &&
		c.count(first, until) == other.count(first, until)
}

func (s *Schedule) hasFired(t cell.Instant) bool {
	return slices.ContainsFunc(s.Fired, func(span Span) bool { return span.First <= t && t <= span.Last })
}

// latestDue returns the last fire time up to until, given that Next is not later.
func (s *Schedule) latestDue(until cell.Instant) cell.Instant {
	latest := s.Next
	s.eachGap(until, func(first, last cell.Instant) { latest = s.Calendar.latest(first, last) })
	return latest
}

// eachGap calls f for each period after Next and up to until whose fire times have had no job.
// first is a fire time. Next itself may be one of an earlier calendar.
func (s *Schedule) eachGap(until cell.Instant, f func(first, last cell.Instant)) {
	for t := s.unfired(s.Next); t != 0 && t <= until; {
		last := until
		if i := slices.IndexFunc(s.Fired, func(span Span) bool { return span.First > t }); i >= 0 {
			last = min(last, s.Fired[i].First-1)
		}
		f(t, last)
		t = s.unfired(last)
	}
}

// passOver skips the fire times up to until, records them as a run of the given kind, and returns
// their number.
func (s *Schedule) passOver(until cell.Instant, kind Kind) int64 {
	if s.Next == 0 || s.Next > until {
		return 0
	}
	n := int64(1)
	s.eachGap(until, func(first, last cell.Instant) { n += s.Calendar.count(first, last) })
	s.record(Run{Time: s.Next, Kind: kind, Count: n})
	s.Next = s.unfired(until)
	return n
}
