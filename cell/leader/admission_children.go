package leader

import "github.com/fairlead/fairlead/cell/engine"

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
