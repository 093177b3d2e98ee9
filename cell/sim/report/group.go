package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim"
)

// Summary is one run in figures.
type Summary struct {
	Scenario, Policy string
	Seed             uint64
	All              Group   // every job of the run
	Cohorts          []Group // as the scenario labels them, in the order of their first job
	Tenants          []Group // in the order of their first job
	// Utilisation is in percent, not rounded.
	Utilisation float64
	Notes       []string
}

// Group holds the results of a set of jobs.
type Group struct {
	Name    string
	Tenants int // how many tenants have jobs in it
	// Jobs counts all arrivals: Jobs = Completed + Rejected + Expired + Running + Waiting.
	Jobs, Completed int
	Incomplete
	Wait, Latency Quantiles     // of completed jobs
	Began         time.Duration // time from the run's first arrival to the group's first arrival
	Finished      time.Duration // time from the run's first arrival to the group's last completion
	Asked         cell.Cost     // total cost of its jobs if all complete
	Charged       cell.Cost
	// Share is the part of all that was charged in the run, 0 to 1.
	Share float64

	latencies []time.Duration // sorted
}

// took returns the time from the group's first arrival to its last completion. Unlike Finished, it
// does not depend on how late in the run the group begins, so two of them make a meaningful ratio.
func (g *Group) took() time.Duration { return g.Finished - g.Began }

// Incomplete counts the jobs and attempts that did not complete.
type Incomplete struct {
	Rejected  int `json:"rejected,omitempty"`
	Expired   int `json:"expired,omitempty"`
	Running   int `json:"running,omitempty"`
	Waiting   int `json:"waiting,omitempty"`
	Preempted int `json:"preempted,omitempty"` // attempts
}

// Quantiles are nearest-rank percentiles of some durations, all 0 when there are none.
type Quantiles struct{ P50, P95, P99, Max time.Duration }

// Summarise computes the figures of a run.
func Summarise(run *sim.Run) *Summary {
	s := &Summary{
		Scenario: run.Scenario, Policy: run.Policy, Seed: run.Seed,
		Notes:   run.Notes,
		Cohorts: groups(run.Records, Cohort), Tenants: groups(run.Records, Tenant),
	}
	all := groups(run.Records, func(*sim.Job) string { return "all" })
	s.All = Group{Name: "all"}
	if len(all) > 0 {
		s.All = all[0]
	}
	s.Utilisation = utilisation(run, s.All.Finished)
	return s
}

// Cohort returns the name under which a job is counted: the scenario's label, or else its tenant.
func Cohort(j *sim.Job) string { return cmp.Or(j.Cohort, j.Tenant) }

// Tenant returns the job's tenant.
func Tenant(j *sim.Job) string { return j.Tenant }

// groupBuilder accumulates a Group.
type groupBuilder struct {
	Group
	tenants map[string]struct{}
	waits   []time.Duration
}

// groups puts records together by name, in the order in which the names first appear.
func groups(records []sim.Record, name func(*sim.Job) string) []Group {
	at := map[string]int{}
	var all []*groupBuilder
	for i := range records {
		r := &records[i]
		n := name(r.Job)
		k, ok := at[n]
		if !ok {
			k = len(all)
			at[n] = k
			group := Group{Name: n, Began: r.Job.Arrival - records[0].Job.Arrival}
			all = append(all, &groupBuilder{Group: group, tenants: map[string]struct{}{}})
		}
		all[k].add(r)
	}

	var total float64
	for _, g := range all {
		if g.Completed > 0 {
			g.Finished -= records[0].Job.Arrival // records are in arrival order
		}
		total += float64(g.Charged)
	}

	out := make([]Group, len(all))
	for i, g := range all {
		g.Tenants = len(g.tenants)
		g.Wait, g.Latency = quantiles(g.waits), quantiles(g.latencies)
		if total > 0 {
			g.Share = float64(g.Charged) / total
		}
		out[i] = g.Group
	}
	return out
}

func (g *groupBuilder) add(r *sim.Record) {
	g.Jobs++
	g.tenants[r.Job.Tenant] = struct{}{}
	g.Preempted += int(r.Preempted)
	g.Asked += r.Job.Charge()
	g.Charged += r.Charged

	switch r.State {
	case sim.StateCompleted:
		g.Completed++
		g.waits = append(g.waits, r.Wait())
		g.latencies = append(g.latencies, r.Latency())
		g.Finished = max(g.Finished, r.End)
	case sim.StateRejected:
		g.Rejected++
	case sim.StateExpired:
		g.Expired++
	case sim.StateRunning:
		g.Running++
	case sim.StateWaiting:
		g.Waiting++
	}
}

// quantiles sorts ds.
func quantiles(ds []time.Duration) Quantiles {
	slices.Sort(ds)
	return Quantiles{
		P50: percentile(ds, 50), P95: percentile(ds, 95), P99: percentile(ds, 99), Max: percentile(ds, 100),
	}
}

// percentile returns the value of rank ceil(p x n / 100), for p of 1 to 100, and 0 when there is
// none.
func percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[rank(p, len(sorted))-1]
}

// rank is the place, from 1, of a percentile among n values: ceil(p x n / 100).
func rank(p, n int) int { return (p*n + 99) / 100 }

func utilisation(run *sim.Run, last time.Duration) float64 {
	var service float64
	for i := range run.Records {
		if r := &run.Records[i]; r.State == sim.StateCompleted {
			service += float64(r.End - r.Start)
		}
	}
	if service == 0 || run.Slots == 0 {
		return 0
	}
	return 100 * (service / (float64(run.Slots) * float64(last)))
}

// heavier is the minimum ratio of per-tenant demand between the heavy and the light cohort.
const heavier = 2

// contrastingCohorts returns a scenario's two contrasting cohorts, or false if it has no such pair.
// light has less demand per tenant, so its waits matter. For heavy, the finish time matters. The
// result does not depend on the policy.
func (s *Summary) contrastingCohorts() (light, heavy *Group, ok bool) {
	if len(s.Cohorts) != 2 {
		return nil, nil, false
	}
	a, b := &s.Cohorts[0], &s.Cohorts[1]
	if a.each() > b.each() {
		a, b = b, a
	}
	return a, b, b.each() >= heavier*a.each()
}

// each returns the group's mean demand per tenant.
func (g *Group) each() cell.Cost { return g.Asked / cell.Cost(max(1, g.Tenants)) }

// find returns the group with a name, or nil.
func find(groups []Group, name string) *Group {
	if i := slices.IndexFunc(groups, func(g Group) bool { return g.Name == name }); i >= 0 {
		return &groups[i]
	}
	return nil
}

// worstFirst returns the groups with the longest p95 wait first; among equals, the order stays.
func worstFirst(groups []Group) []Group {
	sorted := slices.Clone(groups)
	slices.SortStableFunc(sorted, func(a, b Group) int { return cmp.Compare(b.Wait.P95, a.Wait.P95) })
	return sorted
}
