package localcluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// WhaleReport is the result of the whale demo.
type WhaleReport struct {
	formed   time.Duration
	detected string // placement's explanation of the detection
	// predicted is the predicted pause per class, or 0 if the migration started before a plan was made.
	predicted time.Duration

	detectedAfter time.Duration // from the start of the flood to the start of the migration

	back *fairleadv1.Migration // the migration back to the pool, or nil
	// freedAfter is the time from the end of the flood until the spare was free, or 0 if never.
	freedAfter time.Duration

	took      time.Duration
	migration *fairleadv1.Migration
	longest   time.Duration // the whale's slowest submission
	waits     jsonWaits
	periods   periods
	figures   WhaleFigures
	first     error
	keep      bool
	cluster   *cluster
}

// WhaleFigures counts the jobs of all tenants, and the errors of all their calls.
type WhaleFigures struct {
	Accepted  int
	Completed int
	// Lost counts accepted jobs that were not listed as succeeded before the timeout.
	Lost int
	// Twice counts jobs that are listed more than once, were created twice, or finished more often
	// than the cell accounts for.
	Twice int
	// Errors counts failed calls. No call is retried.
	Errors int
	// Again counts repeated runs that a lost lease explains.
	Again int
}

// Figures returns the counts.
func (r *WhaleReport) Figures() WhaleFigures { return r.figures }

// Moved reports whether the whale is served by its own cell.
func (r *WhaleReport) Moved() bool { return moveview.Served(r.migration) }

// Returned reports whether the whale is back in the pool and its cell is a spare again.
func (r *WhaleReport) Returned() bool { return r.freedAfter > 0 }

// Status describes the latest migration's state and any gates that block it.
func (r *WhaleReport) Status() string {
	m := cmp.Or(r.back, r.migration)
	text := moveview.Line(m)
	if blocked, _ := moveview.Blocked(m); blocked != "" {
		text += "; not yet: " + blocked
	}
	return text
}

// FirstError returns the first error that a tenant saw, or nil.
func (r *WhaleReport) FirstError() error { return r.first }

// count computes the figures from the ledger and from the cells' lists.
func (r *WhaleReport) count(l *ledger, listed []*fairleadv1.Job) {
	times, jobs := make(map[string]int), make(map[string]*fairleadv1.Job)
	for _, j := range listed {
		times[j.GetId()]++
		jobs[j.GetId()] = j
	}
	now := time.Now()
	began := l.marks[markFlood].Add(-quietTime)
	all, neighbors := l.Of(traffic.All), l.Of(traffic.Quiet)
	r.waits.Before = neighbors.Waits(began, l.marks[markFlood], now).P95
	r.waits.During = neighbors.Waits(l.marks[markFlood], l.marks[markMoved], now).P95
	r.waits.After = neighbors.Waits(l.marks[markMoved], l.marks[markEnd], now).P95
	r.periods = l.periods(now)
	r.figures, r.first = WhaleFigures{}, all.Count().FirstError
	for i := range all {
		r.figures.add(&all[i], times, jobs)
	}
}

// add counts one job. times says how often each id is listed.
func (f *WhaleFigures) add(e *traffic.Job, times map[string]int, jobs map[string]*fairleadv1.Job) {
	if e.Err != nil {
		f.Errors++
	}
	ran := make(map[string]int)
	for _, id := range e.Runs {
		ran[id]++
	}
	twice := len(ran) > 1 || times[e.ID] > 1
	for id, n := range ran { // order-free: sums
		lost := int(jobs[id].GetLostAttempts())
		twice = twice || n > 1+lost
		f.Again += min(n-1, lost)
	}
	if twice {
		f.Twice++
	}
	if e.ID == "" {
		return
	}
	f.Accepted++
	if jobs[e.ID].GetState() == fairleadv1.JobState_JOB_STATE_SUCCEEDED {
		f.Completed++
	} else {
		f.Lost++
	}
}

// pauses returns how long each class was paused, in switch order.
func (r *WhaleReport) pauses() []time.Duration {
	var all []time.Duration
	for _, l := range r.migration.GetLanes() {
		all = append(all, l.GetPause().AsDuration())
	}
	return all
}

// The JSON form of a report. Times are milliseconds.
type (
	jsonPause struct {
		P50       traffic.Millis            `json:"p50"`
		P99       traffic.Millis            `json:"p99"`
		Predicted traffic.Millis            `json:"predicted"`
		Classes   map[string]traffic.Millis `json:"classes"`
	}
	jsonMigration struct {
		ID          string         `json:"id"`
		Tenant      string         `json:"tenant"`
		Source      string         `json:"source"`
		Target      string         `json:"target"`
		State       string         `json:"state"`
		Held        string         `json:"held,omitempty"`
		Reason      string         `json:"reason"`
		Actor       string         `json:"actor"`
		Attempt     uint32         `json:"attempt"`
		Lost        int            `json:"lost"`
		Twice       int            `json:"twice"`
		Errors      int            `json:"client_errors"`
		Again       int            `json:"runs_again"`
		Pause       jsonPause      `json:"pause_ms"`
		Took        traffic.Millis `json:"took_ms"`
		JobsCopied  int64          `json:"jobs_copied"`
		BytesCopied int64          `json:"bytes_copied"`
		LongestCall traffic.Millis `json:"longest_submission_ms"`
	}
	jsonWaits struct {
		Before traffic.Millis `json:"before"`
		During traffic.Millis `json:"during"`
		After  traffic.Millis `json:"after"`
	}
	jsonWhale struct {
		Jobs struct {
			Accepted  int `json:"accepted"`
			Completed int `json:"completed"`
		} `json:"jobs"`
		Formed     traffic.Millis `json:"formed_ms"`
		Detected   string         `json:"detected"`
		After      traffic.Millis `json:"detected_after_ms"`
		Migration  jsonMigration  `json:"migration"`
		Waits      jsonWaits      `json:"neighbours_wait_ms"`
		Periods    periods        `json:"periods"`
		Returned   bool           `json:"returned"`
		FreedAfter traffic.Millis `json:"spare_free_after_ms"`
	}
)

// detectedText describes why a whale was detected.
func detectedText(m *fairleadv1.Migration, by string) string {
	return fmt.Sprintf("placement: the tenant %s %s", m.GetTenant(), by)
}

// JSON returns the report as one JSON object.
func (r *WhaleReport) JSON() ([]byte, error) {
	m, f := r.migration, r.figures
	j := jsonWhale{
		Formed: traffic.Millis(r.formed), Detected: detectedText(m, r.detected),
		After: traffic.Millis(r.detectedAfter),
		Waits: r.waits,
		Migration: jsonMigration{
			ID: m.GetId(), Tenant: m.GetTenant(), Source: m.GetSource(), Target: m.GetTarget(),
			Held: m.GetHeld(), Attempt: m.GetAttempt(),
			Reason: m.GetReason(), Actor: m.GetActor(),
			State: strings.ReplaceAll(moveview.State(m.GetState()), "-", "_"), Lost: f.Lost,
			Twice: f.Twice, Errors: f.Errors, Again: f.Again,
			Pause: jsonPause{
				P50: traffic.Quantile(r.pauses(), 0.50), P99: traffic.Quantile(r.pauses(), 0.99),
				Predicted: traffic.Millis(r.predicted), Classes: map[string]traffic.Millis{},
			},
			Took: traffic.Millis(r.took), JobsCopied: m.GetProgress().GetJobsCopied(),
			BytesCopied: m.GetProgress().GetBytesCopied(),
			LongestCall: traffic.Millis(r.longest),
		},
	}
	j.Periods = r.periods
	j.Returned, j.FreedAfter = r.Returned(), traffic.Millis(r.freedAfter)
	j.Jobs.Accepted, j.Jobs.Completed = f.Accepted, f.Completed
	for _, l := range m.GetLanes() {
		j.Migration.Pause.Classes[moveview.Class(l.GetClass())] = traffic.Millis(l.GetPause().AsDuration())
	}
	return json.MarshalIndent(j, "", "  ")
}

// Text formats the report, wrapped at width columns where possible.
func (r *WhaleReport) Text(width int) string {
	var b strings.Builder
	f, m := r.figures, r.migration
	fmt.Fprintf(&b,
		"Accepted       %d\nCompleted      %d\nLost           %d\nTwice          %d\nClient errors  %d\n\n",
		f.Accepted, f.Completed, f.Lost, f.Twice, f.Errors)
	sentences := []string{
		fmt.Sprintf("%s automatically started migrating %s %s after its flood began: it %s.",
			m.GetActor(), m.GetTenant(), seconds(r.detectedAfter), r.detected),
		fmt.Sprintf("This demo shortens an hour of measured demand to %v.", demandHour),
		fmt.Sprintf("The migration of %s from %s to %s took %s: it is %s.",
			m.GetTenant(), m.GetSource(), m.GetTarget(), seconds(r.took), moveview.State(m.GetState())),
	}
	for _, l := range m.GetLanes() {
		sentences = append(sentences, fmt.Sprintf("Its %s jobs were paused for %s.",
			moveview.Class(l.GetClass()), seconds(l.GetPause().AsDuration())))
	}
	if r.predicted > 0 {
		sentences = append(sentences, fmt.Sprintf("The plan estimated about %s.",
			seconds(r.predicted)))
	}
	sentences = append(sentences, fmt.Sprintf("Its slowest submission took %s.",
		seconds(r.longest)))
	if r.Returned() {
		sentences = append(sentences, fmt.Sprintf("It returned to %s, and %s was a spare again %s "+
			"after the flood ended.", poolCell, whaleCell, seconds(r.freedAfter)))
	}
	b.WriteString(live.Wrap(strings.Join(sentences, " "), width) + "\n\n")
	b.WriteString(r.periods.table() + "\n" + live.Wrap(r.comparison(), width) + "\n")
	if !r.keep {
		b.WriteString("\nRun fairlead demo --whale --keep to leave the cluster running and " +
			"experiment with it.\n")
		return b.String()
	}
	b.WriteString("\n" + r.Usage())
	return b.String()
}

// Usage says how to use the cluster while it is kept.
func (r *WhaleReport) Usage() string {
	return r.cluster.usage("migrate status --tenant "+whaleName,
		"cluster autopilot", "placement show")
}
