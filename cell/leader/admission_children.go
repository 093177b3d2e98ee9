package leader

import (
	"errors"

	"github.com/fairlead/fairlead/cell/engine"
)

// runningParent returns the running job that submits a child in order to wait for it, or nil.
func (ad *admission) runningParent(f *engine.SubmitFact) *engine.Job {
	if f.Spec.Links == nil {
		return nil
	}
	id, ok := engine.ParentOfBatch(f.Spec.Links.Batch)
	if !ok {
		return nil
	}

	if parent := ad.core.state.JobOf(f.Tenant, id); parent != nil && parent.State == engine.Leased {
		return parent
	}
	return nil
}

// earlierChild returns the job that an earlier attempt of a child's parent submitted under the same
// idempotency key but with another body, or nil. A payload may have a timestamp, and rejecting it
// would keep the parent from ever submitting the rest.
func (ad *admission) earlierChild(f *engine.SubmitFact, r engine.Result) *engine.Job {
	if r.Err == nil || !errors.As(r.Err, new(*engine.KeyTakenError)) {
		return nil
	}

	parent, child := ad.runningParent(f), ad.core.state.Job(r.JobID)
	if parent == nil || child == nil || !child.InBatch(f.Spec.Links.Batch) ||
		child.Created >= parent.LeasedAt {
		return nil
	}
	return child
}
