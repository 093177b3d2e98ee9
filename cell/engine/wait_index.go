package engine

import (
	"maps"
	"slices"
)

// laneWaits indexes the waits of a lane's unfinished jobs by dependency. It is derived from the
// jobs, so snapshots and exports omit it. It holds no pointers to jobs, so they can be frozen.
type laneWaits map[Dependency]awaiters

// awaiters are the jobs that have waited for one dependency.
type awaiters struct {
	// readers counts the waits that name it. Their handlers may read its results in any later run.
	readers int64
	parked  []uint64 // the acceptance numbers of the jobs that still wait for it, in order
}

// awaitersBytes approximates the memory of a dependency in laneWaits.
const awaitersBytes = 160

// hasParked reports whether a job is parked until a dependency finishes.
func (l *Lane) hasParked(d Dependency) bool { return len(l.waits[d].parked) > 0 }

// indexWaits adds a job's waits to its lane's index, or takes them out for n of -1.
func (l *Lane) indexWaits(j *Job, n int64) {
	if j.State.Ended() || j.waitList().dependencies() == 0 {
		return
	}

	if l.waits == nil {
		l.waits = laneWaits{}
	}
	l.waits.add(j, n)
	if len(l.waits) == 0 {
		l.waits = nil
	}
}

func (index laneWaits) add(j *Job, n int64) {
	all := j.Waits()
	for k, w := range all {
		inProgress := k == len(all)-1 && j.Parked() && w.Result == WaitPending

		for i, d := range w.For {
			a := index[d]
			a.readers += n
			if inProgress && w.Pending&(1<<i) != 0 {
				a.parked = withNumber(a.parked, j.Seq, n > 0)
			}

			if a.readers == 0 {
				delete(index, d)
			} else {
				index[d] = a
			}
		}
	}
}

// withNumber adds a number to a sorted list, or removes it.
func withNumber(sorted []uint64, number uint64, add bool) []uint64 {
	switch i, _ := slices.BinarySearch(sorted, number); {
	case add:
		return slices.Insert(sorted, i, number)
	case i == 0: // jobs are notified in order, which must not move the rest each time
		return sorted[1:]
	default:
		return slices.Delete(sorted, i, i+1)
	}
}

// waits checks the index of a lane's waits against its jobs.
func (c *checker) waits(l *Lane) {
	want := laneWaits{}
	for _, record := range l.list.All {
		j := record.thaw()
		if !j.waitsFit() {
			c.fault("%v, which is %v, has invalid waits", j.ID, j.State)
		} else if !j.State.Ended() {
			want.add(j, 1)
		}
	}

	same := func(a, b awaiters) bool {
		return a.readers == b.readers && slices.Equal(a.parked, b.parked)
	}
	if !maps.EqualFunc(l.waits, want, same) {
		c.fault("the index of the waits of %v differs from its jobs", l.ID)
	}
}
