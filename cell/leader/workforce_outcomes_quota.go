package leader

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
)

// This file logs the usage that workers report, for the quotas of resources such as tokens.
//
// Every report has the attempt's total so far, and the state counts only the increase. An attempt
// can therefore be counted while it runs, when it ends and again when a late outcome arrives, and a
// new leader needs to know nothing about earlier reports.

// countRunning counts the usage in a lease's extension, which may be nil. Extensions are too
// frequent to log, so it waits until a resource's count would double.
func (oc *outcomes) countRunning(le *lease, used *cell.Resources) {
	if used == nil {
		return
	}

	j := oc.core.state.Job(le.job)
	if f := oc.useFact(j, le.token, used); f != nil && exceeds(f.Used, j.CountedUse(), 2) {
		oc.logUse(j, f)
	}
}

// countInterrupted counts the last reported usage of an attempt that ends without a worker's
// outcome. le may be nil.
func (oc *outcomes) countInterrupted(le *lease) {
	if le != nil && le.used != nil {
		oc.countTotal(oc.core.state.Job(le.job), le.token, le.used)
	}
}

// countLate counts the usage, which may be nil, in an outcome or an extension of an attempt that
// is already over. Otherwise a tenant could avoid its quota by cancelling jobs.
func (oc *outcomes) countLate(r *Report, leaseRef LeaseRef, used *cell.Resources) {
	if used == nil {
		return
	}
	if j := oc.core.state.Job(leaseRef.JobID); j != nil && r.Session.Tenant == ownerOf(j) {
		oc.countTotal(j, leaseRef.Token, used)
	}
}

func (oc *outcomes) countTotal(j *engine.Job, token engine.Token, used *cell.Resources) {
	if f := oc.useFact(j, token, used); f != nil && exceeds(f.Used, j.CountedUse(), 1) {
		oc.logUse(j, f)
	}
}

// countFinished counts the usage of an attempt whose handler has ended, and learns from the job if
// that was its last attempt. Call it before the attempt is charged, so that the state and the
// scheduler update their estimates in the same order.
func (oc *outcomes) countFinished(le *lease, j *engine.Job, used *cell.Resources, d decision) {
	used = cmp.Or(used, le.used)
	if used == nil && j.Metering().Used == nil {
		return
	}
	f := oc.useFact(j, le.token, cmp.Or(used, &cell.Resources{}))
	if f == nil {
		return
	}

	// A tenant's own worker says nothing about how its jobs run on shared ones.
	ranToEnd := d.State == engine.Succeeded || d.State == engine.Failed
	if ranToEnd && !le.private {
		f.Learned = oc.learnUse(j, f.Used)
	}
	if f.Learned != nil || exceeds(f.Used, j.CountedUse(), 1) {
		oc.logUse(j, f)
	}
}

// learnUse adds a job's total usage to its tenant's means in the scheduler, and returns that total,
// or nil. last is the usage of its last attempt, or nil. A zero is not typical of the work.
func (oc *outcomes) learnUse(j *engine.Job, last *cell.Resources) *cell.Resources {
	var total cell.Resources
	for r := range oc.admission.allowanceOf(j.Lane.Tenant).Resources(j.Spec.Operation) {
		units := budget.UnitsOf(j.Metering().Used, r) + budget.UnitsOf(last, r)
		total[r] = min(units, cell.BudgetUnitsMax) * cell.Unit
	}

	for _, r := range cell.AllResources() {
		if units := budget.UnitsOf(&total, r); units > 0 {
			name := budget.JobMeanName(j.Spec.Operation, r)
			oc.core.sched.Observe(j.Lane.ID.Tenant, name, cell.Cost(units*budget.MeanScale))
		}
	}
	return total.OrNil()
}

// useFact returns the fact for the part of an attempt's usage that quotas count. It returns nil if
// j or used is nil, if the tenant has no such quota, or if the state would ignore the fact.
func (oc *outcomes) useFact(
	j *engine.Job, token engine.Token, used *cell.Resources,
) *engine.UseFact {
	if j == nil || used == nil || !j.Lane.Tenant.Policy.Quotas.CountResources() ||
		j.Attempt == 0 || j.Lease.Token != token || j.Lane.CheckLane(0) != nil {
		return nil
	}

	var counted cell.Resources
	for r := range oc.admission.allowanceOf(j.Lane.Tenant).Resources(j.Spec.Operation) {
		counted[r] = used[r]
	}
	return &engine.UseFact{ID: j.ID, Token: token, Used: counted.OrNil()}
}

func (oc *outcomes) logUse(j *engine.Job, f *engine.UseFact) {
	t := j.Lane.Tenant
	oc.admission.beginPeriods(t, oc.admission.allowanceOf(t))
	oc.core.draft.add(f, factBytes, ref{})
}

// exceeds reports whether the usage of some resource is more than the counted one, and at least
// that multiple of it. Both may be nil.
func exceeds(used, counted *cell.Resources, multiple int64) bool {
	for r := range cell.Resource(len(cell.Resources{})) {
		n, was := budget.UnitsOf(used, r), budget.UnitsOf(counted, r)
		if n > was && n >= multiple*was {
			return true
		}
	}
	return false
}

// countsUse reports whether a report may have usage for a quota. Counting it can begin a period,
// which depends on the usage after the entry in flight.
func (oc *outcomes) countsUse(r *Report) bool {
	counts := func(id cell.JobID) bool {
		le := oc.leases.get(id)
		if le == nil {
			return false // the report is dependent anyway
		}
		t := oc.core.state.Tenant(le.laneState.lane.Tenant)
		return t != nil && t.Policy.Quotas.CountResources()
	}

	for i := r.next; i < len(r.Outcomes); i++ {
		if o := &r.Outcomes[i]; o.Used != nil && counts(o.JobID) {
			return true
		}
	}
	for _, leaseRef := range r.Extensions {
		if r.Used[leaseRef] != nil && counts(leaseRef.JobID) {
			return true
		}
	}
	return false
}
