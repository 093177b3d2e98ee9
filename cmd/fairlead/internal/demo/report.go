package demo

import (
	"encoding/json"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"charm.land/lipgloss/v2"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// The JSON form of a report.
type (
	jsonJobs struct {
		Accepted  int `json:"accepted"`
		Completed int `json:"completed"`
		Lost      int `json:"lost"`
	}
	jsonWaits struct {
		P50 float64 `json:"p50"`
		P95 float64 `json:"p95"`
		Max float64 `json:"max"`
	}
	jsonPolicy struct {
		QuietWaitMS    jsonWaits `json:"quiet_wait_ms"`
		BulkFinishedMS float64   `json:"bulk_finished_ms"`
		JobsPerSecond  float64   `json:"jobs_per_second"`
		Tokens         *tokenUse `json:"tokens,omitempty"`
	}
	jsonPolicies[T any] struct {
		FIFO     T `json:"fifo"`
		Fairlead T `json:"fairlead"`
	}
	jsonReport struct {
		Jobs     jsonJobs                 `json:"jobs"`
		Policies jsonPolicies[jsonPolicy] `json:"policies"`
	}
	jsonTenant struct {
		Tenant     string    `json:"tenant"`
		Files      int       `json:"files"`
		Bytes      int64     `json:"bytes"`
		WaitMS     jsonWaits `json:"wait_ms"`
		FinishedMS float64   `json:"finished_ms"`
		Failed     int       `json:"failed"`
	}
	jsonFailure struct {
		Error string `json:"error"`
		Count int    `json:"count"`
		File  string `json:"file"` // the first file that failed with this error
	}
	jsonFolder struct {
		Tenants       []jsonTenant  `json:"tenants"`
		FinishedMS    float64       `json:"finished_ms"`
		JobsPerSecond float64       `json:"jobs_per_second"`
		Failures      []jsonFailure `json:"failures"`
	}
	jsonFolderReport struct {
		Jobs     Jobs                     `json:"jobs"`
		Skipped  Skipped                  `json:"skipped"`
		Policies jsonPolicies[jsonFolder] `json:"policies"`
	}
)

// JSON returns the report as one JSON object. Times are milliseconds.
func (r *Report) JSON() ([]byte, error) {
	if r.workload.folder != "" {
		return json.MarshalIndent(jsonFolderReport{
			Jobs: r.Jobs(), Skipped: r.skipped,
			Policies: jsonPolicies[jsonFolder]{
				FIFO: r.jsonFolder(policyFIFO), Fairlead: r.jsonFolder(policyFairlead),
			},
		}, "", "  ")
	}
	n := r.Jobs()
	return json.MarshalIndent(jsonReport{
		Jobs:     jsonJobs{Accepted: n.Accepted, Completed: n.Completed, Lost: n.Accepted - n.Completed},
		Policies: jsonPolicies[jsonPolicy]{FIFO: r.jsonPolicy(policyFIFO), Fairlead: r.jsonPolicy(policyFairlead)},
	}, "", "  ")
}

func (r *Report) jsonPolicy(policy string) jsonPolicy {
	f := r.figures(policy)
	return jsonPolicy{
		QuietWaitMS: jsonOf(f.quiet), BulkFinishedMS: milliseconds(f.bulkFinished),
		JobsPerSecond: round(f.throughput), Tokens: r.tokenUse(policy),
	}
}

func (r *Report) jsonFolder(policy string) jsonFolder {
	f := jsonFolder{
		Tenants: []jsonTenant{}, FinishedMS: milliseconds(r.finished(policy, all)),
		JobsPerSecond: round(r.throughput(policy)),
		Failures:      []jsonFailure{},
	}
	for _, t := range r.tenants() {
		f.Tenants = append(f.Tenants, jsonTenant{
			Tenant: t.name, Files: t.files, Bytes: t.bytes, WaitMS: jsonOf(t.waits[policy]),
			FinishedMS: milliseconds(t.finished[policy]),
			Failed:     t.failed[policy],
		})
	}
	for _, c := range r.errorGroups(policy) {
		f.Failures = append(f.Failures, jsonFailure{Error: c.text, Count: c.count, File: c.path})
	}
	return f
}

func jsonOf(w Waits) jsonWaits {
	return jsonWaits{P50: milliseconds(w.P50), P95: milliseconds(w.P95), Max: milliseconds(w.Max)}
}

// milliseconds and round keep two decimals, which is all that a measurement on a shared machine is
// worth.
func milliseconds(d time.Duration) float64 { return round(float64(d) / float64(time.Millisecond)) }
func round(v float64) float64              { return math.Round(v*100) / 100 }

// Text formats the report, wrapped at width columns where possible.
func (r *Report) Text(width int) string {
	var b strings.Builder
	if r.workload.folder != "" {
		r.folderText(&b, width)
	} else {
		b.WriteString(r.table() + "\n" + live.Wrap(r.summary(), width) + "\n")
	}
	b.WriteString("\n" + r.next(width))
	return b.String()
}

// Usage says where the state was kept.
func (r *Report) Usage() string { return "The state of both runs is in " + r.Kept + "." }

// table compares the policies.
func (r *Report) table() string {
	fifo, fair := r.figures(policyFIFO), r.figures(policyFairlead)
	return columns(r.withTokenRows([][]string{
		{"", "FIFO", "Fairlead"},
		{"Quiet jobs' wait p50", seconds(fifo.quiet.P50), seconds(fair.quiet.P50)},
		{"                 p95", seconds(fifo.quiet.P95), seconds(fair.quiet.P95)},
		{"                 max", seconds(fifo.quiet.Max), seconds(fair.quiet.Max)},
		{"Bulk tenant finished", seconds(fifo.bulkFinished), seconds(fair.bulkFinished)},
		{"Jobs per second", fmt.Sprintf("%.1f", fifo.throughput), fmt.Sprintf("%.1f", fair.throughput)},
		{"Lost jobs", fmt.Sprint(fifo.lost), fmt.Sprint(fair.lost)},
	}))
}

// sameWithin is the relative difference within which two times or throughputs count as equal.
const sameWithin = 0.05

// summary describes the table in sentences.
func (r *Report) summary() string {
	fifo, fair := r.figures(policyFIFO), r.figures(policyFairlead)
	s := fmt.Sprintf("Beside the bulk tenant, a quiet tenant's job waited at most %s with "+
		"Fairlead and %s with FIFO (p95: %s against %s",
		seconds(fair.quiet.Max), seconds(fifo.quiet.Max), seconds(fair.quiet.P95), seconds(fifo.quiet.P95))
	if fair.quiet.P95 > 0 && fifo.quiet.P95 >= 2*fair.quiet.P95 {
		s += fmt.Sprintf(", %.0f times less", float64(fifo.quiet.P95)/float64(fair.quiet.P95))
	}
	s += ")"
	later := fair.bulkFinished - fifo.bulkFinished
	switch {
	case same(fair.bulkFinished.Seconds(), fifo.bulkFinished.Seconds()):
		s += "; the bulk tenant finished at the same time."
	case later < 0:
		s += fmt.Sprintf("; the bulk tenant finished %s earlier.", seconds(-later))
	default:
		s += fmt.Sprintf("; the bulk tenant finished %s later.", seconds(later))
	}
	s += r.tokenSummary()
	n := r.Jobs()
	if lost := n.Accepted - n.Completed; lost > 0 {
		s += fmt.Sprintf(" Of %d accepted jobs, %d were lost.", n.Accepted, lost)
	} else {
		s += fmt.Sprintf(" All %d accepted jobs completed, and their results were verified.",
			n.Accepted)
	}
	return s
}

func same(a, b float64) bool { return math.Abs(a-b) <= sameWithin*max(a, b) }

// folderText compares the policies for each tenant of a folder.
func (r *Report) folderText(b *strings.Builder, width int) {
	rows := [][]string{{"Tenant", "files", "size", "policy", "wait p50", "p95", "max", "failed"}}
	for _, t := range r.tenants() {
		about := []string{
			output.Cut(output.Safe(t.name), tenantNameMax), fmt.Sprint(t.files), output.Bytes(t.bytes),
		}
		for _, p := range policies() {
			w := t.waits[p]
			rows = append(rows, append(about, p, seconds(w.P50), seconds(w.P95), seconds(w.Max),
				fmt.Sprint(t.failed[p])))
			about = []string{"", "", ""}
		}
	}
	b.WriteString(columns(rows) + "\n")
	b.WriteString(live.Wrap(r.folderSummary(), width) + "\n")
	for n, o := range r.outcomes[policyFairlead] {
		if o.succeeded && o.output != "" {
			fmt.Fprintf(b, "For example, %s returned: %s\n",
				output.Safe(r.workload.jobs[n].order.Path), output.Safe(o.output))
			break
		}
	}
	complaints := r.errorGroups(policyFairlead)
	for i, c := range complaints {
		if i == errorGroupsMax {
			fmt.Fprintf(b, "... and %d other errors: see them all with -o json\n", len(complaints)-i)
			break
		}
		line := fmt.Sprintf("%s failed: %s", output.Safe(c.path), output.SafeText(c.text))
		if c.count > 1 {
			line = fmt.Sprintf("%d failed, such as %s: %s", c.count, output.Safe(c.path), output.SafeText(c.text))
		}
		b.WriteString(live.Wrap(line, width) + "\n")
	}
	if s := r.skipped; s != (Skipped{}) {
		b.WriteString(live.Wrap(fmt.Sprintf(
			"Skipped: %d hidden files, %d links or special files, %d files outside any tenant's "+
				"folder.", s.Hidden, s.Special, s.Loose), width) + "\n")
	}
}

const (
	tenantNameMax  = 24
	errorGroupsMax = 5
)

// folderSummary describes the directory's table in sentences.
func (r *Report) folderSummary() string {
	fifo, fair := r.waitsOf(policyFIFO, rest), r.waitsOf(policyFairlead, rest)
	took := fmt.Sprintf("All files took %s with Fairlead and %s with FIFO.",
		seconds(r.finished(policyFairlead, all)), seconds(r.finished(policyFIFO, all)))
	if len(r.workload.tenants) == 1 {
		return "There is only one tenant, so no other tenant can delay it. " + took
	}
	return fmt.Sprintf("Beside %s, which has the most files, the other tenants' files waited at "+
		"most %s with Fairlead and %s with FIFO. %s",
		output.Safe(r.workload.bulkName()), seconds(fair.Max), seconds(fifo.Max), took)
}

// next suggests what to try next.
func (r *Report) next(width int) string {
	var b strings.Builder
	if r.Kept != "" {
		dir := filepath.Join(r.Kept, policyFairlead)
		fmt.Fprintf(&b, "The state of both runs is in %s. To inspect the second run, start a "+
			"server on it:\n", r.Kept)
		as := display.Flag("as", r.workload.tenants[bulkTenant].id)
		fmt.Fprintf(&b, "  %s\n  %s\n\n", display.Command("dev", display.Flag("dir", dir)),
			display.Command("job list", display.Flag("dev-dir", dir), as))
	}
	b.WriteString("Next:\n")
	rows := [][2]string{
		{"fairlead dev", "start a server for your own jobs"},
		{"fairlead demo --dir FOLDER", "run the demo on your files, one folder per tenant"},
		{"fairlead demo --bulk-jobs 2000", "run a larger flood"},
	}
	if r.workload.folder != "" {
		rows[1] = [2]string{"fairlead demo", "run the demo with generated jobs"}
		rows[2] = [2]string{
			"fairlead demo --dir FOLDER --exec 'wc -w'",
			"run your own program on each file",
		}
	}
	widest := 0
	for _, row := range rows {
		widest = max(widest, len(row[0]))
	}
	for _, row := range rows {
		line := fmt.Sprintf("  %-*s  %s", widest, row[0], row[1])
		if len(line) > width {
			line = "  " + row[0]
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

// seconds formats a duration with three significant digits.
func seconds(d time.Duration) string {
	switch s := d.Seconds(); {
	case s < 0.9995:
		return fmt.Sprintf("%.0f ms", s*1000)
	case s < 9.995:
		return fmt.Sprintf("%.2f s", s)
	default:
		return fmt.Sprintf("%.1f s", s)
	}
}

// columns aligns rows: the first column to the left, the others to the right.
func columns(rows [][]string) string {
	var b strings.Builder
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], lipgloss.Width(cell))
		}
	}
	for _, row := range rows {
		padded := make([]string, len(row))
		for i, cell := range row {
			blanks := strings.Repeat(" ", widths[i]-lipgloss.Width(cell))
			if i == 0 {
				padded[i] = cell + blanks
			} else {
				padded[i] = blanks + cell
			}
		}
		b.WriteString(strings.TrimRight(strings.Join(padded, "  "), " ") + "\n")
	}
	return b.String()
}
