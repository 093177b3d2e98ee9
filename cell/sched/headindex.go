package sched

import (
	"bytes"
	"cmp"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// headsScanned is the number of queue heads up to which a decision compares them all.
const headsScanned = 64

// headIndex orders the queues of a lane that has had more than headsScanned, so that a tenant with
// thousands of queued operations does not slow down every decision. It has a heap for each rank,
// with the queues that have a top. A search visits only the queues that precede its result and that
// the worker cannot run.
type headIndex [headroom.Bulk + 1]cell.Heap[*headEntry, entryOrder]

// headEntry is a queue's place in the index. It copies the sort key of the queue's next job,
// because that job is removed before the index is updated.
type headEntry struct {
	queue *queue
	key   headKey
	rank  headroom.Rank
	at    int32
}

// headKey sorts like [job.before].
type headKey struct {
	head, due cell.Instant
	seq       uint64
	id        cell.JobID
}

func headKeyOf(j *job) headKey { return headKey{j.head(), j.due(), j.Seq, j.ID} }

type entryOrder struct{}

func (entryOrder) Before(a, b *headEntry) bool {
	x, y := &a.key, &b.key
	c := cmp.Or(cmp.Compare(x.head, y.head), cmp.Compare(x.due, y.due), cmp.Compare(x.seq, y.seq))
	return c < 0 || c == 0 && bytes.Compare(x.id[:], y.id[:]) < 0
}
func (entryOrder) Index(e *headEntry) *int32 { return &e.at }

// indexHeads creates the lane's index once the lane has enough queues.
func (l *lane) indexHeads() {
	if l.index != nil || len(l.queues) <= headsScanned {
		return
	}
	l.index = &headIndex{}
	for _, q := range l.queues {
		q.reindex()
	}
}

// reindex updates the lane's index, if it has one, after the queue's next job or rank changed.
func (q *queue) reindex() {
	if q.lane.index != nil {
		q.lane.index.place(q, q.top != nil && q.top.len() > 0)
	}
}

func (x *headIndex) place(q *queue, in bool) {
	if q.entry == nil {
		q.entry = &headEntry{queue: q}
	}
	e := q.entry
	if e.rank != q.rank {
		x[e.rank].Place(e, false)
		e.rank = q.rank
	}
	if in {
		e.key = headKeyOf(q.top.head())
	}
	x[e.rank].Place(e, in)
}

// best returns the first runnable job with rank up to most among the offered queues, or nil.
func (x *headIndex) best(most headroom.Rank, offered func(*queue) bool) *job {
	var best *headEntry
	for _, heap := range x[:most+1] {
		best = searchHeads(heap, 0, best, offered)
	}
	if best == nil {
		return nil
	}
	return best.queue.top.head()
}

// searchHeads returns the first usable entry in the subtree at i if it precedes best, or else best.
func searchHeads(heap []*headEntry, i int, best *headEntry, offered func(*queue) bool) *headEntry {
	if i >= len(heap) || best != nil && !(entryOrder{}).Before(heap[i], best) {
		return best
	}
	if q := heap[i].queue; q.offers() && q.top.len() > 0 && offered(q) {
		return heap[i]
	}
	return searchHeads(heap, 2*i+2, searchHeads(heap, 2*i+1, best, offered), offered)
}

// checkHeads verifies that the index has exactly the queues with a top, under their present keys.
func (l *lane) checkHeads(f *violations) {
	if l.index == nil {
		return
	}
	stray := 0
	for _, heap := range l.index {
		f.err(checkHeap(heap, "queue heads"))
		stray += len(heap)
	}
	for _, q := range l.queues {
		if q.top == nil {
			continue
		}
		stray--
		if e := q.entry; e == nil || !l.index[q.rank].Has(e) || e.key != headKeyOf(q.top.head()) {
			f.add("the queue of %s is out of date in its lane's index", q.operation.name)
		}
	}
	if stray != 0 {
		f.add("a lane's index has %d entries too many", stray)
	}
}
