// Package schedule decides when a schedule submits a job, and accounts for fire times that get
// none. Start with [Schedule.Step].
//
// It owns the calendar, the overlap and catch-up policies, backfills, and the offset for spread. It
// does not know the job's content or where the state is stored.
//
// # Invariants
//
// If the caller stores the state and submits the job atomically, then:
//
//   - A fire time gets at most one job, regardless of the clock. Only a backfill with Again repeats
//     one.
//   - Each fire time gets a job or counts as skipped or missed, across pauses and edits. Fire times
//     during a pause are counted when it ends.
//   - With one time of day, editing that time or the zone neither repeats, skips nor moves a date.
//   - The state and the work per step are bounded, even after a long outage.
package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// The labels that each job of a schedule gets.
const (
	LabelSchedule = "fairlead.schedule"
	LabelFireTime = "fairlead.fire-time"
)

const (
	// Grace is how late a job may be submitted and still count as on time. It covers an election, a
	// restart or a migration.
	Grace = time.Minute
	// WindowDefault is the catch-up window of a schedule that names none.
	WindowDefault = 24 * time.Hour
	// WindowMax limits the catch-up window.
	WindowMax = 365 * 24 * time.Hour
	// SpreadMax limits spread to one day, because load is tracked by second of the day.
	SpreadMax = 24 * time.Hour

	runsMax     = 10
	requestsMax = 8
	// A waiting fire time is retried after a quarter of its wait so far, within this range. Each
	// retry writes to the log.
	retryMin, retryMax = time.Second, 30 * time.Second
	// outcomeEvery limits how long a finished job goes unrecorded.
	outcomeEvery = time.Hour
)

// Overlap is the policy for a fire time while an earlier job is unfinished.
type Overlap uint8

// The overlap policies, numbered as in the API.
const (
	OverlapSkip Overlap = iota + 1
	OverlapQueue
	OverlapAllow
	OverlapCancel
)

// CatchUp selects the late fire times that still get a job.
type CatchUp uint8

// The catch-up policies, numbered as in the API.
const (
	CatchUpNone CatchUp = iota + 1
	CatchUpOne
	CatchUpAll
)

// Kind is the outcome of a fire time.
type Kind uint8

// The kinds, numbered as in the API.
const (
	KindScheduled Kind = iota + 1
	KindManual
	KindBackfill
	KindSkipped
	KindMissed
)

// Rule is a schedule's specification, with defaults filled in.
type Rule struct {
	Calendar Calendar
	Overlap  Overlap
	CatchUp  CatchUp
	Window   time.Duration
	Spread   time.Duration
	// Retention is how long a finished job is kept, or 0 if that is unknown.
	Retention time.Duration
}

// Check returns a *[cell.FieldError] for the first value that is out of range.
func (r Rule) Check() error {
	switch {
	case r.Window < Grace || r.Window > WindowMax:
		return fault("catch_up_window", "is "+cell.FormatDuration(r.Window)+", outside 1m to 365d",
			"use a value in that range, such as the default of 24h")
	case r.Spread != 0 && (r.Spread < time.Second || r.Spread > SpreadMax):
		return fault("spread", "is "+cell.FormatDuration(r.Spread)+", outside 1s to 24h",
			"use a value in that range, such as 10m")
	}
	return nil
}

// State is a schedule's persistent state.
type State struct {
	Paused bool
	// Next is the first unprocessed fire time. It is 0 while paused and after the last fire time.
	Next cell.Instant
	// Offset is how long after its fire time a job is submitted.
	Offset time.Duration
	// Behind is the end of a backlog. Fire times up to it wait for an earlier job, instead of being
	// skipped or cancelling that job. While the schedule is paused, it holds the former value of
	// Next.
	Behind cell.Instant
	// Waiting is when a fire time began to wait. Refusal is the reason, unless it waits for an
	// earlier job.
	Waiting cell.Instant
	Refusal string

	// Retimed is when an edit last moved a run or changed the calendar, or 0 if none did.
	Retimed cell.Instant

	Fired    []Span    // in order
	Runs     []Run     // oldest first
	Requests []Request // oldest first
	Backfill Backfill

	Submitted, Skipped, Missed int64
}

// Run is one job, or Count fire times in a row that got none.
type Run struct {
	Time  cell.Instant
	Kind  Kind
	Count int64
	Job   cell.JobID
	State engine.JobState // as last seen; 0 if there is no job or its outcome was missed
	// Outdated is set if the schedule's job has been edited since.
	Outdated bool
	// Stalled is set while the job only waits for a retry, or for a worker of an operation that the
	// schedule no longer uses. It is not stored.
	Stalled bool
}

func (r Run) live() bool { return r.State != 0 && !r.State.Ended() }

// Request records a call that must not take effect twice, and the job that it created, if any.
type Request struct {
	ID  string
	Job cell.JobID
}

// Firing is a job to submit, and the jobs to cancel with it.
type Firing struct {
	Time   cell.Instant
	Kind   Kind
	Cancel []cell.JobID
}

// Schedule is a rule with its state.
type Schedule struct {
	Rule
	State
	// CycleFromSpec is set while the state may reach a server that does not call [Schedule.Anchor].
	// An edit then counts a cycle of days from the start or the creation again. It is not stored.
	CycleFromSpec bool
}

// Clone returns a copy that shares no mutable state.
func (s *Schedule) Clone() Schedule {
	c := *s
	c.Fired, c.Runs = slices.Clone(s.Fired), slices.Clone(s.Runs)
	c.Requests = slices.Clone(s.Requests)
	return c
}

// Upcoming returns a *[cell.FieldError] when the rule would never fire if it began now.
func (r Rule) Upcoming(now cell.Instant) error {
	switch t := r.Calendar.times; {
	case r.Calendar.Next(r.beginning(now)) != 0:
		return nil
	case t.At != 0:
		return fault("at", fmt.Sprintf("passed %v ago", now.Sub(t.At).Round(time.Second)),
			"give a future time")
	case t.End != 0:
		return fault("end_time", "is before the next fire time", "give a later time, or none")
	default:
		return fault("cron", fmt.Sprintf("is %.60q, which matches no date", t.Cron),
			"name a day that exists in the month")
	}
}

// beginning returns the instant after which fire times count. A one-off's time may have passed
// while its request was in transit.
func (r Rule) beginning(now cell.Instant) cell.Instant {
	if r.Calendar.times.At != 0 {
		return now.Add(-Grace)
	}
	return now
}

// Begin starts a new schedule at its next fire time.
func (s *Schedule) Begin(now cell.Instant) { s.BeginAfter(now, 0) }

// BeginAfter is Begin for a schedule that took effect at since, and must ignore the fire times up
// to exclude.
func (s *Schedule) BeginAfter(since, exclude cell.Instant) {
	if len(s.Fired) > 0 && exclude != 0 { // it begins again, possibly with another calendar
		s.noteRetimed(exclude)
	}
	s.Next, s.Behind, s.Waiting, s.Refusal = s.unfired(max(s.beginning(since), exclude)), 0, 0, ""
	if s.Paused {
		s.Pause()
	}
}

// NextTimes returns up to n unprocessed fire times.
func (s *Schedule) NextTimes(n int) (times []cell.Instant) {
	for t := s.Next; t != 0; t = s.unfired(t) {
		times = append(times, t)
		if len(times) == n {
			break
		}
	}
	return times
}

// Observe updates the states of the schedule's jobs. stateOf returns 0 for a job that no longer
// exists.
func (s *Schedule) Observe(stateOf func(cell.JobID) engine.JobState) {
	for i, r := range s.Runs {
		if r.Count != 0 {
			continue
		}
		if state := stateOf(r.Job); state != 0 || r.live() {
			s.Runs[i].State = state
		}
	}
}

// Step processes due fire times until one needs a job, and returns that firing. The caller must
// then call Start or Refuse. Regular fire times precede a backfill's. If Step returns false and
// leaves Waiting set, a fire time is waiting for the jobs in Live.
func (s *Schedule) Step(now cell.Instant) (Firing, bool) {
	f, due := s.scheduled(now)
	if !due {
		f, due = s.backfilled()
	}

	switch {
	case !due:
		s.Waiting, s.Refusal = 0, ""
		return Firing{}, false
	case s.Overlap == OverlapAllow || len(s.Live()) == 0:
		return f, true
	case f.Kind == KindBackfill:
	case s.replaceable():
		f.Cancel = s.Live()
		return f, true
	case s.Overlap == OverlapQueue || f.Time <= s.Behind || s.backfillRuns():
		s.Behind = max(s.Behind, f.Time)
	case s.Overlap == OverlapCancel:
		f.Cancel = s.Live()
		return f, true
	default:
		s.Skipped++
		s.record(Run{Time: f.Time, Kind: KindSkipped, Count: 1})
		s.Next, s.Waiting, s.Refusal = s.unfired(f.Time), 0, ""
		return Firing{}, false
	}

	s.Waiting, s.Refusal = cmp.Or(s.Waiting, now), ""
	return Firing{}, false
}

// scheduled skips the fire times that the catch-up policy drops, and returns the one that is due.
func (s *Schedule) scheduled(now cell.Instant) (Firing, bool) {
	horizon := now.Add(-s.Offset)
	window := s.Window
	if s.CatchUp == CatchUpNone && s.Next > s.Behind {
		window = Grace
	}

	// A run that an edit moved into the past is late only from the time of the edit.
	if s.overtaken(s.Next) && s.Retimed <= now && horizon.Add(-window) <= s.Retimed {
		if latest := s.latestDue(horizon); latest <= s.Retimed {
			s.Behind = max(s.Behind, latest)
			return Firing{Time: s.Next, Kind: KindScheduled}, s.Next <= horizon
		}
	}

	s.miss(horizon.Add(-window) - 1)
	if s.Next == 0 || s.Next > horizon {
		return Firing{}, false
	}

	latest := s.latestDue(horizon)
	if s.CatchUp != CatchUpAll {
		s.miss(latest - 1)
	} else if latest > s.Next {
		s.Behind = latest
	}
	return Firing{Time: s.Next, Kind: KindScheduled}, s.Next != 0 && s.Next <= horizon
}

// miss counts the fire times up to until as missed.
func (s *Schedule) miss(until cell.Instant) { s.Missed += s.passOver(until, KindMissed) }

// ErrRunning is returned when a manual run is rejected because an earlier job is unfinished.
var ErrRunning = errors.New("has not finished: wait for it, cancel it, or force the run")

// Manual returns a firing for now. Unless it is forced, it returns [ErrRunning] where the
// overlap policy would skip it or make it wait.
func (s *Schedule) Manual(now cell.Instant, force bool) (Firing, error) {
	f, live := Firing{Time: now, Kind: KindManual}, s.Live()
	if s.Overlap == OverlapCancel || (s.Overlap != OverlapAllow && s.replaceable()) {
		f.Cancel = live
	} else if len(live) > 0 && s.Overlap != OverlapAllow && !force {
		return Firing{}, fmt.Errorf("the schedule's job %v %w", live[0], ErrRunning)
	}
	return f, nil
}

// Start records that a firing has its job.
func (s *Schedule) Start(f Firing, job cell.JobID) {
	for i, r := range s.Runs {
		if r.live() && slices.Contains(f.Cancel, r.Job) {
			s.Runs[i].State = engine.Cancelled
		}
	}

	s.Submitted++
	s.record(Run{Time: f.Time, Kind: f.Kind, Job: job, State: engine.Ready})
	if f.Kind == KindManual {
		return
	}

	s.Waiting, s.Refusal = 0, ""
	if f.Kind == KindBackfill {
		s.Backfill.Submitted++
		s.Backfill.Next = s.toBackfill(s.Backfill, f.Time)
	}

	s.noteFired(f.Time)
	if s.Next == f.Time {
		s.Next = s.unfired(f.Time)
	}
}

// Refuse records that a firing's job was rejected. Later steps return the firing again, for as long
// as the catch-up policy allows.
func (s *Schedule) Refuse(now cell.Instant, why string) {
	s.Waiting, s.Refusal = cmp.Or(s.Waiting, now), why
}

// Due returns when the next step is to be taken, and 0 for never.
func (s *Schedule) Due(now cell.Instant) cell.Instant {
	var due cell.Instant
	sooner := func(t cell.Instant) { due = min(cmp.Or(due, t), t) }
	if planned := s.Next.Add(s.Offset); s.Next != 0 && (s.Waiting == 0 || planned > now) {
		sooner(planned)
	}

	if s.Waiting != 0 {
		sooner(now.Add(min(max(now.Sub(s.Waiting)/4, retryMin), retryMax)))
	} else if s.Backfill.Next != 0 {
		sooner(now)
	}

	if len(s.Live()) > 0 { // record its outcome before the job is removed
		sooner(now.Add(min(max(cmp.Or(s.Retention/2, outcomeEvery), Grace), outcomeEvery)))
	}
	return due
}

// Repeated returns the job of an earlier request with that id, and whether there was one.
func (s *Schedule) Repeated(request string) (cell.JobID, bool) {
	i := slices.IndexFunc(s.Requests, func(r Request) bool { return r.ID == request })
	if i < 0 {
		return cell.JobID{}, false
	}
	return s.Requests[i].Job, true
}

// Remember notes a request for Repeated, unless it has no id.
func (s *Schedule) Remember(r Request) {
	if r.ID != "" {
		s.Requests = append(s.Requests[max(0, len(s.Requests)-requestsMax+1):], r)
	}
}

// Live returns the jobs that were unfinished when last observed.
func (s *Schedule) Live() (jobs []cell.JobID) {
	for _, r := range s.Runs {
		if r.live() {
			jobs = append(jobs, r.Job)
		}
	}
	return jobs
}

// replaceable reports whether every unfinished run is stalled and outdated. Such a run would keep
// the corrected job from running for hours.
func (s *Schedule) replaceable() bool {
	return !slices.ContainsFunc(s.Runs,
		func(r Run) bool { return r.live() && (!r.Outdated || !r.Stalled) })
}

func (s *Schedule) backfillRuns() bool {
	return slices.ContainsFunc(s.Runs, func(r Run) bool { return r.live() && r.Kind == KindBackfill })
}

// record adds a run. Live jobs are evicted last, because the overlap policy depends on them.
func (s *Schedule) record(r Run) {
	if last := len(s.Runs) - 1; r.Count != 0 && last >= 0 && s.Runs[last].Kind == r.Kind {
		s.Runs[last].Count += r.Count
		return
	}
	if len(s.Runs) >= runsMax {
		i := 0
		if s.Overlap != OverlapAllow {
			i = max(0, slices.IndexFunc(s.Runs, func(r Run) bool { return !r.live() }))
		}
		s.Runs = slices.Delete(s.Runs, i, i+1)
	}
	s.Runs = append(s.Runs, r)
}
