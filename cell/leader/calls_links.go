package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// Link changes a job batch, or logs the result of a callback delivery. Exactly one of
// Batch and Post is set. The leader fills in the retry time of a failed delivery.
type Link struct {
	Tenant cell.TenantID
	Batch  *engine.BatchFact
	Post   *engine.PostFact
	// Followers, if set, are the follow-up jobs of the batch that Batch closes. The batch is closed
	// and all of them are accepted in one entry, or Result has an error and nothing changes.
	Followers *Submit
	// Bulk is set if Batch cancels or deletes. It returns the record of the bulk operation that
	// does the same to the batch's jobs, or nil for none. The record is written in the same entry,
	// and is exempt from the lane's limits. Bulk runs inside Seal.
	Bulk func(l *engine.Lane, b *engine.Batch, now cell.Instant) *engine.ObjectFact
	// Fatal means that retrying the delivery cannot help. Delay is the back-off that the receiver
	// requested, and Throttled is set if it applies to all deliveries to the endpoint.
	Fatal, Throttled bool
	Delay            time.Duration

	Result engine.Result
}

func (cs *callSealer) sealLink(c *Call, link *Link) sealResult {
	if link.Post != nil {
		return cs.sealPost(c, link)
	}

	d, f := &cs.core.draft, link.Batch
	if cs.changesBatch(f.Lane.Tenant, f.ID) || cs.changesParent(f.ID) {
		return deferred
	}
	if link.Bulk != nil {
		return cs.sealBatchEnd(c, link)
	}

	more := dataGrowth(f.Bytes())
	r, done := cs.core.state.PrecheckBatch(f, d.entry.Time)
	if !done && !f.Close {
		r.Err = cs.admission.checkNewBatch(f, more)
	}
	if r.Err == nil && link.Followers != nil {
		return cs.sealClose(c, link, r.Duplicate)
	}

	link.Result = r
	if done || r.Err != nil {
		d.bytes += refusalBytes
		return cs.core.finishIdle(c)
	}

	cs.claimBatch(f.Lane, f.ID)
	cs.core.grow(cs.core.laneState(f.Lane), more)
	d.add(f, factBytes+int(more.bytes), ref{call: c, item: linkItem})
	return sealed
}

// linkItem is the item of a Link's own fact. The items of its followers are their indexes.
const linkItem = -1

// settleLink is callSealer.settle for a Link.
func (cs *callSealer) settleLink(c *Call, item int, result *engine.Result) (unexpected error) {
	if item == linkItem {
		c.Link.Result = *result
	} else {
		c.Link.Followers.Results[item] = *result
		unexpected = cs.afterSubmit(result)
	}
	cs.core.finishIdle(c)
	return unexpected
}

// claimBatch defers other calls that refer to the batch to the next entry, so that they are checked
// against the changed state.
func (cs *callSealer) claimBatch(lane cell.Lane, id string) {
	cs.core.draft.objects[laneObject{lane, engine.ObjectBatch, id}] = struct{}{}
}

func (cs *callSealer) changesBatch(tenant cell.TenantID, id string) bool {
	for _, c := range cell.Classes() {
		name := laneObject{cell.Lane{Tenant: tenant, Class: c}, engine.ObjectBatch, id}
		if _, taken := cs.core.draft.objects[name]; taken {
			return true
		}
	}
	return false
}

// changesParent reports whether a batch holds the children of a job that the entry changes.
func (cs *callSealer) changesParent(batch string) bool {
	parent, ok := engine.ParentOfBatch(batch)
	return ok && cs.core.draft.busy(parent)
}

// linksWait reports whether a submission names a batch or a parent that the entry changes.
func (cs *callSealer) linksWait(f *engine.SubmitFact) bool {
	links := f.Spec.Links
	return links != nil && (cs.changesBatch(f.Tenant, links.Batch) ||
		cs.changesParent(links.Batch) ||
		(links.Parent != nil && cs.core.draft.busy(links.Parent.Job)) ||
		slices.ContainsFunc(links.After, func(d engine.Dependency) bool {
			return cs.changesBatch(f.Tenant, d.Batch)
		}))
}

// acceptLinks notes the links of a job that the entry has accepted.
func (cs *callSealer) acceptLinks(lane *laneState, links *engine.Links) {
	cs.core.draft.bytes += links.EntryBytes()
	cs.core.draft.takeSequence(lane, links)
	if links != nil && links.Follows {
		cs.claimBatch(lane.lane, links.After[0].Batch)
	}
}

func (cs *callSealer) sealPost(c *Call, link *Link) sealResult {
	d, f := &cs.core.draft, link.Post
	j, err := cs.core.state.CheckPost(f)
	link.Result.Err = err
	if err != nil {
		return cs.core.finishIdle(c)
	}
	if !d.claim(f.ID) {
		return deferred
	}

	if f.Error != "" && !link.Fatal {
		// Not outcomes.backOff, which would spend the retries that the lane's other jobs have
		// earned.
		wait := backOffCeiling(j, retriesOf(j))
		wait = max(wait/2+d.jitter(wait/2), min(link.Delay, j.Spec.Retry.DelayMax))
		f.Throttled = link.Throttled && cs.core.forgivesThrottle(j)
		f.WakeAt = d.entry.Time.Add(wait)
	}

	if cs.core.state.Limits().HasAllowances() {
		f.Brief = f.WakeAt != 0 && !cs.admission.reserveAttempt(j, f.Error)
	} else {
		cs.admission.growHistory(j.Lane, int64(attemptBytesMax+len(f.Error)))
	}

	d.add(f, factBytes+len(f.Error), ref{call: c, item: linkItem})
	return sealed
}
