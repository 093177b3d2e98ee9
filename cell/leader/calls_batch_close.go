package leader

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// sealClose closes a batch and accepts its follow-up jobs in one entry, or rejects the whole call.
// closed says that the batch is closed already, so that only missing follow-up jobs are added.
func (cs *callSealer) sealClose(c *Call, link *Link, closed bool) sealResult {
	d, s, lane := &cs.core.draft, link.Followers, cs.core.laneState(link.Batch.Lane)
	for i := range s.Items {
		if cs.linksWait(&s.Items[i]) || cs.core.otherClassTakes(lane, &s.Items[i].Spec) {
			return deferred
		}
	}

	s.Results = make([]engine.Result, len(s.Items))
	link.Result.Err = cs.checkFollowers(s, lane, link.Batch.ID)
	if TemporaryLimit(link.Result.Err) != nil {
		link.Result.Err = cmp.Or(cs.checkFollowersAlone(s, link.Batch), link.Result.Err)
	}

	if link.Result.Err != nil {
		d.bytes += refusalBytes
		return cs.core.finishIdle(c)
	}

	if !closed {
		cs.claimBatch(lane.lane, link.Batch.ID)
		d.add(link.Batch, factBytes, ref{call: c, item: linkItem})
	}

	for i := range s.Items {
		if !s.Results[i].Duplicate {
			f := &s.Items[i] // checkFollowers saw that its id is free
			cs.accept(s, lane, f, growthOf(&f.Spec), ref{call: c, item: i})
		}
	}

	link.Result.Duplicate = c.pending == 0
	return cs.core.finishIdle(c)
}

// checkFollowers returns why the follow-up jobs of a batch cannot all be accepted. Each is checked
// as if the earlier ones had been accepted, and the entry is left as it was.
func (cs *callSealer) checkFollowers(s *Submit, lane *laneState, batch string) error {
	defer cs.checkpoint(lane)()
	for i := range s.Items {
		f, extra := &s.Items[i], cs.core.draft.extra(lane)
		extra.Closes = batch
		more := s.completeFact(f)
		r, done := cs.admission.checkSubmission(s, lane, f, more, extra)
		if !done && cs.core.draft.busy(f.ID) {
			r, done = engine.Result{JobID: f.ID, Err: engine.ErrJobIDTaken}, true
		}

		if !done {
			cs.reserve(lane, f, more)
			s.firstFollower = cmp.Or(s.firstFollower, f)
			cs.admission.spendAllowance(s, lane, f)
			s.Hits = nil // accept collects the real ones
		} else {
			s.Results[i] = cs.admission.refusal(s, lane, r)
			if r.Err != nil {
				return s.Results[i].Err
			}
		}
	}
	return nil
}

// checkFollowersAlone returns a *cell.LimitError if a batch's new follow-up jobs together exceed a
// limit by themselves, so that the caller must not be told to try again.
func (cs *callSealer) checkFollowersAlone(s *Submit, closing *engine.BatchFact) error {
	lane := cs.core.state.Lane(closing.Lane)
	batch, _ := lane.Batch(closing.ID)
	var group []admit.Demand
	var bytes, callbacks int64
	operations := map[cell.Operation]bool{}
	for i := range s.Items {
		f := &s.Items[i]
		if batch.Next[f.Spec.Links.When] != (engine.Follower{}) {
			continue
		}

		group = append(group, cs.admission.demandOf(s, lane.Tenant, f))
		bytes += f.Spec.Bytes()
		operations[f.Spec.Operation] = true
		if f.Spec.Links.Callback.URL != "" {
			callbacks++
		}
	}

	terms := &lane.Tenant.Policy.Terms
	operationsMax := terms.Or(tenancy.TermOperationsMax, cs.core.cfg.OperationsMax)
	if n := int64(len(operations)); n > operationsMax {
		return engine.NeverFits("operations_max", n, operationsMax)
	}
	if most := cs.admission.callbacksMax(lane); callbacks > most {
		return engine.NeverFits("callbacks_waiting_max", callbacks, most)
	}

	err := cs.core.state.CheckEmptyBacklog(lane, int64(len(group)), bytes)
	if a := cs.admission.allowanceOf(lane.Tenant); a != nil {
		return cmp.Or(a.CheckGroup(group), err)
	}
	return err
}

// checkpoint returns a function that undoes take and spendAllowance for jobs of one lane that have
// no idempotency key.
func (cs *callSealer) checkpoint(ls *laneState) (rollback func()) {
	d, tenant := &cs.core.draft, cs.core.state.Tenant(ls.lane.Tenant)
	organization, a := tenant.Policy.Organization, cs.admission.allowanceOf(tenant)
	d.list(ls)
	lane, cell, grown, accepted, bytes := *ls, d.cell, d.grown[organization], d.accepted, d.bytes
	lane.operations = maps.Clone(ls.operations)
	usages := slices.Clone(d.entry.Usages)
	fact := -1
	if a != nil && a.fact >= 0 {
		// Spending changes the counts in place, and the entry's usage fact shares them.
		fact = a.fact
		usages[fact].Usage = usages[fact].Usage.Clone()
	}

	return func() {
		*ls, d.cell, d.accepted, d.bytes, d.entry.Usages = lane, cell, accepted, bytes, usages
		if organization != "" {
			d.grown[organization] = grown
		}
		if a == nil {
			return
		}

		used := tenant.Usage
		a.fact = fact
		if fact >= 0 {
			used = &usages[fact].Usage
		}
		a.Resume(d.entry.Time, used, tenant.Apart())
	}
}
