package sched

import (
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// A long key group stores the plain jobs at the end of its order in slabs, which the garbage
// collector does not scan and which need no comparisons. A job leaves its slab when it nears the
// front or when a call refers to it. The group's head is always in its heap.

const (
	// heapJobs is the number of jobs that a group keeps in its heap before it uses slabs. It covers
	// all that Oldest examines.
	heapJobs    = headsSeen + 1
	slabJobsMin = 16
	// A slab that is less than 1/sparsePart full moves its jobs to the heap.
	sparsePart = 4
	// slabsSeen limits the slabs that an estimate examines.
	slabsSeen = 256
)

// slabJob is the record of a job in a slab. It must not contain pointers.
type slabJob struct {
	id                       cell.JobID
	seq                      uint64
	created                  cell.Instant
	earlier                  time.Duration
	priority, delayed, bytes int32
	checkpoint               uint8 // index in its slab's checkpoints
	earlierPart              cell.WaitPart
	taken                    bool // it has left the slab
}

// sortKey returns a job with only the fields that determine its order.
func (r *slabJob) sortKey() *job {
	return &job{ID: r.id, Seq: r.seq, Created: r.created, Priority: r.priority}
}

// jobSlab holds jobs in their key group's order. Records never move.
type jobSlab struct {
	jobs        []slabJob
	checkpoints []*checkpoint
	group       *keyGroup
	first       container.Ref
	// The number of jobs that are not taken, and the index of the first.
	live, head int
}

func (b *jobSlab) last() *slabJob { return &b.jobs[len(b.jobs)-1] }

// slabStore holds the slabs of one key group, in order. A nil store is empty.
type slabStore struct {
	slabs []*jobSlab
	jobs  int
}

func (f *slabStore) len() int {
	if f == nil {
		return 0
	}
	return f.jobs
}

// all yields the jobs in their order.
func (f *slabStore) all() iter.Seq[*slabJob] {
	return func(yield func(*slabJob) bool) {
		for i := 0; f != nil && i < len(f.slabs); i++ {
			b := f.slabs[i]
			for at := b.head; at < len(b.jobs); at++ {
				if !b.jobs[at].taken && !yield(&b.jobs[at]) {
					return
				}
			}
		}
	}
}

// ahead returns how many of the stored jobs precede j. For very many jobs it is an estimate.
func (f *slabStore) ahead(j *job) int {
	if f == nil {
		return 0
	}
	end := sort.Search(len(f.slabs), func(i int) bool {
		return !f.slabs[i].last().sortKey().before(j)
	})
	if end == len(f.slabs) {
		return f.jobs
	}
	jobs, seen := 0, min(end, slabsSeen)
	for i := range seen {
		jobs += f.slabs[i*end/seen].live
	}
	jobs = jobs * end / max(seen, 1)
	for b, at := f.slabs[end], 0; b.jobs[at].sortKey().before(j); at++ {
		if !b.jobs[at].taken {
			jobs++
		}
	}
	return min(jobs, f.jobs)
}

// slabIndex indexes the slabs of all key groups.
type slabIndex struct {
	slabs    container.SlabTable[jobSlab]
	byID     container.Index[container.Ref]
	heapJobs int // see the constant
}

// slabOf returns a job's slab and index, or nil if the job is not in a slab.
func (js *jobStore) slabOf(id cell.JobID) (*jobSlab, int) {
	x := &js.slabIndex
	if x.byID.Len() == 0 {
		return nil, 0
	}
	ref, found := x.byID.Find(js.jobs.tag(id), func(ref container.Ref) bool {
		b, at := x.slabs.At(ref)
		return b.jobs[at].id == id
	})
	if !found {
		return nil, 0
	}
	return x.slabs.At(ref)
}

// job returns the job with the given ID, or nil. A job in a slab is first moved to its heap.
func (js *jobStore) job(id cell.JobID) *job {
	if j := js.jobs.get(id); j != nil {
		return j
	}
	b, at := js.slabOf(id)
	if b == nil {
		return nil
	}
	j := js.moveToHeap(b, at)
	for b.live > 0 && b.live*sparsePart < cap(b.jobs) {
		js.moveToHeap(b, b.head)
	}
	return j
}

// moveToSlab moves a newly added job from its group's heap to a slab, if it qualifies. No job does
// under FIFO, because a group then mixes tenants and a record does not store the tenant.
func (js *jobStore) moveToSlab(j *job) bool {
	st, x := j.group, &js.slabIndex
	if st.jobs.Len() <= x.heapJobs || j.extras != nil || j.Sidelined || j.fifo || st.head() == j ||
		x.slabs.Full() {
		return false
	}
	// Store only the common priority. One job with a lower priority would keep all later jobs out
	// of the slabs.
	usual := st.jobs.At(st.jobs.Len() / 2).Priority
	if st.store != nil {
		usual = st.store.slabs[0].last().priority
	}
	if j.Priority != usual {
		return false
	}
	if st.store == nil {
		st.store = &slabStore{}
	}
	var b *jobSlab
	if n := len(st.store.slabs); n > 0 {
		b = st.store.slabs[n-1]
		if !b.last().sortKey().before(j) {
			return false
		}
	}
	if b == nil || len(b.jobs) == min(cap(b.jobs), container.SlabRecordsMax) {
		jobs := min(max(slabJobsMin, st.len()/sparsePart), container.SlabRecordsMax)
		b = &jobSlab{jobs: slices.Grow([]slabJob(nil), jobs), group: st}
		b.first = x.slabs.Add(b)
		st.store.slabs = append(st.store.slabs, b)
	}
	if n := len(b.checkpoints); n == 0 || b.checkpoints[n-1] != j.checkpoint {
		b.checkpoints = append(b.checkpoints, j.checkpoint)
	}
	x.byID.Add(js.jobs.tag(j.ID), b.first+container.Ref(len(b.jobs))) //nolint:gosec // a place
	b.jobs = append(b.jobs, slabJob{
		id: j.ID, seq: j.Seq, created: j.Created, priority: j.Priority, delayed: j.Delayed,
		bytes: j.bytes, earlier: j.earlier, earlierPart: j.earlierPart,
		checkpoint: uint8(len(b.checkpoints) - 1), //nolint:gosec // no more than places
	})
	b.live++
	st.store.jobs++
	st.jobs.Remove(j)
	*j = job{}
	js.spareJobs.put(j)
	return true
}

// moveToHeap moves a job from a slab to its group's heap.
func (js *jobStore) moveToHeap(b *jobSlab, at int) *job {
	r, st, j := &b.jobs[at], b.group, js.spareJobs.get()
	*j = job{
		ID: r.id, Seq: r.seq, Created: r.created, Priority: r.priority, Delayed: r.delayed,
		bytes: r.bytes, earlier: r.earlier, earlierPart: r.earlierPart,
		checkpoint: b.checkpoints[r.checkpoint], group: st, operation: st.queue.operation,
		owner: st.queue.lane.owner, class: st.queue.lane.class, retried: st.queue.retried,
	}
	js.slabIndex.byID.Remove(js.jobs.tag(r.id), b.first+container.Ref(at)) //nolint:gosec // a place
	js.jobs.add(j)
	st.jobs.Push(j)

	r.taken = true
	b.live--
	f := st.store
	f.jobs--
	switch {
	case b.live > 0:
		for b.jobs[b.head].taken {
			b.head++
		}
		return j
	case f.jobs == 0:
		st.store = nil
	case f.slabs[0] == b:
		f.slabs[0], f.slabs = nil, f.slabs[1:]
	default:
		i := slices.Index(f.slabs, b)
		f.slabs = slices.Delete(f.slabs, i, i+1)
	}
	js.slabIndex.slabs.Remove(b.first)
	return j
}

// refill runs after a job has left a group's heap. It moves the next job out of the slabs if the
// heap is short or that job is the new head.
func (js *jobStore) refill(st *keyGroup) {
	if st.store == nil {
		return
	}
	b := st.store.slabs[0]
	if st.jobs.Len() < max(1, js.slabIndex.heapJobs) || b.jobs[b.head].sortKey().before(st.head()) {
		js.moveToHeap(b, b.head)
	}
}

// lastOf returns one of the last jobs of a group.
func (js *jobStore) lastOf(group *keyGroup) *job {
	if store := group.store; store != nil {
		for _, r := range slices.Backward(store.slabs[len(store.slabs)-1].jobs) {
			if !r.taken {
				return js.job(r.id)
			}
		}
	}
	last := group.head()
	for i := max(0, group.jobs.Len()-headsSeen); i < group.jobs.Len(); i++ {
		if j := group.jobs.At(i); last.before(j) {
			last = j
		}
	}
	return last
}
