package leader

import (
	"errors"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

// A call can span entries, and a migration can be called off between them. The rest of a sequence
// must then follow its redirected job instead of being accepted here.
func TestSequenceFollowsItsRedirectedJob(t *testing.T) {
	job := func(sequence string) *engine.SubmitFact {
		links := &engine.Links{Sequence: sequence}
		return &engine.SubmitFact{Spec: engine.Spec{Links: links}}
	}
	var s Submit
	s.noteRejection(job("a"), &engine.LaneError{Err: engine.ErrLaneMoving})
	s.noteRejection(job("b"), engine.ErrBatchClosed)
	if err := s.behindRejection(job("a")); !errors.Is(err, engine.ErrLaneMoving) {
		t.Errorf("behind a redirected job: %v", err)
	}
	if err := s.behindRejection(job("b")); !errors.As(err, new(*BehindError)) {
		t.Errorf("behind a rejected job: %v", err)
	}
	if err := s.behindRejection(job("c")); err != nil {
		t.Errorf("in another sequence: %v", err)
	}
}
