package replay

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/scene"
)

// Work is a cell's workload in a period, and the slots available for it.
type Work struct {
	From, To cell.Instant
	Forecast bool
	Streams  []*Stream
	Running  []Running // at From
	Batches  []Batch
	Slots    []SlotCount // the first is at From
	Bounds   Bounds
}

// Running is an attempt that holds a slot.
type Running struct {
	Stream *Stream
	Since  cell.Instant
	Run    time.Duration // in all
}

// SlotCount is the cell's slots from a time on.
type SlotCount struct {
	At    cell.Instant
	Slots int64
}

// Ready returns when the job of that number becomes ready, from 0.
func (b *Batch) Ready(job int64) cell.Instant {
	return b.First + cell.Instant(float64(b.Last-b.First)*float64(job)/float64(max(1, b.Jobs-1)))
}

// Before returns how many of the jobs become ready before a time.
func (b *Batch) Before(t cell.Instant) int64 {
	switch {
	case t <= b.First:
		return 0
	case t > b.Last:
		return b.Jobs
	}
	return max(1, int64(math.Ceil(float64(t-b.First)/float64(b.Last-b.First)*float64(b.Jobs-1))))
}

// Finish completes what was observed, and returns the period's work. Call it once.
func (d *Digest) Finish() *Work {
	d.estimate()
	d.finishRunning()
	w := &d.past
	w.Bounds = d.Bounds
	waiting := map[*Stream][]Batch{}
	for _, id := range slices.SortedFunc(maps.Keys(d.batches), compareBatches) {
		b := *d.batches[id]
		if id.length == 0 {
			waiting[b.Stream] = append(waiting[b.Stream], b)
			continue
		}
		b.Run, b.Cost = b.Run/time.Duration(b.Jobs), b.Cost/cell.Cost(b.Jobs)
		w.Batches = append(w.Batches, b)
	}

	for _, jobs := range d.scene.Queues { // a backlog may be older than what was read
		s := d.streamOf(jobs)
		older := jobs.Count - jobsOf(waiting[s])
		if s != nil && jobs.Since < d.begins && older > 0 {
			b := Batch{Stream: s, First: jobs.Since, Last: jobs.Since, Jobs: older}
			waiting[s] = slices.Insert(waiting[s], 0, b)
		}
	}

	for _, s := range d.order {
		before := s.Lane.Late
		d.finishWaiting(s, waiting[s])
		s.Late += s.Lane.Late - before
	}

	if len(d.slots) == 0 {
		d.countSlots(d.From, d.scene.Slots())
	}

	before := int64(0)
	for _, c := range d.slots {
		d.spread(&d.Slots, c.At, d.To, c.Slots-before)
		before = c.Slots
	}
	for i, slots := range d.Slots {
		d.Slots[i] = max(0, slots) // the rounded changes need not add up to exactly 0
	}

	d.findWorkers(w.Batches)
	w.From, w.To, w.Streams, w.Slots, d.batches = d.From, d.To, d.order, d.slots, nil
	return w
}

func compareBatches(a, b batchID) int {
	return cmp.Or(cmp.Compare(a.step, b.step), int(a.stream-b.stream), int(a.length-b.length))
}

func jobsOf(batches []Batch) (jobs int64) {
	for i := range batches {
		jobs += batches[i].Jobs
	}
	return jobs
}

func (d *Digest) streamOf(j scene.Jobs) *Stream {
	if j.Operation != "" {
		return d.stream(j.Lane, j.Operation)
	}
	if l := d.byID[j.Lane]; l != nil {
		return l.streams[0]
	}
	return nil
}

// estimate sets the expected run time of unfinished jobs from the latest jobs of their stream, or
// else of their operation. A job that has already run longer is assumed to be half done.
func (d *Digest) estimate() {
	slices.SortFunc(d.scene.Running, func(a, b scene.Jobs) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Lane.Tenant, b.Lane.Tenant))
	})

	for _, j := range slices.Concat(d.scene.Queues, d.scene.Running) {
		if s := d.streamOf(j); s != nil && !d.scene.ByUnit {
			s.Run = time.Duration(j.Estimate) * time.Microsecond
		}
	}

	usual := map[cell.Operation]time.Duration{}
	for _, s := range d.order {
		if s.ran.Samples > 0 {
			s.Run, s.Cost = time.Duration(s.ran.Of(0))*time.Microsecond, s.cost.Mean
			usual[s.Operation] = s.Run
		}
	}

	ages := map[*Stream][]time.Duration{}
	for _, j := range d.scene.Running {
		s := d.streamOf(j)
		ages[s] = append(ages[s], d.scene.Time.Sub(j.Since))
	}

	for _, s := range d.order {
		var age time.Duration
		if all := ages[s]; len(all) > 0 {
			age, s.Started = all[len(all)/2], true
		}
		s.Guessed = s.Run == 0 || age > 2*s.Run
		if s.Guessed {
			s.Run = max(2*age, cmp.Or(usual[s.Operation], serviceDefault))
		}
	}
}

// total returns how long an attempt is expected to run that has run for so long.
func (s *Stream) total(age time.Duration) time.Duration { return max(s.Run, 2*age-s.Run) }

func (d *Digest) finishRunning() {
	now := min(d.position.At, d.scene.Time)
	add := func(s *Stream, a started) {
		end := now
		if s.withdrawn >= movedAway && a.at < s.until { // it ended in another cell
			end = min(now, max(s.until, a.at.Add(s.Run)))
		}
		d.held(s.Lane, a.at, end)
		d.ran(s, a, s.total(end.Sub(a.at)), s.Cost)
	}
	for _, id := range slices.SortedFunc(maps.Keys(d.running), func(a, b attemptID) int {
		return cmp.Or(a.stream.number-b.stream.number, cmp.Compare(a.job, b.job))
	}) {
		add(id.stream, d.running[id])
	}

	for _, j := range d.scene.Running {
		if s := d.streamOf(j); s != nil && j.Since < d.begins {
			add(s, started{j.Since, j.Since})
		}
	}
}

// finishWaiting adds the jobs of a stream that never started. The recording does not say which were
// withdrawn, so the oldest are assumed.
func (d *Digest) finishWaiting(s *Stream, batches []Batch) {
	add := func(b Batch, from, to int64, until cell.Instant) {
		if to <= from || (until != 0 && until < d.From) {
			return
		}

		b.First, b.Last, b.Jobs = b.Ready(from), b.Ready(to-1), to-from
		b.Run, b.Cost, b.Until = s.Run, s.Cost, until
		d.past.Batches = append(d.past.Batches, b)
		end := min(cmp.Or(until, d.To), d.To)
		if s.Patience > 0 {
			end = min(end, b.First.Add(s.Patience))
		}
		if late := b.Before(end.Add(-s.Lane.Objective.Within)); late > 0 {
			d.waited(s.Lane, b.First, end, late)
		}
	}

	// Rounding can count a start in the batch beside that of its arrival.
	unmatched, withdrawn := int64(0), s.withdrawn
	for _, b := range batches {
		unmatched -= min(0, b.Jobs)
	}

	for _, b := range batches {
		if b.Jobs <= 0 {
			continue
		}
		began := min(unmatched, b.Jobs)
		gone := min(withdrawn, max(0, b.Before(s.until+1)-began))
		unmatched, withdrawn = unmatched-began, withdrawn-gone
		add(b, began, began+gone, s.until)
		add(b, began+gone, b.Jobs, 0)
	}
}
