package engine

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file settles the quotas of resources that handlers report, such as tokens.
//
// An unfinished job counts as its estimate or as its reported usage, whichever is more. A finished
// job counts as its reported usage. Suppose that a job is accepted with an estimate of 5,000:
//
//	                              the job holds   the quota counts
//	it is accepted                5,000           5,000
//	attempt 1 fails after 1,200   3,800           5,000
//	attempt 2 reports 2,000       1,800           5,000
//	it succeeds                   0               3,200
//
// Usage counts in the period in which it is reported, or a job that runs after the end of its
// period would be free. An estimate returns only to the counts that were charged for it.

const kindUse factKind = 38

// UseFact counts an attempt's reported usage against its tenant's quotas. Repeating it changes
// nothing. The attempt may be over, because a cancelled handler reports when it has stopped.
type UseFact struct {
	ID    cell.JobID
	Token Token
	// Used is the attempt's total so far, of the resources that quotas count.
	Used *cell.Resources
	// Learned is the whole job's usage of the resources whose means it updates, or nil.
	Learned *cell.Resources
}

func (*UseFact) kind() factKind { return kindUse }

func (f *UseFact) fields(w *wire) {
	w.fixed(f.ID[:])
	w.token(&f.Token)
	w.resources(&f.Used)
	w.resources(&f.Learned)
}

// quotaCharge is a job's part in the quotas of resources. Each vector is nil if it is zero, and is
// replaced, never modified.
type quotaCharge struct {
	held    *cell.Resources // the part of the estimate that no report has replaced yet
	counted *cell.Resources // the usage of the latest attempt that the quotas have counted
}

func (p *Progress) quotaCharge() quotaCharge {
	if p.metering == nil {
		return quotaCharge{}
	}
	return p.metering.quota
}

func (p *Progress) setQuotaCharge(q quotaCharge) {
	if q != p.quotaCharge() {
		m := p.Metering()
		m.quota = q
		p.setMetering(m)
	}
}

// quotaEnd encodes the quotaCharge in a job's record.
func (p *Progress) quotaEnd(w *wire) {
	q := p.quotaCharge()
	w.resources(&q.held)
	w.resources(&q.counted)
	if w.reading {
		p.setQuotaCharge(q)
	}
}

// CountedUse returns the usage of the job's latest attempt that quotas have counted, or nil.
func (p *Progress) CountedUse() *cell.Resources { return p.quotaCharge().counted }

// ExpectedUse returns what is known about a new job's usage of a resource.
func (s *State) ExpectedUse(t *Tenant, sp *Spec, r cell.Resource) budget.Expectation {
	var buf [budget.NeedsMax]budget.Need
	needs := s.budgets.table.Needs(&buf, sp.Operation, sp.Budgets)
	mean := t.Estimate(budget.JobMeanName(sp.Operation, r))
	return budget.Expect(r, sp.Resources, needs, s.budgets.Shares, mean)
}

// applyUse ignores a fact about an attempt that another has followed, or whose job has moved.
func (s *State) applyUse(f *UseFact) Result {
	j := s.Job(f.ID)
	if j == nil || j.Attempt == 0 || j.Lease.Token != f.Token || j.Lane.CheckLane(0) != nil {
		return Result{JobID: f.ID, Duplicate: true}
	}

	was := j.quotaCharge()
	var held, counted cell.Resources
	for _, r := range cell.AllResources() {
		before, estimate := budget.UnitsOf(was.counted, r), budget.UnitsOf(was.held, r)
		more := max(0, budget.UnitsOf(f.Used, r)-before)
		replaced := min(more, estimate)
		s.correctUsage(j, Correction{Resource: r, Used: more, Returned: replaced})
		held[r], counted[r] = (estimate-replaced)*cell.Unit, (before+more)*cell.Unit

		if units := budget.UnitsOf(f.Learned, r); units > 0 {
			name := budget.JobMeanName(j.Spec.Operation, r)
			s.learn(j.Lane.Tenant, name, cell.Cost(units*budget.MeanScale))
		}
	}

	s.touch(j)
	j.setQuotaCharge(quotaCharge{held: held.OrNil(), counted: counted.OrNil()})
	return resultFor(j)
}

// returnEstimate settles the rest of a finishing job's estimate. As with budgets, a tenant's own
// worker is not trusted to lower it.
func (s *State) returnEstimate(j *Job) {
	q := j.quotaCharge()
	if q.held == nil {
		return
	}

	for _, r := range cell.AllResources() {
		c := Correction{Resource: r, Returned: budget.UnitsOf(q.held, r)}
		if j.Lease.Private {
			c.Used = c.Returned
		}
		s.correctUsage(j, c)
	}
	j.setQuotaCharge(quotaCharge{counted: q.counted})
}

// Correction replaces an estimate of a resource with reported usage. Both are in whole units.
type Correction struct {
	Resource       cell.Resource
	Used, Returned int64
}

// Correct applies a correction for a job that was accepted at the given time.
func (u *Usage) Correct(accepted cell.Instant, class cell.Class, op cell.Operation, by Correction) {
	k := class.Index()
	for i := range u.Counts {
		c := &u.Counts[i]
		if c.Unit != tenancy.QuotaOf(by.Resource) || !c.Counts(op) {
			continue
		}

		c.Used[k] = min(c.Used[k]+by.Used, tenancy.QuotaAmountMax)
		c.Settled[k] = min(c.Settled[k]+by.Used, tenancy.QuotaAmountMax)

		// A restore can bring back a job whose estimate was returned. Reported usage must survive.
		if c.Since <= accepted {
			c.Returned[k] = min(c.Returned[k]+by.Returned, c.Used[k]-c.Settled[k])
		}
	}
}

func (c QuotaCount) ofResource() bool { return c.Unit >= tenancy.QuotaResources }

func (s *State) correctUsage(j *Job, by Correction) {
	t := j.Lane.Tenant
	changes := by.Used > 0 || by.Returned > 0
	if !changes || t.Usage == nil || !slices.ContainsFunc(t.Usage.Counts, QuotaCount.ofResource) {
		return
	}

	s.touchTenant(t)
	t.Usage = new(t.Usage.Clone())
	t.Usage.Correct(j.Created, j.Lane.ID.Class, j.Spec.Operation, by)

	// A migration must split what remains now, and not what remained at the last submission.
	for i := range t.Usage.Counts {
		if c := &t.Usage.Counts[i]; c.ofResource() && !t.Apart() {
			c.Agree()
		}
	}
}
