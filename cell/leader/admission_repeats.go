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

// checkDuplicate returns an error if the job with the given ID does not do a duplicate's work.
func (ad *admission) checkDuplicate(lane cell.Lane, spec *engine.Spec, id cell.JobID) error {
	if err := ad.checkDuplicateTimes(spec, ad.core.state.Job(id)); err != nil {
		return err
	}

	// A parent that is retried days later may have had to create its batch again.
	err := ad.checkBatchDuplicate(lane, spec.Links, id)
	if err != nil && ad.core.state.HoldsKey(ad.core.state.Lane(lane), spec.Key) {
		return nil
	}
	return err
}

// checkDuplicateTimes rejects other times for a job that will not run. j may be nil.
func (ad *admission) checkDuplicateTimes(spec *engine.Spec, j *engine.Job) error {
	if j == nil || spec.BriefKey() || (j.State != engine.Cancelled && j.State != engine.Expired) {
		return nil
	}

	now := ad.core.draft.entry.Time
	if sameTime(j.Spec.NotBefore, j.Created, spec.NotBefore, now) &&
		sameTime(j.Spec.Deadline, j.Created, spec.Deadline, now) {
		return nil
	}
	return &KeyConflictError{JobID: j.ID, Problem: fmt.Sprintf("which is %v and had another start "+
		"time or deadline: use a new idempotency key, for example one with the time in it", j.State)}
}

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
		return cell.Invalidf("job.class",
			"give all jobs of a sequence one class, or wait until those have finished",
			"is %v, but the sequence %q has unfinished jobs of the class %v, such as %v",
			lane.lane.Class, spec.Links.Sequence, head.Lane.ID.Class, head.ID)
	}
	return nil
}

// headInOtherClass returns the first unfinished job of the same sequence in the other class, or nil.
func (ad *admission) headInOtherClass(lane cell.Lane, links *engine.Links) *engine.Job {
	if links == nil || links.Sequence == "" {
		return nil
	}
	return ad.core.state.Lane(lane).HeadInOtherClass(links.Sequence)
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
