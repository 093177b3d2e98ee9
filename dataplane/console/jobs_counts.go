package console

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A stateCount is a link that filters the job list by one state, or by none.
type stateCount struct {
	Label, Count, URL, Note string
	Current, Empty          bool
	Badge                   *badge // nil for all states
}

// stateCounts holds the numbers of the jobs that match a filter, apart from its state.
type stateCounts struct {
	time time.Time
	jobs map[pb.JobState]int64 // nil if unknown
	more bool                  // the numbers may be too low

	retries retryCount
}

// retryCount is the number of delayed jobs that have had an error. It always needs a scan.
type retryCount struct {
	time  time.Time
	jobs  int64
	known bool
}

func (r *retryCount) refresh(ctx context.Context, v *visit, tenant string, filter *pb.JobFilter) {
	if v.now.Sub(r.time) < scanRefresh {
		return
	}

	filter.States = []pb.JobState{pb.JobState_JOB_STATE_DELAYED}
	found, more, err := groupFailures(ctx, v, tenant, filter, 1)
	*r = retryCount{time: v.now, jobs: found.GetOtherJobs(), known: err == nil && !more}
	for _, g := range found.GetGroups() {
		r.jobs += g.GetJobs()
	}
}

// note divides the delayed jobs, or returns "" if it cannot.
func (r *retryCount) note(delayed int64) string {
	if !r.known || delayed == 0 {
		return ""
	}

	retrying := min(r.jobs, delayed)
	return display.Number(retrying) + " retrying, " + display.Number(delayed-retrying) + " scheduled"
}

// refresh counts the jobs. Cells know their counts by state, but any other condition needs a scan,
// which the updates of an open page share.
func (c *stateCounts) refresh(ctx context.Context, v *visit, tenant string, f jobFilter) {
	f.State = ""
	if f != (jobFilter{Tenant: f.Tenant}) && v.now.Sub(c.time) < scanRefresh {
		return
	}

	*c = stateCounts{time: v.now, retries: c.retries}
	filter, err := f.parse(v.now)
	if err != nil {
		return // the list reports it
	}

	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	if tenant == "" {
		c.countAll(ctx, v, filter)
	} else {
		c.countTenant(ctx, v, tenant, filter)
	}

	if c.jobs[pb.JobState_JOB_STATE_DELAYED] > 0 {
		c.retries.refresh(ctx, v, tenant, filter)
	}
}

func (c *stateCounts) countAll(ctx context.Context, v *visit, filter *pb.JobFilter) {
	for _, s := range jobStates() {
		filter.States = append(filter.States, s.state)
	}
	count, more, err := countJobs(ctx, v, "", filter)
	if err != nil {
		return
	}

	c.jobs = map[pb.JobState]int64{}
	for state, n := range count.GetStates() {
		c.jobs[pb.JobState(state)] = n
	}
	c.more = more
}

func (c *stateCounts) countTenant(
	ctx context.Context, v *visit, tenant string, filter *pb.JobFilter,
) {
	jobs := map[pb.JobState]int64{}
	for _, s := range jobStates() {
		filter.States = []pb.JobState{s.state}
		count, more, err := countJobs(ctx, v, tenant, filter)
		if err != nil {
			return
		}
		jobs[s.state], c.more = count.GetJobs(), c.more || more
	}
	c.jobs = jobs
}

// links returns a filter for each state. Without counts, the filters still work.
func (c *stateCounts) links(f jobFilter) []stateCount {
	chosen, _ := parseStates(f.State) // the list has accepted them
	count := func(label, state string, n int64) stateCount {
		f.State = state
		l := stateCount{Label: label, Count: "–", URL: href("jobs", f.pairs()...)}
		switch {
		case c.more:
			l.Count = display.Number(n) + "+"
		case c.jobs != nil:
			l.Count, l.Empty = display.Number(n), n == 0
		}
		return l
	}

	var total int64
	var states []stateCount
	for _, s := range jobStates() {
		label := strings.TrimSuffix(sentence(s.Label), ".")
		l := count(label, s.Name(), c.jobs[s.state])
		l.Badge, l.Current = new(s.Badge()), slices.Contains(chosen, s.state)
		if s.state == pb.JobState_JOB_STATE_DELAYED && !c.more {
			l.Note = c.retries.note(c.jobs[s.state])
		}

		states = append(states, l)
		total += c.jobs[s.state]
	}

	all := count("All", "", total)
	all.Current = len(chosen) == 0
	return append([]stateCount{all}, states...)
}
