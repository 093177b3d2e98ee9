package demo

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// whaleReport is the [Report] of the whale scene.
type whaleReport struct {
	Jobs struct {
		Accepted  int `json:"accepted"`
		Completed int `json:"completed"`
	} `json:"jobs"`
	clusterReport
	Detected      string           `json:"detected"`
	DetectedAfter traffic.Millis   `json:"detected_after_ms"` // from the start of the flood
	Migration     migrationFigures `json:"migration"`
	Waits         struct {
		Before traffic.Millis `json:"before"`
		During traffic.Millis `json:"during"`
		After  traffic.Millis `json:"after"`
	} `json:"neighbours_wait_ms"`
	Periods    periods        `json:"periods"`
	Returned   bool           `json:"returned"`
	FreedAfter traffic.Millis `json:"spare_free_after_ms"` // from the end of the flood

	migration, back *pb.Migration // back is the return to the pool, or nil
	firstError      error
}

// migrationFigures describes the migration to the spare.
type migrationFigures struct {
	ID      string `json:"id"`
	Tenant  string `json:"tenant"`
	Source  string `json:"source"`
	Target  string `json:"target"`
	State   string `json:"state"`
	Held    string `json:"held,omitempty"`
	Reason  string `json:"reason"`
	Actor   string `json:"actor"`
	Attempt uint32 `json:"attempt"`
	whaleCounts
	Pause struct {
		P50       traffic.Millis            `json:"p50"`
		P99       traffic.Millis            `json:"p99"`
		Predicted traffic.Millis            `json:"predicted"` // 0 if it started before a plan
		Classes   map[string]traffic.Millis `json:"classes"`
	} `json:"pause_ms"`
	Took        traffic.Millis `json:"took_ms"`
	JobsCopied  int64          `json:"jobs_copied"`
	BytesCopied int64          `json:"bytes_copied"`
	LongestCall traffic.Millis `json:"longest_submission_ms"`
}

// describe sets the figures that the control plane records.
func (f *migrationFigures) describe(m *pb.Migration) {
	f.ID, f.Tenant, f.Source, f.Target = m.GetId(), m.GetTenant(), m.GetSource(), m.GetTarget()
	f.Held, f.Reason, f.Actor, f.Attempt = m.GetHeld(), m.GetReason(), m.GetActor(), m.GetAttempt()
	f.State = strings.ReplaceAll(moveview.State(m.GetState()), "-", "_")
	f.JobsCopied, f.BytesCopied = m.GetProgress().GetJobsCopied(), m.GetProgress().GetBytesCopied()
	f.Pause.Classes = map[string]traffic.Millis{}
	var pauses []time.Duration
	for _, l := range m.GetLanes() {
		pauses = append(pauses, l.GetPause().AsDuration())
		f.Pause.Classes[moveview.Class(l.GetClass())] = traffic.Millis(l.GetPause().AsDuration())
	}
	f.Pause.P50, f.Pause.P99 = traffic.Quantile(pauses, 0.50), traffic.Quantile(pauses, 0.99)
}

// whaleCounts counts the jobs of all tenants, and the errors of all their calls.
type whaleCounts struct {
	Accepted, Completed int `json:"-"`
	// Lost counts accepted jobs that were not listed as succeeded before the timeout.
	Lost int `json:"lost"`
	// Twice counts jobs that are listed more than once, were created twice, or finished more often
	// than the cell accounts for.
	Twice int `json:"twice"`
	// Errors counts failed calls. No call is retried.
	Errors int `json:"client_errors"`
	// Again counts repeated runs that a lost lease explains.
	Again int `json:"runs_again"`
}

// Moved reports whether the whale is served by its own cell.
func (r *whaleReport) Moved() bool { return moveview.Served(r.migration) }

// Status describes the latest migration's state and any gates that block it.
func (r *whaleReport) Status() string {
	m := cmp.Or(r.back, r.migration)
	text := moveview.Line(m)
	if blocked, _ := moveview.Blocked(m); blocked != "" {
		text += "; not yet: " + blocked
	}
	return text
}

// Problem returns an error unless the whale moved and returned without affecting any job or call.
func (r *whaleReport) Problem() error {
	switch f := r.Migration; {
	case !r.Moved():
		return broken(errors.New(r.Status()), "the whale was not migrated")
	case !r.Returned:
		return broken(errors.New(r.Status()), "the whale did not return to the pool")
	case f.Lost > 0:
		return lostJobs(f.Lost, f.Accepted)
	case f.Twice > 0:
		return broken(nil, "%d jobs were duplicated or completed twice", f.Twice)
	case f.Errors > 0:
		return broken(r.firstError, "applications saw %d errors", f.Errors)
	default:
		return nil
	}
}

// count computes the figures from the ledger and from the cells' lists.
func (r *whaleReport) count(l *ledger, listed []*pb.Job) {
	times, jobs := make(map[string]int), make(map[string]*pb.Job)
	for _, j := range listed {
		times[j.GetId()]++
		jobs[j.GetId()] = j
	}

	now := time.Now()
	began := l.marks[markFlood].Add(-quietTime)
	all, neighbors := l.Of(traffic.All), l.Of(traffic.Quiet)
	r.Waits.Before = neighbors.Waits(began, l.marks[markFlood], now).P95
	r.Waits.During = neighbors.Waits(l.marks[markFlood], l.marks[markMoved], now).P95
	r.Waits.After = neighbors.Waits(l.marks[markMoved], l.marks[markEnd], now).P95
	r.Periods = l.periods(now)
	r.Migration.whaleCounts, r.firstError = whaleCounts{}, all.Count().FirstError

	for i := range all {
		r.Migration.add(&all[i], times, jobs)
	}
	r.Jobs.Accepted, r.Jobs.Completed = r.Migration.Accepted, r.Migration.Completed
}

// add counts one job. times says how often each id is listed.
func (c *whaleCounts) add(e *traffic.Job, times map[string]int, jobs map[string]*pb.Job) {
	if e.Err != nil {
		c.Errors++
	}

	ran := make(map[string]int)
	for _, id := range e.Runs {
		ran[id]++
	}

	twice := len(ran) > 1 || times[e.ID] > 1
	for id, n := range ran { // order-free: sums
		lost := int(jobs[id].GetLostAttempts())
		twice = twice || n > 1+lost
		c.Again += min(n-1, lost)
	}

	if twice {
		c.Twice++
	}
	if e.ID == "" {
		return
	}

	c.Accepted++
	if jobs[e.ID].GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
		c.Completed++
	} else {
		c.Lost++
	}
}

// Text formats the report, wrapped at width columns where possible.
func (r *whaleReport) Text(width int) string {
	var b strings.Builder
	f := r.Migration
	fmt.Fprintf(&b,
		"Accepted       %d\nCompleted      %d\nLost           %d\nTwice          %d\nClient errors  %d\n\n",
		f.Accepted, f.Completed, f.Lost, f.Twice, f.Errors)

	b.WriteString(r.Periods.table() + "\n")
	for _, sentence := range r.summary() {
		b.WriteString(live.Wrap(sentence, width) + "\n")
	}
	return b.String() + "\n" + r.usage
}

// summary says why the whale moved, how long its jobs paused, and what the move changed.
func (r *whaleReport) summary() []string {
	if !r.Moved() {
		return []string{"The whale did not finish moving to its own cell."}
	}

	var pause time.Duration
	for _, l := range r.migration.GetLanes() {
		pause = max(pause, l.GetPause().AsDuration())
	}

	before, after := r.Periods.Before, r.Periods.After
	return []string{
		fmt.Sprintf("Fairlead moved the whale to its own cell because it caused much of the shared "+
			"cell's load for %d hours in a row, which this demo shortens to %v each.",
			placement.WhaleHours, demandHour),
		fmt.Sprintf("Its jobs paused for at most %s during the move.", seconds(pause)),
		fmt.Sprintf("The whale went from %s to %s jobs per second, and its neighbors' p95 wait "+
			"from %s to %s.", before.Whale.rate(), after.Whale.rate(),
			seconds(before.Neighbors.WaitP95), seconds(after.Neighbors.WaitP95)),
	}
}
