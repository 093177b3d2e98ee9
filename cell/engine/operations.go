package engine

import "github.com/fairlead/fairlead/cell"

// LiveCounts counts unfinished jobs by state. It is small because every lane with jobs has one.
type LiveCounts struct{ Delayed, Ready, Leased int32 }

// Total returns the number of jobs in all three states.
func (c LiveCounts) Total() int64 { return int64(c.Delayed) + int64(c.Ready) + int64(c.Leased) }

func (c *LiveCounts) add(st JobState, n int64) {
	counters := [...]*int32{Delayed: &c.Delayed, Ready: &c.Ready, Leased: &c.Leased}
	*counters[st] += int32(n) //nolint:gosec // 1 or -1
}

// operations counts a lane's live jobs by operation and state. It is derived from the jobs and not
// stored. Most lanes have one operation at a time and need no map.
type operations struct {
	first     cell.Operation
	firstJobs LiveCounts // zero while first is free
	others    map[cell.Operation]LiveCounts
}

func (o *operations) hasFirst() bool { return o.firstJobs != LiveCounts{} }

func (o *operations) jobs(op cell.Operation) LiveCounts {
	if o.hasFirst() && op == o.first {
		return o.firstJobs
	}
	return o.others[op]
}

func (o *operations) len() int { return int(min(1, o.firstJobs.Total())) + len(o.others) }

// add adds n, 1 or -1, to an operation's count of jobs in a state.
func (o *operations) add(op cell.Operation, st JobState, n int64) {
	if o.hasFirst() && op == o.first {
		o.firstJobs.add(st, n)
		return
	}

	counts, known := o.others[op]
	counts.add(st, n)
	switch remains := counts != (LiveCounts{}); {
	case !known && !o.hasFirst():
		o.first, o.firstJobs = op, counts
	case remains && o.others == nil:
		o.others = map[cell.Operation]LiveCounts{op: counts}
	case remains:
		o.others[op] = counts
	case len(o.others) == 1:
		o.others = nil // an empty map would keep its size
	default:
		delete(o.others, op)
	}
}

// move changes the state in which a job is counted. It adds first, so that the entry stays.
func (o *operations) move(op cell.Operation, from, to JobState) {
	o.add(op, to, 1)
	o.add(op, from, -1)
}

// Operations returns how many different operations the lane's live jobs have.
func (l *Lane) Operations() int { return l.operations.len() }

// StatesByOperation yields the live jobs of each operation, in no particular order.
func (l *Lane) StatesByOperation(yield func(cell.Operation, LiveCounts) bool) {
	if o := &l.operations; o.hasFirst() && !yield(o.first, o.firstJobs) {
		return
	}
	for op, jobs := range l.operations.others { // order-free: the caller sorts them
		if !yield(op, jobs) {
			return
		}
	}
}

// HasOperation reports whether one of the lane's live jobs has the operation.
func (l *Lane) HasOperation(op cell.Operation) bool { return l.operations.jobs(op) != LiveCounts{} }

// operations compares a lane's operation counts with its jobs.
func (c *checker) operations(l *Lane) {
	want := map[cell.Operation]LiveCounts{}
	l.List(0, func(j *Job) bool {
		if !j.State.Ended() {
			counts := want[j.Spec.Operation]
			counts.add(j.State, 1)
			want[j.Spec.Operation] = counts
		}
		return true
	})
	same := len(want) == l.operations.len()
	for op, liveCounts := range want { // order-free: all are compared
		same = same && l.operations.jobs(op) == liveCounts
	}

	if !same {
		c.fault("lane %v counts the operations %+v, its jobs have %v", l.ID, l.operations, want)
	}
}
