package engine

import (
	"math/bits"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// This file defines the waits of a job, and their encoding. wait_apply.go begins and ends them.
//
// A handler ends its attempt with a wait, and runs again from its beginning when the wait is over.
// Suppose that it waits for "pages" and then for "approval". Its third run must pass both, so the
// job keeps a record of every wait, and each lease carries all of them.
//
// A job is parked from the outcome that begins a wait until it is ready again.

const (
	// WaitsMax limits a job's waits. A wait for several jobs or batches counts once for each.
	WaitsMax = 1000
	// WaitNameBytesMax leaves space for the rest of the ID of a batch of children.
	WaitNameBytesMax = 64
)

// WaitResult is how a wait ended. The numbers are part of the snapshot and export formats.
type WaitResult uint8

// The results of a wait.
const (
	WaitPending  WaitResult = 0
	WaitFinished WaitResult = 1
	WaitWoken    WaitResult = 2
	WaitTimedOut WaitResult = 3
)

// Wait is a handler's wait for jobs and batches or, if it names none, for a wake-up.
type Wait struct {
	Name  string
	For   []Dependency
	Until cell.Instant // 0 for no timeout

	// The state sets the rest.

	Since  cell.Instant
	Result WaitResult
	// Pending has a bit for each dependency in For that has not finished.
	Pending uint64
	// These count the jobs of the finished dependencies, and after a timeout those of all.
	Succeeded, Failed, Unfinished int64
}

// Awaited yields the unfinished dependencies with their indexes in For.
func (w *Wait) Awaited(yield func(int, Dependency) bool) {
	for left := w.Pending; left != 0; left &= left - 1 {
		if i := bits.TrailingZeros64(left); !yield(i, w.For[i]) {
			return
		}
	}
}

// waitFixedBytes is the most that a wait takes besides its name and its dependencies.
const waitFixedBytes = 64

// Bytes returns the most that the wait adds to its job's size.
func (w *Wait) Bytes() int64 {
	n := waitFixedBytes + len(w.Name)
	for _, d := range w.For {
		n += awaitersBytes + len(d.Job) + len(d.Batch) + 2
	}
	return int64(n)
}

func (w *wire) wait(v *Wait) {
	in := w.inner()
	text(&in, &v.Name)
	in.dependencies(&v.For)
	signed(&in, &v.Until)

	signed(&in, &v.Since)
	unsigned(&in, &v.Result)
	unsigned(&in, &v.Pending)
	signed(&in, &v.Succeeded)
	signed(&in, &v.Failed)
	signed(&in, &v.Unfinished)

	if w.reading {
		in.valid(v.Name != "" && v.Result <= WaitTimedOut && distinct(v.For) &&
			v.Pending>>len(v.For) == 0, "a job's wait is contradictory")
	}
	w.outer(&in)
}

// waitList is the encoded form of a job's waits: whether it is parked, the number of their
// dependencies, and the waits from the newest to the oldest. Like a history, it is one allocation
// without pointers, which lets a parked job be frozen. It is empty for no waits.
type waitList string

func packWaits(all []Wait, parked bool) waitList {
	var dependencies int
	for i := range all {
		dependencies += len(all[i].For)
	}

	var w wire
	w.bool(&parked)
	small(&w, &dependencies)
	for i := range slices.Backward(all) {
		w.wait(&all[i])
	}
	return waitList(w.b)
}

func (l waitList) parked() bool { return l != "" && l[0] == 1 }

// waitHeadBytes is enough for the fields that precede the waits.
const waitHeadBytes = 6

func (l waitList) dependencies() (n int) {
	if l != "" {
		small(&wire{b: []byte(l[1:min(len(l), waitHeadBytes)]), reading: true}, &n)
	}
	return n
}

// decode returns the newest waits up to a limit, oldest first.
func (l waitList) decode(limit int) (all []Wait) {
	w := wire{b: []byte(l), reading: true}
	w.bool(new(bool))
	small(&w, new(int))

	for len(w.b) > 0 && len(all) < limit {
		all = append(all, Wait{})
		w.wait(&all[len(all)-1])
	}
	if w.err != nil {
		return nil
	}

	slices.Reverse(all)
	return all
}

func (p *Progress) waitList() waitList {
	if p.metering == nil {
		return ""
	}
	return p.metering.waits
}

// Waits returns the job's waits, oldest first.
func (p *Progress) Waits() []Wait {
	if l := p.waitList(); l != "" {
		return l.decode(WaitsMax)
	}
	return nil
}

// LastWait returns the job's newest wait, or false if it has none.
func (p *Progress) LastWait() (Wait, bool) {
	if l := p.waitList(); l != "" {
		return l.decode(1)[0], true
	}
	return Wait{}, false
}

// Parked reports whether the job is delayed by its last wait. That wait may have just ended.
func (j *Job) Parked() bool { return j.State == Delayed && j.waitList().parked() }

// EndedInWait reports whether the job's last attempt ended with a wait, and it has not been retried
// since.
func (j *Job) EndedInWait() bool {
	w, ok := j.LastWait()
	return ok && j.LastOutcome == OutcomeRelease && w.Since >= max(j.LeasedAt, j.Metering().Retries.Last)
}

// WakeUpPending reports whether the job has had a wake-up that no wait has used.
func (p *Progress) WakeUpPending() bool { return p.metering != nil && p.metering.woken != 0 }

// WokenInAttempt reports whether a wake-up has arrived since the job's last grant.
func (p *Progress) WokenInAttempt() bool { return p.Metering().woken == p.Attempt+1 }

// waitBytes returns the size of the job's waits, with their entries in the lane's index.
func (p *Progress) waitBytes() int64 {
	l := p.waitList()
	return int64(len(l) + l.dependencies()*awaitersBytes)
}

// hasWaitFields reports whether waitsEnd writes anything.
func (p *Progress) hasWaitFields() bool { return p.waitList() != "" || p.WakeUpPending() }

// waitsEnd encodes the waits and the pending wake-up in a job's record.
func (p *Progress) waitsEnd(w *wire) {
	m := p.Metering()
	text(w, &m.waits)
	signed(w, &m.woken)
	if w.reading {
		p.setMetering(m)
	}
}

// waitsFit reports whether a decoded job's waits are valid.
func (j *Job) waitsFit() bool {
	l := j.waitList()
	if l == "" {
		return true
	}

	all := j.Waits()
	return len(all) > 0 && l.dependencies() == packWaits(all, false).dependencies() &&
		j.Attempt > 0 && (!l.parked() || j.State == Delayed)
}
