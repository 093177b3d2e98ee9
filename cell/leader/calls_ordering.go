package leader

import (
	"errors"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// A job with a sequence or a unique key always enters the state as delayed. The state decides when
// it is ready, and the scheduler learns of it from a timer.

// BehindError rejects a job that would overtake a rejected job of the same call. It does not wrap
// that job's error, because the limit or the lane was not this job's obstacle.
type BehindError struct{ Earlier error }

func (e *BehindError) Error() string { return "an earlier job was rejected: " + e.Earlier.Error() }

// orderKey identifies the jobs of one call that must be accepted in order. It matches the key of
// package ordering.
type orderKey struct {
	class     cell.Class
	operation cell.Operation // empty for a sequence
	name      string
}

func orderKeyOf(f *engine.SubmitFact) (orderKey, bool) {
	switch links := f.Spec.Links; {
	case links == nil:
		return orderKey{}, false
	case links.Sequence != "":
		return orderKey{class: f.Class, name: links.Sequence}, true
	default:
		return orderKey{f.Class, f.Spec.Operation, links.Unique}, links.Replace
	}
}

// noteRejection remembers the first rejection under a job's order key. err may be nil.
func (s *Submit) noteRejection(f *engine.SubmitFact, err error) {
	key, ordered := orderKeyOf(f)
	if err == nil || !ordered || s.rejections[key] != nil {
		return
	}
	if s.rejections == nil {
		s.rejections = map[orderKey]error{}
	}
	s.rejections[key] = err
}

// behindRejection returns the error for a job that follows a rejected one, or nil. A gateway
// resends the jobs that have a lane error to another cell, so either both jobs get one or neither,
// even if the lane changed its mode between them.
func (s *Submit) behindRejection(f *engine.SubmitFact) error {
	key, ordered := orderKeyOf(f)
	if !ordered {
		return nil
	}
	earlier := s.rejections[key]
	if earlier == nil || errors.As(earlier, new(*engine.LaneError)) {
		return earlier
	}
	return &BehindError{Earlier: earlier}
}

// uniqueKey is a unique key in its lane.
type uniqueKey struct {
	laneState *laneState
	operation cell.Operation
	key       string
}

// uniqueTaken reports whether a job that the entry accepts or retries takes the same unique key.
func (d *draft) uniqueTaken(lane *laneState, op cell.Operation, links *engine.Links) bool {
	if links == nil || links.Unique == "" {
		return false
	}
	_, taken := d.unique[uniqueKey{lane, op, links.Unique}]
	return taken
}

func (d *draft) takeUnique(lane *laneState, op cell.Operation, links *engine.Links, replaces bool) {
	if links != nil && links.Unique != "" {
		d.unique[uniqueKey{lane, op, links.Unique}] = replaces
	}
}

// predecessors returns the unfinished jobs in the state that a submission supersedes.
func (cs *callSealer) predecessors(ls *laneState, spec *engine.Spec) []*engine.Job {
	links, lane := spec.Links, cs.core.state.Lane(ls.lane)
	if !links.Replace || lane == nil ||
		cs.core.draft.unique[uniqueKey{ls, spec.Operation, links.Unique}] {
		return nil
	}
	return cs.core.state.Predecessors(lane, spec.Operation, links.Unique)
}

// submitUnique handles a submission with a unique key that cannot take the usual path, and reports
// whether it did.
func (cs *callSealer) submitUnique(
	s *Submit, lane *laneState, f *engine.SubmitFact, to ref,
) (sealResult, bool) {
	d, links := &cs.core.draft, f.Spec.Links
	if links == nil || links.Unique == "" {
		return sealed, false
	}

	for _, old := range cs.predecessors(lane, &f.Spec) {
		// A job that has just become ready gets one chance to start. Calls are sealed before
		// grants, so a replacement in every entry would otherwise starve it.
		if _, woken := cs.wokenUnique[old.ID]; woken || d.busy(old.ID) {
			return deferred, true
		}
	}

	if links.Replace || !d.uniqueTaken(lane, f.Spec.Operation, links) {
		return sealed, false
	}

	s.completeFact(f)
	if r, _ := cs.core.state.Precheck(f, d.extra(lane)); r.Err != nil || s.Late[f.ID] != nil ||
		s.behindRejection(f) != nil {
		return deferred, true
	}

	// The state will find it to be a duplicate, so it takes no capacity and no quota.
	d.add(f, submitBytes(f), to)
	return sealed, true
}

// acceptUnique takes the unique key of a job that the entry accepts, and keeps its predecessors
// from being granted.
func (cs *callSealer) acceptUnique(lane *laneState, spec *engine.Spec) {
	if spec.Links == nil {
		return
	}
	for _, old := range cs.predecessors(lane, spec) {
		cs.core.draft.claim(old.ID)
		cs.core.sched.Remove(old.ID)
	}
	cs.core.draft.takeUnique(lane, spec.Operation, spec.Links, spec.Links.Replace)
}

// noteWoken remembers a job that has become ready until the next grants, if it can be replaced.
func (cs *callSealer) noteWoken(j *engine.Job) {
	if links := j.Spec.Links; links != nil && links.Unique != "" && j.Attempt == 0 {
		if cs.wokenUnique == nil {
			cs.wokenUnique = map[cell.JobID]struct{}{}
		}
		cs.wokenUnique[j.ID] = struct{}{}
	}
}
