package demo

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Report is the result of a demo.
type Report struct {
	// Kept is the state directory, if it was kept.
	Kept string

	workload *workload
	skipped  Skipped
	outcomes map[string][]outcome // by policy, then by the job's number
}

// Jobs counts the jobs of every run together.
type Jobs struct {
	// Accepted jobs were acknowledged as durable.
	Accepted int `json:"accepted"`
	// Completed jobs succeeded with a verified result.
	Completed int `json:"completed"`
	// Failed jobs finished unsuccessfully because the program failed. The field is omitted for the
	// synthetic workload, which cannot fail.
	Failed int `json:"failed"`
	// Lost jobs were unfinished when the run timed out.
	Lost int `json:"lost"`
}

// Jobs returns the counts.
func (r *Report) Jobs() Jobs {
	var n Jobs
	for _, p := range policies() {
		for _, o := range r.outcomes[p] {
			switch {
			case !o.accepted:
				continue
			case o.succeeded:
				n.Completed++
			case o.ended:
				n.Failed++
			default:
				n.Lost++
			}
			n.Accepted++
		}
	}
	return n
}

// Waits holds quantiles of the time from submission to start.
type Waits struct {
	P50, P95, Max time.Duration
}

// waitsOf returns the quantiles of the jobs that pick chooses. A job that never started counts as
// waiting until the end of the run.
func (r *Report) waitsOf(policy string, pick func(job) bool) Waits {
	var waits []time.Duration
	for n, o := range r.outcomes[policy] {
		if start := cmp.Or(o.start, o.abandoned); pick(r.workload.jobs[n]) && !start.IsZero() {
			waits = append(waits, start.Sub(o.submitted))
		}
	}
	slices.Sort(waits)
	return Waits{P50: quantile(waits, 0.50), P95: quantile(waits, 0.95), Max: quantile(waits, 1)}
}

// quantile returns the q-quantile of the sorted values by the nearest-rank method.
func quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	rank := int(math.Ceil(q * float64(len(sorted))))
	return sorted[min(max(rank, 1), len(sorted))-1]
}

// bulk, rest and all are job filters.
func bulk(j job) bool { return j.tenant == bulkTenant }
func rest(j job) bool { return j.tenant != bulkTenant }
func all(job) bool    { return true }

// finished returns how long it took from the first submission to the end of the last of the jobs
// that pick chooses, or to the end of the run if one is unfinished.
func (r *Report) finished(policy string, pick func(job) bool) time.Duration {
	var first, last time.Time
	for n, o := range r.outcomes[policy] {
		if o.accepted && (first.IsZero() || o.submitted.Before(first)) {
			first = o.submitted
		}
		if end := cmp.Or(o.end, o.abandoned); pick(r.workload.jobs[n]) && end.After(last) {
			last = end
		}
	}
	if last.IsZero() {
		return 0
	}
	return last.Sub(first)
}

// throughput returns the jobs finished per second, from the first submission to the end of the last
// job.
func (r *Report) throughput(policy string) float64 {
	ended := 0
	for _, o := range r.outcomes[policy] {
		if o.ended {
			ended++
		}
	}
	took := r.finished(policy, all)
	if took <= 0 {
		return 0
	}
	return float64(ended) / took.Seconds()
}

// figures holds the table's values for one policy.
type figures struct {
	quiet        Waits
	bulkFinished time.Duration
	throughput   float64
	lost         int
}

func (r *Report) figures(policy string) figures {
	f := figures{
		quiet: r.waitsOf(policy, rest), bulkFinished: r.finished(policy, bulk), throughput: r.throughput(policy),
	}
	for _, o := range r.outcomes[policy] {
		if o.accepted && !o.ended {
			f.lost++
		}
	}
	return f
}

// tenantFigures holds the table's values for one tenant's files.
type tenantFigures struct {
	name     string
	files    int
	bytes    int64
	waits    map[string]Waits
	finished map[string]time.Duration
	failed   map[string]int
}

func (r *Report) tenants() []tenantFigures {
	var out []tenantFigures
	for i, t := range r.workload.tenants {
		f := tenantFigures{
			name: t.name, waits: map[string]Waits{}, finished: map[string]time.Duration{}, failed: map[string]int{},
		}
		for _, j := range r.workload.of(i) {
			f.files++
			f.bytes += j.bytes
			for _, p := range policies() {
				if o := r.outcomes[p][j.order.N]; o.ended && !o.succeeded {
					f.failed[p]++
				}
			}
		}
		mine := func(j job) bool { return j.tenant == i }
		for _, p := range policies() {
			f.waits[p], f.finished[p] = r.waitsOf(p, mine), r.finished(p, mine)
		}
		out = append(out, f)
	}
	return out
}

// errorGroup counts the jobs that failed with one error message.
type errorGroup struct {
	text  string
	count int
	path  string // the file of the first such job
}

// errorGroups returns the errors of a policy's failed jobs, most frequent first.
func (r *Report) errorGroups(policy string) []errorGroup {
	at := make(map[string]int)
	var out []errorGroup
	for n, o := range r.outcomes[policy] {
		if !o.ended || o.succeeded {
			continue
		}
		i, ok := at[o.failure]
		if !ok {
			i = len(out)
			at[o.failure] = i
			out = append(out, errorGroup{text: o.failure, path: r.workload.jobs[n].order.Path})
		}
		out[i].count++
	}
	slices.SortStableFunc(out, func(a, b errorGroup) int { return cmp.Compare(b.count, a.count) })
	return out
}
