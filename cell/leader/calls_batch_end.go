package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell/engine"
)

// sealBatchEnd cancels or deletes a batch and stores the bulk operation for its jobs, or does
// neither.
func (cs *callSealer) sealBatchEnd(c *Call, link *Link) sealResult {
	d, f := &cs.core.draft, link.Batch
	conflicts := func(other engine.Fact) bool { return revives(other, f) }
	if slices.ContainsFunc(d.entry.Facts, conflicts) {
		return deferred
	}

	r, done := cs.core.state.PrecheckBatch(f, d.entry.Time)
	var record *engine.ObjectFact
	if r.Err == nil {
		lane := cs.core.state.Lane(f.Lane)
		b, _ := lane.Batch(f.ID)
		record = link.Bulk(lane, &b, d.entry.Time)
		if record != nil {
			r.Err = cs.core.state.PrecheckObject(record)
		}
	}

	link.Result = r
	if r.Err != nil {
		d.bytes += refusalBytes
		return cs.core.finishIdle(c)
	}

	if record != nil {
		more := dataGrowth(engine.ObjectBytes(record.ID, record.Data))
		cs.addObject(record, more, ref{call: c, item: linkItem})
	}

	if !done {
		cs.claimBatch(f.Lane, f.ID)
		cs.core.grow(cs.core.laneState(f.Lane), dataGrowth(cancelledBatchBytes))
		d.add(f, factBytes, ref{call: c, item: linkItem})
	}
	return cs.core.finishIdle(c)
}

// cancelledBatchBytes is at least how much a batch grows when it is cancelled.
const cancelledBatchBytes = 16

// revives reports whether a fact may give the batch an unfinished job or a dependent, which the
// state does not show yet.
func revives(fact engine.Fact, batch *engine.BatchFact) bool {
	switch f := fact.(type) {
	case *engine.RetryFact:
		return f.Tenant == batch.Lane.Tenant
	case *engine.OutcomeFact:
		return f.Wait != nil && slices.Contains(f.Wait.For, engine.Dependency{Batch: batch.ID})
	case *engine.SubmitFact:
		links := f.Spec.Links
		onBatch := engine.Dependency{Batch: batch.ID}
		return links != nil && f.Tenant == batch.Lane.Tenant &&
			(links.Batch == batch.ID || slices.Contains(links.After, onBatch))
	default:
		return false
	}
}
