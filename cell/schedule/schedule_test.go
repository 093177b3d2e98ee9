package schedule

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// origin is the first instant of 2027.
const origin = 1_798_761_600 * second

// scheduleRunner takes a schedule's steps when they are due. Its jobs run for a fixed time.
type scheduleRunner struct {
	Schedule
	now     cell.Instant
	due     cell.Instant
	runTime time.Duration
	refuses bool
	ends    map[cell.JobID]cell.Instant
	fired   []int // the fire times that got a job, in minutes since origin
	cancels int
}

// everyTenMinutes returns a cell with a schedule that was created at origin.
func everyTenMinutes(tb testing.TB, overlap Overlap, catchUp CatchUp) *scheduleRunner {
	tb.Helper()
	c := &scheduleRunner{now: origin, ends: map[cell.JobID]cell.Instant{}}
	c.Rule = Rule{
		Calendar: calendar(tb, "*/10 * * * *", "UTC"), Overlap: overlap, CatchUp: catchUp,
		Window: time.Hour,
	}
	c.Begin(origin)
	return c
}

func minute(n int) cell.Instant { return origin.Add(time.Duration(n) * time.Minute) }

// runUntil takes every step up to a minute.
func (c *scheduleRunner) runUntil(n int) {
	for c.due = c.Due(c.now); c.due != 0 && c.due <= minute(n); c.due = c.Due(c.now) {
		c.now = max(c.now, c.due)
		c.Observe(func(id cell.JobID) engine.JobState {
			if c.ends[id] > c.now {
				return engine.Leased
			}
			return engine.Succeeded
		})
		switch f, fires := c.Step(c.now); {
		case fires && c.refuses:
			c.Refuse(c.now, "no room")
		case fires:
			var id cell.JobID
			binary.BigEndian.PutUint32(id[:], uint32(len(c.ends)+1))
			for _, old := range f.Cancel {
				c.ends[old] = c.now
				c.cancels++
			}
			c.ends[id] = c.now.Add(c.runTime)
			c.fired = append(c.fired, int(f.Time.Sub(origin).Minutes()))
			c.Start(f, id)
		}
	}
	c.now = minute(n)
}

func (c *scheduleRunner) want(t *testing.T, skipped, missed int64, fired ...int) {
	t.Helper()
	if !slices.Equal(c.fired, fired) || c.Skipped != skipped || c.Missed != missed {
		t.Errorf("fired %v, skipped %d, missed %d; want %v, %d, %d",
			c.fired, c.Skipped, c.Missed, fired, skipped, missed)
	}
}

func TestOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		overlap         Overlap
		catchUp         CatchUp
		skipped, missed int64
		cancels         int
		fired           []int
	}{
		"skip":  {OverlapSkip, CatchUpAll, 4, 0, 0, []int{10, 40}},
		"allow": {OverlapAllow, CatchUpOne, 0, 0, 0, []int{10, 20, 30, 40, 50, 60}},
		"cancel": {
			OverlapCancel, CatchUpOne, 0, 0, 5, []int{10, 20, 30, 40, 50, 60},
		},
		"queue all":             {OverlapQueue, CatchUpAll, 0, 0, 0, []int{10, 20, 30}},
		"queue the latest":      {OverlapQueue, CatchUpOne, 0, 3, 0, []int{10, 30, 60}},
		"queue and no catch-up": {OverlapQueue, CatchUpNone, 0, 3, 0, []int{10, 30, 60}},
	} {
		t.Run(name, func(t *testing.T) {
			s := everyTenMinutes(t, c.overlap, c.catchUp)
			s.runTime = 25 * time.Minute
			s.runUntil(65)
			s.want(t, c.skipped, c.missed, c.fired...)
			if s.cancels != c.cancels {
				t.Errorf("%d jobs were cancelled, want %d", s.cancels, c.cancels)
			}
		})
	}
}

func TestCatchUp(t *testing.T) {
	for catchUp, fired := range map[CatchUp][]int{
		CatchUpNone: {100}, CatchUpOne: {90, 100}, CatchUpAll: {40, 50, 60, 70, 80, 90, 100},
	} {
		for _, why := range []string{"an outage", "refusals"} {
			s := everyTenMinutes(t, OverlapSkip, catchUp)
			s.runTime, s.refuses = time.Second, true
			if why == "refusals" {
				s.runUntil(95)
			}
			s.now, s.refuses = minute(95), false
			s.runUntil(105)
			s.want(t, 0, int64(10-len(fired)), fired...)
			if s.Refusal != "" || s.Waiting != 0 {
				t.Errorf("after %s it still waits: %q", why, s.Refusal)
			}
		}
	}
}

func TestALongOutageIsOneStep(t *testing.T) {
	s := everyTenMinutes(t, OverlapSkip, CatchUpOne)
	s.Calendar, s.Window = calendar(t, "@every 1s", "UTC"), WindowMax
	s.Begin(origin)
	f, _ := s.Step(minute(1_000_000))
	if f.Time != minute(1_000_000) || s.Missed != 60_000_000-1 || len(s.Runs) != 1 {
		t.Errorf("fires for %v after %d missed in %d runs", f.Time.Time(), s.Missed, len(s.Runs))
	}
}

func TestBackfillFillsTheGaps(t *testing.T) {
	s := everyTenMinutes(t, OverlapSkip, CatchUpOne)
	s.runTime = 4 * time.Minute
	pause := func(paused bool, until int) {
		s.Paused = paused
		s.Begin(s.now)
		s.runUntil(until)
	}
	s.runUntil(25)
	pause(true, 45)
	pause(false, 55)
	if _, err := s.PlanBackfill(s.now, minute(-10), 0, false, 3); err == nil {
		t.Error("4 fire times passed a bound of 3")
	}
	s.Backfill, _ = s.PlanBackfill(s.now, minute(-10), minute(999), false, 4)
	if _, err := s.PlanBackfill(s.now, origin, 0, false, 4); !errors.Is(err, ErrBackfilling) {
		t.Errorf("a second backfill: %v", err)
	}
	s.runUntil(79)
	s.want(t, 0, 0, 10, 20, 50, -10, 0, 60, 30, 70, 40) // its jobs cause no skipped fire times
	if b, _ := s.PlanBackfill(s.now, minute(-10), 0, false, 9); b.Total != 0 || len(s.Fired) != 1 {
		t.Errorf("%d are left, in %v", b.Total, s.Fired)
	}
	if b, _ := s.PlanBackfill(s.now, minute(-10), 0, true, 9); b.Total != 9 {
		t.Errorf("again has %d, want 9", b.Total)
	}
}

func TestManualRunsHonorOverlap(t *testing.T) {
	for overlap, refused := range map[Overlap]bool{
		OverlapSkip: true, OverlapQueue: true, OverlapAllow: false, OverlapCancel: false,
	} {
		s := everyTenMinutes(t, overlap, CatchUpOne)
		s.runUntil(10)
		f, err := s.Manual(s.now, false)
		_, forced := s.Manual(s.now, true)
		cancels := len(f.Cancel) == 1
		if errors.Is(err, ErrRunning) != refused || forced != nil ||
			cancels != (overlap == OverlapCancel) {
			t.Errorf("overlap %d: %v, %v; forced: %v", overlap, f, err, forced)
		}
	}
}

func TestNoFireTimeGetsTwoJobs(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		s := everyTenMinutes(t, Overlap(rapid.IntRange(1, 4).Draw(r, "overlap")),
			CatchUp(rapid.IntRange(1, 3).Draw(r, "catch-up")))
		at := 0
		for range 30 {
			n := rapid.IntRange(1, 60).Draw(r, "minutes")
			switch rapid.IntRange(0, 9).Draw(r, "event") {
			case 0:
				at -= 2 * n // the clock is set back
			case 1, 2:
				at += 3 * n // an outage
			case 3:
				s.Paused = !s.Paused && n < 20
				s.Begin(s.now)
			case 4:
				if b, err := s.PlanBackfill(s.now, minute(at-5*n), 0, false, 50); err == nil {
					s.Backfill = b
				}
			case 5:
				s.refuses, s.runTime = n < 10, time.Duration(n)*20*time.Second
			}
			s.now, at = minute(at), at+n
			s.runUntil(at)
			if len(s.Runs) > runsMax || len(s.Fired) > 2*spansMax {
				r.Fatalf("%d runs and %d spans", len(s.Runs), len(s.Fired))
			}
		}
		distinct := slices.Compact(slices.Sorted(slices.Values(s.fired)))
		if len(distinct) != len(s.fired) {
			r.Fatalf("doubled: %v", s.fired)
		}
	})
}

func TestSpreadLevelsTheLoad(t *testing.T) {
	const schedules, window = 10_000, 10 * time.Minute
	load, midnight := &Load{}, origin.Add(24*time.Hour)
	for range 500 {
		load.Add(midnight) // without spread
	}
	s := Schedule{Calendar: calendar(t, "@daily", "UTC"), Spread: window}
	for seed := range uint64(schedules) {
		s.Place(origin, load, seed)
		if s.Offset < time.Second || s.Offset >= window {
			t.Fatalf("the offset %v is in the full second, or outside the window", s.Offset)
		}
	}
	if most := slices.Max(load[1:]); most > schedules/600+2 {
		t.Errorf("%d in one second", most)
	}
	s.Calendar = calendar(t, "* * * * *", "UTC")
	s.Place(origin, load, 1)
	if s.Offset >= time.Minute {
		t.Errorf("the offset %v reaches the following fire time", s.Offset)
	}
}
