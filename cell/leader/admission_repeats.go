package leader

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// This file rejects the submissions that the state would accept, or answer as duplicates, although
// the result is not what their idempotency key or their sequence asks for. Only the leader checks
// this, so stored logs replay as they were written.

// KeyConflictError is returned when an idempotency key belongs to a job that cannot stand for the
// submitted one.
type KeyConflictError struct {
	JobID cell.JobID
	// Problem describes that job, and ends with the remedy.
	Problem string
}

func (e *KeyConflictError) Error() string {
	return fmt.Sprintf("the idempotency key belongs to %v, %s", e.JobID, e.Problem)
}

// SequenceClassError is returned when a job's sequence has unfinished jobs of the other class.
type SequenceClassError struct {
	Sequence string
	Head     cell.JobID
	Class    cell.Class // of Head
}

func (e *SequenceClassError) Error() string {
	return fmt.Sprintf("the sequence %q has unfinished jobs of the class %v, such as %v: give all "+
		"jobs of a sequence one class, or wait until those have finished", e.Sequence, e.Class, e.Head)
}

// checkDuplicate returns an error if the job with the given ID does not do a duplicate's work.
func (ad *admission) checkDuplicate(lane cell.Lane, f *engine.SubmitFact, id cell.JobID) error {
	state, j := ad.core.state, ad.core.state.Job(id)
	if err := checkDuplicateTimes(f, j); err != nil {
		return err
	}

	// A parent that is retried days later may have had to create its batch again. That batch can do
	// without a job whose work is done or no longer wanted.
	err := ad.checkBatchDuplicate(lane, f.Spec.Links, id)
	done := j == nil || j.State == engine.Succeeded || unwanted(j)
	if err != nil && done && state.HoldsKey(state.Lane(lane), f.Spec.Key) {
		return nil
	}
	return err
}

// unwanted reports whether a job was cancelled on purpose, and not because of a dependency.
func unwanted(j *engine.Job) bool {
	return j.State == engine.Cancelled && (j.Spec.Links == nil || j.Spec.Links.RuledOut == "")
}

// checkDuplicateTimes rejects other times for a job that will not run. j may be nil.
func checkDuplicateTimes(f *engine.SubmitFact, j *engine.Job) error {
	if j == nil || f.Spec.BriefKey() || (j.State != engine.Cancelled && j.State != engine.Expired) {
		return nil
	}
	if j.Replaced() {
		return nil // its successor does the work, and a debounce may have changed its time
	}

	// A delay counts from the arrival of the request, which is the time in the ID.
	first, again := j.ID.Created(), f.ID.Created()
	sameStart := sameTime(j.Spec.NotBefore, first, f.Spec.NotBefore, again) ||
		(j.Spec.NotBefore < f.Spec.NotBefore && startMayHaveMoved(j))
	sameDeadline := sameTime(j.Spec.Deadline, first, f.Spec.Deadline, again) ||
		(j.Spec.Deadline == 0 && wasRetried(j)) // the retry may have dropped it
	if sameStart && sameDeadline {
		return nil
	}
	return &KeyConflictError{JobID: j.ID, Problem: fmt.Sprintf("which is %v and had another start "+
		"time or deadline: use a new idempotency key, for example one with the time in it", j.State)}
}

// startMayHaveMoved reports whether a finished job's start time may be earlier than the one that
// was submitted, which is not kept.
func startMayHaveMoved(j *engine.Job) bool {
	start, o := j.Spec.NotBefore, j.Ordering()
	switch {
	case start == 0:
		return wasRetried(j) // the retry may have skipped its delay
	case start <= j.Finished:
		return true // run-now may have set it
	case o.Burst != nil: // a debounce may have reached its limit
		return o.Burst.Last > o.Burst.First &&
			start >= o.Burst.First.Add(engine.BurstDelays*o.Burst.Delay)
	default:
		return o.DelayMax > 0 && start == j.Created.Add(o.DelayMax)
	}
}

func wasRetried(j *engine.Job) bool { return j.Metering().Retries.Last != 0 }

// sameTime reports whether two submissions ask for the same time, or for the same delay. A caller
// that adds a delay to its own clock gets a slightly different one each time.
func sameTime(first, firstSubmitted, second, secondSubmitted cell.Instant) bool {
	if first.Sub(second).Abs() <= time.Second {
		return true
	}

	delay := max(first, firstSubmitted).Sub(firstSubmitted)
	again := max(second, secondSubmitted).Sub(secondSubmitted)
	return (delay - again).Abs() <= min(max(delay/20, time.Second), time.Minute)
}

// checkOtherClass rejects a new job whose idempotency key or sequence is in use in the tenant's
// other class. Each class keeps its own, because the classes migrate separately.
func (ad *admission) checkOtherClass(lane *laneState, spec *engine.Spec) error {
	if spec.Key != "" && !spec.BriefKey() {
		state := ad.core.state
		if id, taken := state.KeyInOtherClass(state.Lane(lane.lane), spec.Key); taken {
			return &KeyConflictError{
				JobID:   id,
				Problem: "a job of the other class: use another idempotency key, or that class",
			}
		}
	}

	if head := ad.headInOtherClass(lane.lane, spec.Links); head != nil {
		return &SequenceClassError{spec.Links.Sequence, head.ID, head.Lane.ID.Class}
	}
	return nil
}

// headInOtherClass returns the first unfinished job of the same sequence in the other class, or nil.
// A stored sequence may have jobs in both classes, and then accepts both until one has drained.
func (ad *admission) headInOtherClass(id cell.Lane, links *engine.Links) *engine.Job {
	if links == nil || links.Sequence == "" {
		return nil
	}

	lane := ad.core.state.Lane(id)
	if lane.Head(links.Sequence) != nil {
		return nil
	}
	return lane.HeadInOtherClass(links.Sequence)
}

// otherClassTakes reports whether the entry gives the job's idempotency key or sequence to the
// tenant's other class, so that checkOtherClass must wait for the next entry.
func (co *core) otherClassTakes(lane *laneState, spec *engine.Spec) bool {
	if spec.Links == nil && (spec.Key == "" || spec.BriefKey()) {
		return false
	}

	id := cell.Lane{Tenant: lane.lane.Tenant, Class: cell.Classes()[1-lane.lane.Class.Index()]}
	other := co.laneStates[id]
	if spec.Links != nil && co.draft.sequences[laneKey{other, spec.Links.Sequence}] {
		return true
	}
	return co.draft.keyTaken(other, spec.Key)
}

func (d *draft) takeSequence(lane *laneState, links *engine.Links) {
	if links != nil && links.Sequence != "" {
		d.sequences[laneKey{lane, links.Sequence}] = true
	}
}
