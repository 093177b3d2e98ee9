// Package trial computes the effect that tenants' limits would have had on the jobs in the flight
// recorder. Start with [Trial].
//
// It decides with cell/admit, as a cell does, and treats limits in observe mode as enforced. It
// sees only jobs that were accepted. It assumes that a rejected job is not resubmitted, and that
// other jobs finish when they did.
package trial

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Config holds the limits to try.
type Config struct {
	// Jobs from From on are counted. Earlier ones use up quotas and fill backlogs all the same.
	From cell.Instant
	// Policies may leave out tenants without limits.
	Policies map[cell.TenantID]tenancy.TenantPolicy
	Zones    admit.Zones
	Budgets  []cell.Budget
}

// WarmUp returns how long before a period the jobs of a tenant still matter to its limits.
func WarmUp(p *tenancy.TenantPolicy) time.Duration {
	const day, month = 25 * time.Hour, 32 * 24 * time.Hour
	if p.BacklogJobsMax > 0 || p.BacklogBytesMax > 0 {
		return month
	}
	longest := time.Hour
	for _, q := range p.Quotas.List() {
		longest = max(longest, [...]time.Duration{tenancy.PeriodDay: day, tenancy.PeriodMonth: month}[q.Per])
	}
	return longest
}

// Counts holds the number of submitted jobs and their simulated outcomes.
type Counts struct {
	Jobs      int64 `json:"jobs"`
	Refused   int64 `json:"refused"`
	Sidelined int64 `json:"sidelined"`
}

// Outcome is the result for one tenant.
type Outcome struct {
	Tenant cell.TenantID `json:"tenant"`
	Counts
	Limits map[string]int64 `json:"limits"` // jobs by the limit that decided
	First  time.Time        `json:"firstTime"`
	Last   time.Time        `json:"lastTime"`
}

// Report is the result of a trial.
type Report struct {
	Counts
	Tenants          int64     `json:"tenants"` // that submitted jobs
	TenantsRefused   int64     `json:"tenantsRefused"`
	TenantsSidelined int64     `json:"tenantsSidelined"`
	Hit              []Outcome `json:"hit"` // the worst first
	// Delayed lists the tenants whose jobs would have waited for budgets, the longest wait first.
	Delayed []Delay `json:"delayed,omitempty"`
	// Untried names limits that are set, and that the recording says nothing about.
	Untried []string `json:"untried"`
}

// Trial takes events in the order of their times.
type Trial struct {
	cfg     Config
	tenants map[cell.TenantID]*tenant
	untried []string
	budgets budgetTrial
}

type tenant struct {
	Outcome

	policy    tenancy.TenantPolicy
	allowance *admit.Allowance
	lanes     [2]lane
	tokens    map[cell.Operation]cell.Estimate // the mean of a job, if a quota counts tokens
}

// lane has the accepted jobs that have not ended.
type lane struct {
	jobs  map[uint64]job
	bytes int64
	cell  string // that had the last of them
}

type job struct {
	accepted  cell.Instant
	bytes     int64
	budgets   cell.Units
	operation cell.Operation
	// held is the rest of its estimate of tokens, and tokens is its usage so far.
	held, tokens int64
}

// New returns a trial that has seen nothing.
func New(cfg Config) *Trial {
	return &Trial{
		cfg: cfg, tenants: map[cell.TenantID]*tenant{}, untried: []string{},
		budgets: newBudgetTrial(cfg.Budgets),
	}
}

// Add takes the next event, which the named cell recorded.
func (t *Trial) Add(cellName string, e *flight.Event) {
	arrives, ends := e.Kind == flight.Arrival, e.Kind == flight.End
	if !e.Lane.Class.Valid() || (!arrives && !ends) {
		return
	}

	x := t.tenant(e.Lane.Tenant)
	l := &x.lanes[e.Lane.Class.Index()]
	l.cell = cellName

	if arrives {
		t.arrive(x, l, e)
		return
	}

	j, live := l.jobs[e.Job]
	if live && engine.OutcomeKind(e.Outcome).Teaches() && !e.Is(flight.Private) {
		ran := admit.Demand{Class: e.Lane.Class, Operation: e.Operation, Cost: e.Cost}
		x.allowance.Settle(j.accepted, ran)
	}

	if live && x.policy.Quotas.CountResources() {
		l.jobs[e.Job] = x.settleTokens(j, e)
	}

	if live && e.Is(flight.Final) && e.Ran > 0 && j.accepted >= t.cfg.From {
		t.budgets.add(j, e)
	}

	if e.Is(flight.Final) {
		l.bytes -= j.bytes
		delete(l.jobs, e.Job)
	}
}

// Gap records that a cell's events are missing. Its jobs may have finished meanwhile, so they are
// dropped.
func (t *Trial) Gap(cellName string) {
	for _, x := range t.tenants { // order-free: each by itself
		for i, class := range cell.Classes() {
			if x.lanes[i].cell == cellName {
				x.returnTokens(class)
				x.lanes[i] = lane{}
			}
		}
	}
}

func (t *Trial) tenant(id cell.TenantID) *tenant {
	if x := t.tenants[id]; x != nil {
		return x
	}

	p := t.cfg.Policies[id]
	p.Terms.Set(tenancy.TermObserve, 0)
	p.Quotas = t.enforced(p.Quotas)

	for _, term := range []tenancy.Term{
		tenancy.TermKeysMax, tenancy.TermResultBytesMax, tenancy.TermRequestRate, tenancy.TermDecodingBytesMax,
		tenancy.TermCallsInFlightMax, tenancy.TermDeadlinePolicy, tenancy.TermSidelineJobsMax,
		tenancy.TermOperationsMax,
	} {
		if p.Terms.Of(term) != 0 {
			t.noteUntried(tenancy.AllTerms()[term-1].Name)
		}
	}

	x := &tenant{policy: p, allowance: admit.NewAllowance(&p, t.cfg.Zones)}
	x.Tenant, t.tenants[id] = id, x
	return x
}

func (t *Trial) noteUntried(name string) {
	if !slices.Contains(t.untried, name) {
		t.untried = append(t.untried, name)
	}
}

// enforced returns the quotas that can be tried, without observe mode.
func (t *Trial) enforced(quotas tenancy.Quotas) tenancy.Quotas {
	var texts []string
	for _, q := range quotas.List() {
		if !recorded(q) {
			t.noteUntried("quotas of " + q.Unit.String())
			continue
		}
		q.Observe = false
		texts = append(texts, q.String())
	}
	return tenancy.Quotas(strings.Join(texts, " "))
}

func (t *Trial) arrive(x *tenant, l *lane, e *flight.Event) {
	demand := admit.Demand{
		Class: e.Lane.Class, Operation: e.Operation, Cost: max(0, e.Expected), Bytes: max(0, e.Amount),
	}
	size, fresh := e.Amount+e.Overhead, !e.Is(flight.Retried)
	held := admit.Sizes{Jobs: int64(len(l.jobs)) + 1, Bytes: l.bytes + size, Payload: e.Amount}
	hits := held.Check(nil, &x.policy)
	if fresh {
		x.allowance.Advance(e.At)
		t.expectTokens(x, &demand, e)
		hits = x.allowance.Check(hits, demand)
	}

	worst := admit.Worst(hits)
	for name := range e.Budgets.All() {
		if id, _ := cell.SplitBudgetKey(name); !x.policy.Budgets.Allows(id) {
			worst = admit.Hit{Action: admit.Refused, Err: &cell.LimitError{Limit: "budgets"}}
		}
	}

	if e.At >= t.cfg.From {
		x.count(e.At.Time(), worst)
	}
	if worst.Action == admit.Refused {
		return
	}
	if fresh {
		x.allowance.Spend(demand, worst.Action == admit.Sidelined)
	}
	if l.jobs == nil {
		l.jobs = map[uint64]job{}
	}
	l.bytes = held.Bytes
	l.jobs[e.Job] = job{
		accepted: e.At, bytes: size, budgets: e.Budgets, operation: e.Operation,
		held: budget.UnitsOf(demand.Estimate, cell.ResourceTokens),
	}
}

func (o *Outcome) count(at time.Time, hit admit.Hit) {
	o.Jobs++
	if hit.Err == nil {
		return
	}

	if hit.Action == admit.Refused {
		o.Refused++
	} else {
		o.Sidelined++
	}

	if o.Limits == nil {
		o.Limits, o.First = map[string]int64{}, at
	}

	o.Limits[hit.Err.Limit]++
	o.Last = at
}

// Report returns the result so far.
func (t *Trial) Report() Report {
	r := Report{Hit: []Outcome{}, Untried: t.untried}
	var untried []string
	r.Delayed, untried = t.budgets.delays(t.cfg.Policies)
	r.Untried = append(slices.Clip(r.Untried), untried...)

	for _, x := range t.tenants { // order-free: sorted below
		r.Jobs += x.Jobs
		r.Refused += x.Refused
		r.Sidelined += x.Sidelined
		r.Tenants += min(1, x.Jobs)
		r.TenantsRefused += min(1, x.Refused)
		r.TenantsSidelined += min(1, x.Sidelined)
		if x.Limits != nil {
			r.Hit = append(r.Hit, x.Outcome)
		}
	}

	slices.SortFunc(r.Hit, func(a, b Outcome) int {
		return cmp.Or(cmp.Compare(b.Refused, a.Refused), cmp.Compare(b.Sidelined, a.Sidelined),
			cmp.Compare(a.Tenant, b.Tenant))
	})
	return r
}
