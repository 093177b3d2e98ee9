package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// Ordering is the part of Links that puts a job in a sequence or under a unique key.
//
// The records decide everything, and the indexes only find them. An import can therefore deliver
// jobs in any order.
type Ordering struct {
	// Sequence names the jobs of a lane that run one at a time, in the order of their places. The
	// first unfinished one is the head. The job must also have the sequence's SequenceKey.
	Sequence string
	// Unique names at most one job of a lane and operation that is waiting and has never started.
	// A second job is a duplicate of the first, unless it has Replace.
	Unique  string
	Replace bool
	// DelayMax limits NotBefore, counted from the arrival of the first job that this one replaces.
	// 0 is no limit.
	DelayMax time.Duration
	// Burst is set if DelayMax is only the default, and then applies instead.
	Burst *Burst

	// The state sets the rest.

	// Behind is set until the job becomes the head of its sequence.
	Behind bool
	// Spared is set if the job was running or had finished when ReplacedBy arrived, and so was not
	// cancelled. It does not start again.
	Spared bool
	// Place is the acceptance number that a retry gave the job, or 0 if its place is Job.Seq.
	Place uint64
	// ReplacedBy is the job's successor under its unique key.
	ReplacedBy cell.JobID
}

const (
	// ReplacedRetention is the longest that a replaced job is kept.
	ReplacedRetention = 3 * time.Minute
	// orderingBytes approximates the memory of an index and of settings that a job does not share.
	orderingBytes = 256
	// orderingEntryBytes approximates their size in the log, with the concurrency key.
	orderingEntryBytes = 64
	// shapesCompared is how many predecessors in its sequence a job may share its settings with.
	shapesCompared = 3
)

// SequenceKey returns the concurrency key of a sequence's jobs. It keeps a new head from starting
// while the worker of a cancelled or timed-out head is still running. The name is hashed to fit.
func SequenceKey(class cell.Class, sequence string) cell.ConcurrencyKey {
	sum := sha256.Sum256(append([]byte{byte(class)}, sequence...))
	return cell.ConcurrencyKey{Key: cell.SequenceKeyPrefix + hex.EncodeToString(sum[:10]), Max: 1}
}

// Ordered reports whether the job has a sequence or a unique key.
func (l *Links) Ordered() bool { return l != nil && (l.Sequence != "" || l.Unique != "") }

func (o *Ordering) orderingBytes() int {
	if o.Sequence == "" && o.Unique == "" {
		return 0
	}
	return orderingBytes + len(o.Sequence) + len(o.Unique)
}

func (o *Ordering) orderingFields(w *wire) {
	text(w, &o.Sequence)
	text(w, &o.Unique)
	w.bool(&o.Replace)
	signed(w, &o.DelayMax)
	w.bool(&o.Behind)
	unsigned(w, &o.Place)
	replaced := o.ReplacedBy != cell.JobID{}
	w.bool(&replaced)
	if replaced {
		w.fixed(o.ReplacedBy[:])
	}

	w.later()
	burst := o.Burst != nil
	w.bool(&o.Spared)
	w.bool(&burst)
	if burst && w.reading {
		o.Burst = &Burst{}
	}
	if burst {
		o.Burst.fields(w)
	}

	w.valid(o.Place < keyPlaces && (o.Sequence != "" || (!o.Behind && o.Place == 0)),
		"a job's place in its sequence is invalid")
}

// Ordering returns the job's sequence and unique key, which are empty for most jobs.
func (j *Job) Ordering() Ordering {
	if j.Spec.Links == nil {
		return Ordering{}
	}
	return j.Spec.Links.Ordering
}

// Behind reports whether the job waits for an earlier job of its sequence.
func (j *Job) Behind() bool { return j.Blocked() && j.Spec.Links.Behind }

// place returns the number that orders the job within its sequence.
func (j *Job) place() uint64 { return cmp.Or(j.Ordering().Place, j.Seq) }

// orderIndex is the part of laneLinks for sequences and unique keys.
type orderIndex struct {
	sequences map[string]*container.Sorted[Job] // unfinished jobs by place
	// unique has one waiting job for each key in an open lane. A copy may get a successor before it
	// learns that the predecessor was replaced.
	unique map[uniqueName]*container.Sorted[Job]
	// spare is the emptied queue of a sequence. A job leaves the index at each change of its state,
	// and would otherwise need a new queue whenever it is alone.
	spare *container.Sorted[Job]
}

// add adds a job to the index, or removes it if n is -1.
func (oi *orderIndex) add(j *Job, n int64) {
	if j.Spec.Links.Sequence != "" && !j.State.Ended() {
		oi.addToSequence(j, n)
	}
	if name, ok := j.uniqueName(); ok {
		if oi.unique == nil {
			oi.unique = map[uniqueName]*container.Sorted[Job]{}
		}
		enlist(oi.unique, name, j, n)
	}
}

func (oi *orderIndex) addToSequence(j *Job, n int64) {
	name := j.Spec.Links.Sequence
	switch sorted := oi.sequences[name]; {
	case sorted == nil:
		if oi.sequences == nil {
			oi.sequences = map[string]*container.Sorted[Job]{}
		}
		sorted, oi.spare = oi.spare, nil
		if sorted == nil {
			sorted = &container.Sorted[Job]{}
		}
		sorted.Restart(j.place(), j)
		oi.sequences[name] = sorted
	case n > 0:
		sorted.Put(j.place(), j)
	case sorted.Len() > 1:
		sorted.Take(j.place())
	default:
		sorted.Replace(j.place(), nil)
		oi.spare = sorted
		delete(oi.sequences, name)
	}
}

// sequence returns a sequence's unfinished jobs, or nil if it has none.
func (l *Lane) sequence(name string) *container.Sorted[Job] {
	if l.links == nil {
		return nil
	}
	return l.links.ordered.sequences[name]
}

// Head returns the first unfinished job of a sequence, or nil.
func (l *Lane) Head(sequence string) *Job {
	if sorted := l.sequence(sequence); sorted != nil {
		return sorted.First()
	}
	return nil
}

// Ahead returns the number of jobs before an unfinished job in its sequence.
func (j *Job) Ahead() int64 {
	sorted := j.Lane.sequence(j.Spec.Links.Sequence)
	return int64(sorted.Len()) - sorted.Behind(j.place()) - 1
}

// Successor returns the job after an unfinished job in its sequence, or nil.
func (j *Job) Successor() *Job {
	if sorted := j.Lane.sequence(j.Ordering().Sequence); sorted != nil {
		return sorted.After(j.place())
	}
	return nil
}

// SequenceLength returns the number of unfinished jobs in the sequence of an unfinished job.
func (j *Job) SequenceLength() int { return j.Lane.sequence(j.Spec.Links.Sequence).Len() }

// placeTaken reports whether another job of the lane has the place of a decoded job.
func (l *Lane) placeTaken(j *Job) bool {
	if j.Spec.Links == nil || j.State.Ended() {
		return false
	}
	sorted := l.sequence(j.Spec.Links.Sequence)
	return sorted != nil && sorted.At(j.place()) != nil && sorted.At(j.place()).ID != j.ID
}

// shareShape makes an indexed job that waits in a sequence share its settings with an equal
// predecessor, which more than halves its memory. Sharing is not replicated.
func (j *Job) shareShape() {
	links := j.Spec.Links
	if !links.Behind || !j.Spec.onlySequenced() {
		return
	}

	sorted, other := j.Lane.sequence(links.Sequence), j
	for range shapesCompared {
		other = sorted.Before(other.place())
		if other == nil {
			return
		}
		if j.Spec.equals(other.Spec.shape, links.Ordering) {
			j.Spec.shape = other.Spec.shape
			return
		}
	}
}

// equals reports whether a shape that is onlySequenced, with the given ordering, is equal to
// another shape of the same sequence.
func (sp *shape) equals(other *shape, o Ordering) bool {
	return other.Links.Ordering == o && other.onlySequenced() && other.name() == sp.name() &&
		other.Equal(&sp.Scheduling) && other.Links.When == sp.Links.When
}

// onlySequenced reports whether a shape with links has nothing that is particular to one job.
func (sp *shape) onlySequenced() bool {
	links := sp.Links
	return sp.NotBefore == 0 && sp.Deadline == 0 && sp.Resources == nil &&
		links.Batch == "" && len(links.After) == 0 && links.Callback.URL == ""
}

// acceptOrdering cancels the job that a new job replaces, and puts the new job at the tail of its
// sequence. The new job must have its own shape and links, and must not be indexed yet.
func (s *State) acceptOrdering(j *Job, a *Applied) (replaced cell.JobID) {
	links := j.Spec.Links
	links.Place, links.ReplacedBy, links.Spared = 0, cell.JobID{}, false
	replaced = s.acceptUnique(j, a)
	links.Behind = j.Lane.Head(links.Sequence) != nil
	j.State, j.WakeAt = Delayed, max(j.Created, j.Spec.NotBefore, 1)
	return replaced
}

// editLinks gives the job a private copy of its links and returns it for modification.
func (j *Job) editLinks() *Links {
	links := new(*j.Spec.Links)
	j.Spec.edit().Links = links
	return links
}

// advanceSequence releases the successor of a sequence's head that has just finished.
func (s *State) advanceSequence(finished *Job) {
	j := finished.Lane.Head(finished.Spec.Links.Sequence)
	if j == nil {
		return
	}

	s.touch(j)
	s.disarm(j)
	o := j.Spec.Links.Ordering
	o.Behind = false

	if j.Spec.onlySequenced() && j.Spec.equals(finished.Spec.shape, o) {
		j.Spec.shape = finished.Spec.shape // finished jobs then share one shape too
	} else {
		j.editLinks().Behind = false
	}

	s.setWake(j)
	s.arm(j)
}

// rejoinSequence puts a job that is being retried at the tail of its sequence. Its place is a new
// acceptance number, so that later submissions follow it.
func (s *State) rejoinSequence(j *Job) {
	s.serials.accepted++
	s.serials.skipped++
	links := j.editLinks()
	links.Place, links.Behind = s.serials.accepted, j.Lane.Head(links.Sequence) != nil
}

// ordering checks a lane's index of sequences and unique keys against the expected one. In a lane
// that is not being copied or wiped, it also checks the rules.
func (c *checker) ordering(l *Lane, got, want *orderIndex) {
	if !maps.EqualFunc(got.sequences, want.sequences, sameJobs) ||
		!maps.EqualFunc(got.unique, want.unique, sameJobs) {
		c.fault("the index of the sequences and unique keys of %v differs from its jobs", l.ID)
	}
	if !l.countsLeases() {
		return
	}

	for name, sorted := range want.sequences { // order-free: each is checked alone
		for place, j := range sorted.All {
			behind := j != sorted.First()
			if j.Spec.Links.Behind != behind || (behind && j.State != Delayed) ||
				place > c.state.serials.accepted {
				c.fault("%v is %v at place %d of sequence %q, whose head is %v",
					j.ID, j.State, place, name, sorted.First().ID)
			}
		}
	}

	for name, sorted := range want.unique { // order-free: each is checked alone
		if name.stage == stageWaiting && sorted.Len() > 1 {
			c.fault("%d jobs of %v wait under the unique key %q", sorted.Len(), l.ID, name.key)
		}
	}
}
