// Package replay turns the flight recorder's events into jobs for the simulator. Start with
// [Joiner], which keeps every job, or [Digest], which condenses them.
//
// Each attempt becomes one job, which arrives when the attempt could first have started and runs as
// long as it did. Jobs that never ran are included with an estimated run time, because another
// policy might have run them. Memory grows with the number of concurrently live jobs, not with the
// length of the recording. The Summary counts everything that is estimated or missing.
package replay

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/sim/trace"
)

// Window selects the attempts that became ready at or after From and before To. 0 is no bound.
type Window struct {
	From, To cell.Instant
	// Backlog adds those that waited or ran at From.
	Backlog bool
}

// Gap is a time for which events are missing. From is 0 before the oldest record.
type Gap struct{ From, To cell.Instant }

// Summary describes the contents of a trace.
type Summary struct {
	Begins    cell.Instant // time 0 of the trace
	Jobs      int
	Backlog   int // of them, those that came before the window
	Estimated int // of them, those that did not run to an end
	Private   int // left out: they ran on a tenant's own workers
	Lost      int // left out: they may have ended in a gap
	Gaps      []Gap
	// SlotsMin and SlotsMax are the range of the slots under which the jobs ran; 0 for unknown.
	SlotsMin, SlotsMax int64
	// NoWorkers is how long the cell had jobs and no slots, which a replay does not reproduce.
	NoWorkers time.Duration
}

// Joiner joins the events of each job.
type Joiner struct {
	window Window
	emit   func(j *trace.Job, slots int64)
	sum    Summary

	position flight.Position
	gaps     int // so far, also outside the window
	ids      int
	slots    int64 // the last count above 0, not after the window if there was one by then
	lanes    map[cell.Lane]*lane
	live     int
	kinds    map[flight.Source]*kind
	byName   map[cell.Operation]*mean

	noSlots bool         // by the last count
	counted cell.Instant // how far Summary.NoWorkers reaches
}

type lane struct {
	attempts map[uint64]*attempt // by job
	away     bool
	came     cell.Instant // from another cell
}

// attempt is one that waits or runs.
type attempt struct {
	cell.Scheduling

	kind                     *kind
	id, gaps                 int
	ready, deadline, started cell.Instant
	cost                     cell.Cost
}

// New returns a joiner that calls emit for each job, in the order of their ends, with the slots
// that the cell had then. Job ids are in the order of arrival.
func New(w Window, emit func(j *trace.Job, slots int64)) *Joiner {
	w.To = cmp.Or(w.To, math.MaxInt64)
	return &Joiner{
		window: w, emit: emit, lanes: map[cell.Lane]*lane{},
		kinds: map[flight.Source]*kind{}, byName: map[cell.Operation]*mean{},
	}
}

// Add takes the next block. It returns flight.ErrDamaged for one that cannot be read.
func (joiner *Joiner) Add(b flight.Block) error {
	joiner.reach(b.From)
	joiner.position = b.To
	return b.Events(joiner.event)
}

// Done reports whether later blocks have nothing to add.
func (joiner *Joiner) Done() bool {
	// After a gap, a job of the window may yet start whose arrival is not known.
	unseen := len(joiner.sum.Gaps) > 0 || (joiner.window.Backlog && joiner.gaps > 0)
	return joiner.position.At >= joiner.window.To && joiner.live == 0 && !unseen
}

// Finish emits the unfinished jobs. end is the cell's last log position.
func (joiner *Joiner) Finish(end flight.Position) Summary {
	if end.Index > joiner.position.Index {
		joiner.reach(end)
	}
	joiner.countOutage(max(end.At, joiner.position.At))
	var left []*attempt
	for _, l := range joiner.lanes { // order-free: sorted by unfinished
		left = slices.AppendSeq(left, maps.Values(l.attempts))
	}
	joiner.unfinished(left, max(end.At, joiner.position.At), false)
	return joiner.sum
}

// reach notes a gap unless the blocks so far end at p.
func (joiner *Joiner) reach(p flight.Position) {
	if p.Index == joiner.position.Index {
		return
	}
	joiner.gaps++
	joiner.noSlots = false
	if p.At >= joiner.window.From && joiner.position.At < joiner.window.To {
		joiner.sum.Gaps = append(joiner.sum.Gaps, Gap{joiner.position.At, p.At})
	}
}

// countOutage brings Summary.NoWorkers up to now.
func (joiner *Joiner) countOutage(now cell.Instant) {
	if joiner.noSlots && joiner.live > 0 {
		from := max(joiner.counted, joiner.window.From)
		joiner.sum.NoWorkers += max(0, min(now, joiner.window.To).Sub(from))
	}
	joiner.counted = max(joiner.counted, now)
}

func (joiner *Joiner) event(e *flight.Event) {
	joiner.countOutage(e.At)
	switch e.Kind {
	case flight.Slots:
		joiner.noSlots = e.Amount == 0
		if e.Amount > 0 && (e.At < joiner.window.To || joiner.slots == 0) {
			joiner.slots = e.Amount
		}
	case flight.Lane:
		joiner.move(joiner.lane(e.Lane), e)
	case flight.Arrival, flight.Woken:
		joiner.open(joiner.lane(e.Lane), e)
	case flight.Start:
		l := joiner.lane(e.Lane)
		if l.attempts[e.Job] == nil {
			joiner.open(l, e)
		}
		if a := l.attempts[e.Job]; a != nil {
			a.ready, a.started, a.gaps = min(a.ready, e.At), e.At, joiner.gaps
		}
	case flight.End:
		joiner.end(joiner.lane(e.Lane), e)
	}
}

func (joiner *Joiner) lane(id cell.Lane) *lane {
	l := joiner.lanes[id]
	if l == nil {
		l = &lane{attempts: map[uint64]*attempt{}}
		joiner.lanes[id] = l
	}
	return l
}

// move follows a lane to or from another cell.
func (joiner *Joiner) move(l *lane, e *flight.Event) {
	if l.away {
		l.came = e.At
	}
	l.away = e.Is(flight.Away)
	if l.away {
		joiner.unfinished(slices.Collect(maps.Values(l.attempts)), e.At, true)
		joiner.live -= len(l.attempts)
		clear(l.attempts)
	}
}

// open begins to follow an attempt, if it can be part of the window.
func (joiner *Joiner) open(l *lane, e *flight.Event) {
	ready := max(e.At.Add(e.Ready), l.came)
	if e.Kind == flight.Start && !e.Is(flight.First) && e.At >= joiner.window.To {
		return // an attempt after a lost one counts its wait from the job's arrival
	}
	if ready >= joiner.window.To || (ready < joiner.window.From && !joiner.window.Backlog) {
		return
	}

	a := &attempt{
		Scheduling: e.Scheduling, kind: joiner.kind(e.Source), ready: ready, cost: e.Cost,
		id: joiner.nextID(), gaps: joiner.gaps,
	}
	if e.Deadline != 0 {
		a.deadline = e.At.Add(e.Deadline)
	}
	if joiner.live == 0 && joiner.sum.Jobs == 0 {
		// The trace skips the quiet time before its first job.
		joiner.sum.Begins = max(joiner.window.From, min(e.At, ready))
	}
	if l.attempts[e.Job] == nil {
		joiner.live++
	}
	l.attempts[e.Job] = a
}

func (joiner *Joiner) nextID() int {
	joiner.ids++
	return joiner.ids - 1
}

func (joiner *Joiner) end(l *lane, e *flight.Event) {
	outcome := engine.OutcomeKind(e.Outcome)
	if outcome.Teaches() {
		joiner.kind(e.Source).observe(e.Ran)
	}

	a := l.attempts[e.Job]
	if a == nil {
		return
	}

	requeued := !e.Is(flight.Final) && !parks(e)
	switch {
	case outcome == engine.OutcomePreempt, e.Ran == 0 && e.Ready == 0 && requeued:
		a.started = 0 // it keeps its place; the simulated policy preempts for itself
		return
	case e.At < joiner.window.From:
	case e.Is(flight.Private):
		joiner.sum.Private++
	case e.Ran == 0 && outcome == engine.OutcomeNone: // cancelled or expired while it waited
		joiner.estimate(a, e.At, true)
	default:
		joiner.write(a, min(e.Ran, e.At.Sub(joiner.window.From)), e.Cost)
	}

	if next := e.At.Add(e.Ready); requeued && next < joiner.window.To {
		a.id, a.ready, a.started = joiner.nextID(), next, 0
		return
	}

	delete(l.attempts, e.Job)
	joiner.live--
}

// parks reports whether an attempt has ended with a wait. The job is in no queue until it is woken.
func parks(end *flight.Event) bool {
	return engine.JobState(end.State) == engine.Delayed && end.Ready == 0
}

// unfinished emits attempts that have not ended by now; withdrawn says that they never will here.
func (joiner *Joiner) unfinished(attempts []*attempt, now cell.Instant, withdrawn bool) {
	slices.SortFunc(attempts, func(a, b *attempt) int { return cmp.Compare(a.id, b.id) })
	for _, a := range attempts {
		if a.gaps != joiner.gaps {
			joiner.sum.Lost++
		} else {
			joiner.estimate(a, now, withdrawn)
		}
	}
}

func (joiner *Joiner) estimate(a *attempt, now cell.Instant, withdrawn bool) {
	if now < max(a.ready, joiner.window.From) {
		return
	}
	service := a.kind.estimate()
	if a.started != 0 {
		service = max(service, now.Sub(max(a.started, joiner.window.From)))
	}
	if withdrawn {
		a.deadline = min(cmp.Or(a.deadline, now), now)
	}
	joiner.sum.Estimated++
	joiner.write(a, service, 0)
}

func (joiner *Joiner) write(a *attempt, service time.Duration, charged cell.Cost) {
	j := trace.Job{
		Traits: a.kind.traitsWith(&a.Scheduling), ID: a.id,
		Arrival: max(0, a.ready.Sub(joiner.sum.Begins)), Service: max(time.Microsecond, service),
		Cost: min(a.cost, cell.CostMax), Actual: min(charged, cell.CostMax),
	}
	if d := a.deadline.Sub(joiner.sum.Begins); a.deadline != 0 && d < trace.TimeMax {
		j.Deadline = max(j.Arrival+time.Microsecond, d)
	}

	joiner.sum.Jobs++
	if a.ready < joiner.window.From {
		joiner.sum.Backlog++
	}

	joiner.sum.SlotsMin = min(cmp.Or(joiner.sum.SlotsMin, joiner.slots), joiner.slots)
	joiner.sum.SlotsMax = max(joiner.sum.SlotsMax, joiner.slots)
	joiner.emit(&j, joiner.slots)
}
