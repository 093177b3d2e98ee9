package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file fails the at-most-once jobs that may have run between a backup and its restore.
//
// The leader reviews each restored lane a part at a time, while its tenant is on hold. A policy that
// lifts the hold waits for the end of the review, so no such job can start. Nothing of a review is
// stored: a new leader begins again, and finds only the jobs that are left.

// reviewedPerEntry limits the jobs that one entry looks at, and reviewFailuresPerEntry those that it
// fails, so that a large lane does not delay the other tenants' calls.
const reviewedPerEntry, reviewFailuresPerEntry = 4096, 128

// laneReview is the progress of a review, which goes from the newest job to the oldest.
type laneReview struct {
	lane   cell.Lane
	before uint64 // the Seq of the last job reviewed, or 0
}

// reviewRestored begins the reviews of a tenant's lanes, if a restore holds it.
func (cs *callSealer) reviewRestored(t *engine.Tenant) {
	if t == nil || !t.Policy.HeldForRestore() {
		return
	}

	for _, class := range cell.Classes() {
		if jobs, _ := t.Lane(class).Live(); jobs > 0 {
			cs.reviews = append(cs.reviews, laneReview{lane: t.Lane(class).ID})
			cs.reviewed[t.Policy.Tenant]++
			cs.core.more = true
		}
	}
}

// reviewOpened begins the reviews of the restored lanes among those whose mode has changed.
func (cs *callSealer) reviewOpened(lanes []cell.Lane) {
	for _, lane := range lanes {
		cs.reviewRestored(cs.core.state.Tenant(lane.Tenant))
	}
}

// sealReviews adds the next failures to the entry.
func (cs *callSealer) sealReviews() {
	jobs, failures := reviewedPerEntry, reviewFailuresPerEntry
	for len(cs.reviews) > 0 && cs.review(&cs.reviews[0], &jobs, &failures) {
		tenant := cs.reviews[0].lane.Tenant
		cs.reviews = cs.reviews[1:]

		cs.reviewed[tenant]--
		if cs.reviewed[tenant] == 0 {
			delete(cs.reviewed, tenant)
		}
	}
	cs.core.more = cs.core.more || len(cs.reviews) > 0
}

// review continues with a lane while jobs and failures remain, and reports whether it has finished.
func (cs *callSealer) review(r *laneReview, jobs, failures *int) (finished bool) {
	lane := cs.core.state.Lane(r.lane)
	if lane.Mode != cell.ModeOpen {
		return true // it is reviewed when it opens
	}

	var doubtful []cell.JobID
	finished = true
	lane.Scan(r.before, false, func(j *engine.Job) bool {
		if *jobs == 0 || *failures == 0 || cs.core.draft.busy(j.ID) {
			finished = false
			return false
		}

		*jobs--
		r.before = j.Seq
		if cs.core.state.MayHaveRun(j) {
			*failures--
			doubtful = append(doubtful, j.ID)
		}
		return true
	})

	for _, id := range doubtful {
		cs.cancel(&Cancel{Tenant: r.lane.Tenant, JobID: id, mayHaveRun: true}, ref{})
	}
	return finished
}

// noteResumption records the end of a hold, which is why the tenant's timers then fire late.
func (cs *callSealer) noteResumption(p *tenancy.TenantPolicy) {
	t := cs.core.state.Tenant(p.Tenant)
	if t == nil {
		return
	}

	_, was := t.Policy.Pauses.Hold()
	if _, held := p.Pauses.Hold(); was && !held {
		for _, class := range cell.Classes() {
			cs.core.laneState(t.Lane(class).ID).resumed = cs.core.draft.entry.Time
		}
	}
}

// failSubmitted fails a job in the entry that accepts it, if that is among the given facts.
func (cs *callSealer) failSubmitted(f *engine.SubmitFact, facts []engine.Fact, to ref) {
	if !slices.Contains(facts, engine.Fact(f)) {
		return // it is a duplicate
	}

	d := &cs.core.draft
	cs.core.sched.Remove(f.ID)
	d.add(&engine.CancelFact{ID: f.ID, Tenant: f.Tenant, Epoch: f.Epoch, MayHaveRun: true},
		factBytes, to)

	if m := cs.core.measuresAt(d.entry.Time); m != nil {
		lane := cell.Lane{Tenant: f.Tenant, Class: f.Class}
		m.Dropped(measure.Job{Lane: lane, Operation: f.Spec.Operation}, measure.Cancelled, 0)
	}
}
