package remedy

import (
	"math"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

const (
	// The scheduler holds only the front of each queue. It needs over frontPerSlot jobs per slot to
	// tell a flood from a burst. Fronts shrink, down to frontMin, to total at most frontsMax jobs.
	frontPerSlot, frontMin, frontsMax = 2, 4, 50_000
	// trainingJobs is the number of each party's jobs that train the scheduler's estimates before a
	// trial, to match the cell's. Other tenants get one.
	trainingJobs = 16
)

// queue holds a stream's jobs that have not been given to the scheduler yet.
type queue struct {
	timer

	stream  *replay.Stream
	batches timeline[*cursor]
	fed     int  // jobs that wait in the scheduler
	single  bool // its starts are counted, so its jobs do not run in groups
}

// cursor is the rest of a batch.
type cursor struct {
	timer
	replay.Batch

	taken int64
}

// take returns the next jobs.
func (c *cursor) take(jobs int64) replay.Batch {
	b := c.Batch
	b.First, b.Last, b.Jobs = c.Ready(c.taken), c.Ready(c.taken+jobs-1), jobs
	c.taken += jobs
	return b
}

// fill gives the trial its work.
func (t *trial) fill() {
	t.front = t.frontSize()
	queues, budgets := map[*replay.Stream]*queue{}, budget.NewTable(t.Scene.Budgets)
	for _, s := range t.Work.Streams {
		budgeted := len(budgets.Needs(new([budget.NeedsMax]budget.Need), s.Operation, s.Budgets)) > 0
		q := &queue{stream: s, single: budgeted || t.Scene.Policy(s.Lane.ID.Tenant).Starts.Jobs > 0}
		if budgeted && s.Tokens.Samples > 0 {
			name := budget.MeanName(s.Operation, cell.ResourceTokens)
			t.sched.Observe(s.Lane.ID.Tenant, name, s.Tokens.Mean*budget.MeanScale)
		}
		queues[s], t.queues = q, append(t.queues, q)
		t.teach(q)
	}

	for _, r := range t.Work.Running {
		t.hold(queues[r.Stream], r.Since, r.Run)
	}

	for _, b := range t.Work.Batches {
		c, q := &cursor{Batch: b}, queues[b.Stream]
		c.at = c.Ready(t.groupOf(q, c) - 1)
		q.batches.Push(c)
	}

	for _, q := range t.queues {
		t.feed(q)
	}
}

// frontSize returns the number of a queue's jobs that the scheduler holds at a time.
func (t *trial) frontSize() int {
	size := frontMin + frontPerSlot*(t.slotsMax+t.slotsAdded(t.remedy))
	for ; size > frontMin; size /= 2 {
		var total int64
		for _, s := range t.Work.Streams {
			total += min(size, t.streamJobs[s])
		}
		if total <= frontsMax {
			return int(size)
		}
	}
	return frontMin
}

func (t *trial) teach(q *queue) {
	s, n := q.stream, 1
	if s.Lane == t.Affected[0] || s.Lane.ID.Tenant == t.Neighbour {
		n = trainingJobs
	}
	// A replay of the past must not use estimates that the cell did not have yet.
	for ; n > 0 && !s.Guessed && (t.Work.Forecast || s.Familiar); n-- {
		if j := t.hold(q, t.now, s.Run); j != nil {
			t.complete(j)
		}
	}
}

// groupOf returns how many of the next jobs run as one: they come and run within the grain.
func (t *trial) groupOf(q *queue, c *cursor) int64 {
	if t.Grain == 0 || q.single {
		return 1
	}
	return max(1, min(int64(t.Grain/c.Run), c.Before(c.Ready(c.taken).Add(t.Grain))-c.taken))
}

// expired returns how many jobs of a batch do not wait any more.
func expired(b *replay.Batch, now cell.Instant) int64 {
	switch {
	case b.Until != 0 && b.Until <= now:
		return b.Jobs
	case b.Stream.Patience > 0:
		return b.Before(now.Add(-b.Stream.Patience))
	}
	return 0
}

// feed gives the scheduler the queue's front, and notes when there is more.
func (t *trial) feed(q *queue) {
	for q.fed < t.front && q.batches.next() <= t.now {
		c := q.batches.First()
		if gone := expired(&c.Batch, t.now) - c.taken; gone > 0 {
			t.waited(new(c.take(gone)), t.now)
		} else {
			t.enqueue(t.newJob(q, c.take(t.groupOf(q, c))))
		}
		c.at = c.Ready(c.taken + t.groupOf(q, c) - 1)
		q.batches.Place(c, c.taken < c.Jobs)
	}
	q.at = q.batches.next()
	t.arrivals.Place(q, q.fed < t.front)
}

func (t *trial) enqueue(j *job) {
	if _, err := t.sched.Add(j.Item); err != nil {
		panic("remedy: " + err.Error()) // every stream's tenant is known
	}
	j.queue.fed++
}

// timer is a place in a timeline.
type timer struct {
	at    cell.Instant
	index int32
}

func (t *timer) place() *timer { return t }

type timed interface {
	comparable
	place() *timer
}

// timeline is a heap, the earliest first.
type timeline[T timed] struct{ cell.Heap[T, earliest[T]] }

func (t *timeline[T]) next() cell.Instant {
	if len(t.Heap) == 0 {
		return math.MaxInt64
	}
	return t.First().place().at
}

type earliest[T timed] struct{}

var _ cell.HeapOrder[*timer] = earliest[*timer]{}

func (earliest[T]) Before(a, b T) bool { return a.place().at < b.place().at }
func (earliest[T]) Index(x T) *int32   { return &x.place().index }
