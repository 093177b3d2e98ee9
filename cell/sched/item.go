package sched

import (
	"bytes"
	"cmp"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Item is a ready job as far as its turn is concerned.
type Item struct {
	cell.Scheduling

	ID        cell.JobID
	Lane      cell.Lane
	Operation cell.Operation
	Seq       uint64       // order of acceptance
	Created   cell.Instant // when it was accepted; a retry keeps its place
	Delayed   int32        // seconds after Created for which it could not run yet: it did not wait for its turn then
	Deadline  cell.Instant // 0 for none
	// Cost is what its sender says that it costs, 0 for nothing. It counts only until the tenant's jobs of the operation have told better.
	Cost  cell.Cost
	Bytes int64 // its payload, for bounding what one answer carries
}

// job is what the scheduler knows of a job that waits or is held. There may be millions: it takes
// 112 bytes, and what few jobs have is in extras.
type job struct {
	ID       cell.JobID
	Seq      uint64
	Created  cell.Instant
	Priority int32
	Delayed  int32
	bytes    int32
	at       int32 // in strand.jobs

	class     cell.Class
	Sidelined bool
	fifo      bool // its place is its order of acceptance
	parked    bool // it waits for its turn again, but its last lease has yet to be dropped
	counted   bool // as short work that came

	// mark is what its gate showed when it was added; nil when waits are not measured. By then it
	// had waited for earlier, which is negative where the mark is older than the job.
	earlierPart cell.WaitPart
	earlier     time.Duration
	mark        *mark

	owner     *tenant
	operation *operation // it may be forgotten while the job is not queued: see offers.present
	strand    *strand    // where it waits for its turn; nil when it does not
	lease     *lease     // what is held of it
	extras    *extras    // nil when all are zero
}

// extras is the fields of Item that most jobs leave empty.
type extras struct {
	cell.Scheduling // but for the fields that job has

	deadline cell.Instant
	cost     cell.Cost
}

// describe makes j the job of an item.
func (s *Scheduler) describe(j *job, it *Item, op *operation) {
	j.ID, j.Seq, j.Created, j.Priority, j.Delayed = it.ID, it.Seq, it.Created, it.Priority, it.Delayed
	j.bytes = int32(min(max(0, it.Bytes), math.MaxInt32))
	j.class, j.Sidelined = it.Lane.Class, it.Sidelined
	j.fifo, j.operation = s.everybody != nil, op
	s.dropExtras(j)
	rest := it.Scheduling
	rest.Priority, rest.Sidelined = 0, false
	if it.Deadline != 0 || it.Cost != 0 || !rest.Equal(&cell.Scheduling{}) {
		j.extras = s.spareExtras.get()
		*j.extras = extras{rest, it.Deadline, min(it.Cost, cell.CostMax)}
	}
}

func (s *Scheduler) dropExtras(j *job) {
	if j.extras != nil {
		*j.extras = extras{}
		s.spareExtras.put(j.extras)
		j.extras = nil
	}
}

// item is the reverse of describe.
func (j *job) item() Item {
	x := j.extra()
	x.Priority, x.Sidelined = j.Priority, j.Sidelined
	return Item{
		ID: j.ID, Lane: j.lane(), Operation: j.operation.name, Seq: j.Seq, Created: j.Created,
		Delayed: j.Delayed, Deadline: x.deadline, Cost: x.cost, Bytes: int64(j.bytes),
		Scheduling: x.Scheduling,
	}
}

func (j *job) extra() extras {
	if j.extras == nil {
		return extras{}
	}
	return *j.extras
}

func (j *job) lane() cell.Lane { return cell.Lane{Tenant: j.owner.node.ID(), Class: j.class} }

// head is when the job counts as having come: its head start makes it older, so that every job
// comes to the front in the end and nothing starves. Under FIFO it is the order of acceptance.
func (j *job) head() cell.Instant {
	switch {
	case j.fifo:
		return cell.Instant(j.Seq)
	case j.Priority == 0:
		return j.Created
	}
	return j.Created.Add(-time.Duration(j.Priority) * time.Second)
}

// since returns from when on the job could run.
func (j *job) since() cell.Instant { return j.Created.Add(time.Duration(j.Delayed) * time.Second) }

// waits reports whether the job waits.
func (j *job) waits() bool { return j.strand != nil || j.parked }

func (j *job) late(now cell.Instant) bool {
	return j.extras != nil && j.extras.deadline != 0 && j.extras.deadline <= now
}

// due is the deadline as far as the order goes: the last instant there is for none.
func (j *job) due() cell.Instant {
	if j.extras == nil || j.extras.deadline == 0 {
		return math.MaxInt64
	}
	return j.extras.deadline
}

// before is the order inside a lane: priority with ageing, then deadline, then age.
func (j *job) before(o *job) bool {
	if a, b := j.head(), o.head(); a != b {
		return a < b
	}
	if a, b := j.due(), o.due(); a != b {
		return a < b
	}
	return compareAge(j, o) < 0
}

// compareAge orders jobs by acceptance. Ids decide what nobody has numbered.
func compareAge(a, b *job) int {
	if a.Seq != b.Seq {
		return cmp.Compare(a.Seq, b.Seq)
	}
	return bytes.Compare(a.ID[:], b.ID[:])
}

// laneOrder is the order of jobs inside a strand.
type laneOrder struct{}

func (laneOrder) Before(a, b *job) bool { return a.before(b) }
func (laneOrder) Index(j *job) *int32   { return &j.at }
