package replay

import (
	"cmp"
	"math/bits"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/scene"
)

// The bounds of a digest's memory.
const (
	runningMax    = 100_000 // beyond, further attempts count as if they had not waited
	slotCountsMax = 10_000  // beyond, the last count is replaced
)

// movedAway stands for all jobs of a stream, which were withdrawn when its lane left the cell.
const movedAway = 1 << 40

// Digest condenses a period of the recording, however many jobs it has, into a bounded number of
// batches. A Joiner keeps every job instead.
type Digest struct {
	Observed

	scene    *scene.Scene
	position flight.Position
	begins   cell.Instant // of the first block
	streams  map[streamID]*Stream
	order    []*Stream
	batches  map[batchID]*Batch
	shift    int // a batch covers 1<<shift nanoseconds
	running  map[attemptID]started
	slots    []SlotCount
	past     Work
}

// Stream is a lane's jobs of one operation.
type Stream struct {
	// Scheduling is the latest job's. It has concurrency keys only if all jobs have the same.
	cell.Scheduling

	Lane      *Lane
	Operation cell.Operation
	Run       time.Duration // expected run time of an unfinished job
	Cost      cell.Cost     // expected cost of an unfinished job
	Tokens    cell.Estimate // that a job uses
	Guessed   bool          // no finished job has run this long
	Started   bool          // some job has started
	Familiar  bool          // some job finished before the period
	Patience  time.Duration // from ready to its deadline; 0 unless all jobs have one
	Late      int64         // jobs that started late or are overdue

	number    int
	described bool
	arrived   cell.Instant  // arrival of the last job
	ran, cost cell.Estimate // ran is in microseconds
	withdrawn int64         // jobs that ended while they waited
	until     cell.Instant
}

type streamID struct {
	lane      cell.Lane
	operation cell.Operation
}

// Batch is a set of jobs of similar length that became ready at even intervals from First to Last.
type Batch struct {
	Stream      *Stream
	First, Last cell.Instant
	Jobs        int64
	Run         time.Duration // of each
	Cost        cell.Cost     // of each
	Until       cell.Instant  // when those that still wait are withdrawn; 0 for never
	Expected    bool          // they are not recorded, but forecast
}

type batchID struct {
	stream, length int32 // length 0 is for jobs that have not started
	step           int64
}

type attemptID struct {
	stream *Stream
	job    uint64
}

type started struct{ ready, at cell.Instant }

// NewDigest returns an empty digest of a period, which ends at the scene's time or before.
func NewDigest(s *scene.Scene, from, to cell.Instant) *Digest {
	const shiftFirst = 20 // a millisecond
	return &Digest{
		From: from, To: to, Bounds: DefaultBounds(), byID: map[cell.Lane]*Lane{},
		scene: s, shift: shiftFirst, streams: map[streamID]*Stream{},
		batches: map[batchID]*Batch{}, running: map[attemptID]started{},
	}
}

// Add takes the next block. It returns flight.ErrDamaged for one that cannot be read.
func (d *Digest) Add(b flight.Block) error {
	if b.From.Index != d.position.Index {
		clear(d.running) // they may have ended in the gap
		if b.From.At > d.From && d.position.At < d.To {
			d.Missing += min(b.From.At, d.To).Sub(max(d.position.At, d.From))
		}
	}
	d.position, d.begins = b.To, cmp.Or(d.begins, b.From.At, 1)
	return b.Events(d.event)
}

func (d *Digest) event(e *flight.Event) {
	if e.At > d.scene.Time {
		return
	}

	switch e.Kind {
	case flight.Slots:
		d.countSlots(e.At, e.Amount)
	case flight.Lane:
		if l := d.byID[e.Lane]; l != nil && e.Is(flight.Away) {
			for _, s := range l.streams {
				s.withdrawn, s.until = movedAway, e.At
			}
		}
	case flight.Arrival, flight.Woken, flight.Start, flight.End:
		queued := e.Kind == flight.Arrival || e.Kind == flight.Woken
		switch s := d.stream(e.Lane, e.Operation); {
		case s == nil, queued && e.Sidelined:
		case queued:
			s.describe(e)
			s.arrived = e.At
			d.add(s, e.At.Add(e.Ready), 1, 0, 0)
		case e.Kind == flight.Start:
			d.start(s, e)
		default:
			d.end(s, e)
		}
	}
}

func (d *Digest) countSlots(at cell.Instant, slots int64) {
	ran := func(s *Stream) bool { return s.Started }
	if len(d.slots) == 0 && slots == 0 && slices.ContainsFunc(d.order, ran) {
		d.slots = []SlotCount{{d.From, d.scene.Slots()}} // no slot counts were recorded
	}
	switch last := len(d.slots) - 1; {
	case last >= 0 && (at > d.To || d.slots[last].Slots == slots):
	case last < 0 || at <= d.From:
		d.slots = []SlotCount{{d.From, slots}}
	default:
		d.slots = append(d.slots[:min(last+1, slotCountsMax)], SlotCount{at, slots})
	}
}

// stream returns nil for one that is left out.
func (d *Digest) stream(id cell.Lane, op cell.Operation) *Stream {
	if s := d.streams[streamID{id, op}]; s != nil {
		return s
	}

	l := d.byID[id]
	if len(d.order) == d.Bounds.StreamsMax ||
		(l != nil && len(l.streams) == d.Bounds.LaneStreamsMax) {
		d.Partial = true
		return nil
	}

	if l == nil {
		l = &Lane{ID: id, Objective: d.scene.Objective(id)}
		d.byID[id], d.Lanes = l, append(d.Lanes, l)
	}

	s := &Stream{Lane: l, Operation: op, number: len(d.order)}
	d.streams[streamID{id, op}], d.order, l.streams = s, append(d.order, s), append(l.streams, s)
	return s
}

func (s *Stream) describe(e *flight.Event) {
	keys, allExpire := s.Keys, !s.described || s.Patience > 0
	if !s.described {
		s.described, keys = true, slices.Clone(e.Keys)
	} else if !slices.Equal(keys, e.Keys) {
		keys = nil
	}
	s.Scheduling = e.Scheduling
	s.Keys, s.Sidelined, s.Patience = keys, false, 0
	if e.Deadline != 0 && allExpire {
		s.Patience = e.Deadline - e.Ready
	}
}

func (d *Digest) start(s *Stream, e *flight.Event) {
	ready := e.At.Add(min(0, e.Ready))
	s.describe(e)
	if ready >= d.begins && !e.Sidelined {
		d.add(s, ready, -1, 0, 0)
	}
	if e.Is(flight.Private) {
		return
	}

	s.Started = true
	if e.Is(flight.Resumed) || e.Sidelined { // its wait has no SLO
		ready = e.At
	}
	if len(d.running) < runningMax {
		d.running[attemptID{s, e.Job}] = started{ready, e.At}
	}

	before := s.Lane.Late
	d.waited(s.Lane, ready, e.At, 1)
	s.Late += s.Lane.Late - before
}

func (d *Digest) end(s *Stream, e *flight.Event) {
	outcome, began := engine.OutcomeKind(e.Outcome), e.At.Add(-e.Ran)
	a, known := d.running[attemptID{s, e.Job}]
	delete(d.running, attemptID{s, e.Job})
	if !known {
		a = started{began, began}
	}

	switch {
	case parks(e):
	case !e.Is(flight.Final) && e.Ready > 0:
		d.add(s, e.At.Add(e.Ready), 1, 0, 0)
	case !e.Is(flight.Final) && a.ready >= d.begins: // it keeps its place
		d.add(s, a.ready, 1, 0, 0)
	case !known && e.Ran == 0 && outcome == engine.OutcomeNone:
		s.withdrawn, s.until = s.withdrawn+1, e.At
	}

	if outcome == engine.OutcomeLoss || outcome == engine.OutcomeCrash {
		began = a.at
	}
	if e.Is(flight.Private) || (began == e.At && !outcome.Teaches()) {
		return
	}

	if outcome.Teaches() {
		s.Familiar = s.Familiar || e.At < d.From
		s.ran = s.ran.Observe(cell.Cost(e.Ran.Microseconds()))
		s.cost = s.cost.Observe(e.Cost)
		if e.Amount > 0 {
			s.Tokens = s.Tokens.Observe(cell.Cost(e.Amount))
		}
	}

	d.held(s.Lane, began, e.At)
	if outcome != engine.OutcomePreempt { // the replay preempts for itself
		d.ran(s, started{a.ready, began}, e.At.Sub(began), e.Cost)
	}
}

// ran adds an attempt to the period's work if it falls within the period.
func (d *Digest) ran(s *Stream, a started, run time.Duration, cost cell.Cost) {
	switch {
	case a.at >= d.From:
		d.add(s, a.ready, 1, max(run, time.Microsecond), cost)
	case a.at.Add(run) > d.From && len(d.past.Running) < runningMax:
		d.past.Running = append(d.past.Running, Running{s, a.at, run})
	}
}

// add counts jobs that ran, or with run 0 more or fewer that have not started.
func (d *Digest) add(s *Stream, ready cell.Instant, jobs int64, run time.Duration, cost cell.Cost) {
	if ready > d.To {
		return
	}

	id := batchID{int32(s.number), int32(bits.Len64(uint64(run))+1) / 2, int64(ready) >> d.shift}
	d.merge(id, Batch{Stream: s, First: ready, Last: ready, Jobs: jobs, Run: run, Cost: cost})
	const shiftMax = 50 // longer than any recording
	for len(d.batches) > d.Bounds.BatchesMax && d.shift < shiftMax {
		fine := d.batches
		d.batches = make(map[batchID]*Batch, len(fine))
		d.shift++
		for id, b := range fine { // order-free: sums and extremes
			id.step >>= 1
			d.merge(id, *b)
		}
	}
}

// merge adds to a batch. Until the digest is finished, Run and Cost are sums.
func (d *Digest) merge(id batchID, more Batch) {
	b := d.batches[id]
	if b == nil {
		d.batches[id] = new(more)
		return
	}
	b.First, b.Last = min(b.First, more.First), max(b.Last, more.Last)
	b.Jobs, b.Run, b.Cost = b.Jobs+more.Jobs, b.Run+more.Run, b.Cost+more.Cost
	if b.Jobs == 0 {
		delete(d.batches, id)
	}
}
