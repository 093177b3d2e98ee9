package demo

import (
	"encoding/json"
	"fmt"
	"math"
	"path/filepath"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
)

// The JSON form of a report.
type (
	jsonReport struct {
		Jobs     any          `json:"jobs"`
		Skipped  *Skipped     `json:"skipped,omitempty"`
		Policies jsonPolicies `json:"policies"`
	}
	jsonPolicies struct {
		FIFO     any `json:"fifo"`
		Fairlead any `json:"fairlead"`
	}
	// jsonJobs counts generated jobs, which cannot fail.
	jsonJobs struct {
		Accepted  int `json:"accepted"`
		Completed int `json:"completed"`
		Lost      int `json:"lost"`
	}
)

// MarshalJSON implements [json.Marshaler].
func (r *comparisonReport) MarshalJSON() ([]byte, error) {
	counts := r.Jobs()
	if r.workload.folder != "" {
		return json.Marshal(jsonReport{
			Jobs: counts, Skipped: &r.skipped,
			Policies: jsonPolicies{r.folderFigures(policyFIFO), r.folderFigures(policyFairlead)},
		})
	}

	return json.Marshal(jsonReport{
		Jobs: jsonJobs{
			Accepted: counts.Accepted, Completed: counts.Completed,
			Lost: counts.Lost + counts.Failed,
		},
		Policies: jsonPolicies{r.figures(policyFIFO), r.figures(policyFairlead)},
	})
}

// Text formats the report, wrapped at width columns where possible.
func (r *comparisonReport) Text(width int) string {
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
func (r *comparisonReport) Usage() string { return "The state of both runs is in " + r.Kept + "." }

// Problem returns an error if jobs were lost or failed.
func (r *comparisonReport) Problem() error {
	counts, p := r.Jobs(), &failure.Problem{Code: failure.Failed}
	switch {
	case counts.Lost > 0:
		p.What = fmt.Sprintf("%d of %d accepted jobs did not finish in time",
			counts.Lost, counts.Accepted)
		p.Remedy = "reduce --slots or --bulk-jobs; --keep keeps the state for inspection"
	case counts.Failed > 0 && r.workload.folder != "":
		p.What = fmt.Sprintf("%d of %d files could not be processed, counting both runs",
			counts.Failed, counts.Accepted)
		p.Why = "the program failed or the file could not be opened, as shown above"
	case counts.Failed > 0:
		p.What = fmt.Sprintf("%d of %d jobs failed", counts.Failed, counts.Accepted)
	default:
		return nil
	}
	return p
}

// table compares the policies.
func (r *comparisonReport) table() string {
	fifo, fair := r.figures(policyFIFO), r.figures(policyFairlead)
	return columns(r.withTokenRows([][]string{
		{"", "FIFO", "Fairlead"},
		{"Quiet jobs' wait p50", seconds(fifo.Quiet.P50), seconds(fair.Quiet.P50)},
		{"                 p95", seconds(fifo.Quiet.P95), seconds(fair.Quiet.P95)},
		{"                 max", seconds(fifo.Quiet.Max), seconds(fair.Quiet.Max)},
		{"Bulk tenant finished", seconds(fifo.BulkFinished), seconds(fair.BulkFinished)},
		{"Jobs per second", fmt.Sprintf("%.1f", fifo.Throughput), fmt.Sprintf("%.1f", fair.Throughput)},
		{"Lost jobs", fmt.Sprint(fifo.lost), fmt.Sprint(fair.lost)},
	}))
}

// sameWithin is the relative difference within which two times or throughputs count as equal.
const sameWithin = 0.05

// summary describes the table in sentences.
func (r *comparisonReport) summary() string {
	fifo, fair := r.figures(policyFIFO), r.figures(policyFairlead)
	s := fmt.Sprintf("Beside the bulk tenant, a quiet tenant's job waited at most %s with "+
		"Fairlead and %s with FIFO (p95: %s against %s",
		seconds(fair.Quiet.Max), seconds(fifo.Quiet.Max), seconds(fair.Quiet.P95), seconds(fifo.Quiet.P95))
	if fair.Quiet.P95 > 0 && fifo.Quiet.P95 >= 2*fair.Quiet.P95 {
		s += fmt.Sprintf(", %.0f times less", float64(fifo.Quiet.P95)/float64(fair.Quiet.P95))
	}

	s += ")"
	later := fair.BulkFinished - fifo.BulkFinished
	switch {
	case same(float64(fair.BulkFinished), float64(fifo.BulkFinished)):
		s += "; the bulk tenant finished at the same time."
	case later < 0:
		s += fmt.Sprintf("; the bulk tenant finished %s earlier.", seconds(-later))
	default:
		s += fmt.Sprintf("; the bulk tenant finished %s later.", seconds(later))
	}

	s += r.tokenSummary()
	counts := r.Jobs()
	if lost := counts.Accepted - counts.Completed; lost > 0 {
		s += fmt.Sprintf(" Of %d accepted jobs, %d were lost.", counts.Accepted, lost)
	} else {
		s += fmt.Sprintf(" All %d accepted jobs completed, and their results were verified.",
			counts.Accepted)
	}
	return s
}

func same(a, b float64) bool { return math.Abs(a-b) <= sameWithin*max(a, b) }

// folderText compares the policies for each tenant of a folder.
func (r *comparisonReport) folderText(b *strings.Builder, width int) {
	rows := [][]string{{"Tenant", "files", "size", "policy", "wait p50", "p95", "max", "failed"}}
	for i := range r.workload.tenants {
		for _, p := range policies() {
			t, about := r.tenantFigures(p, i), []string{"", "", ""}
			if p == policyFIFO {
				name := output.Cut(output.Safe(t.Name), tenantNameMax)
				about = []string{name, fmt.Sprint(t.Files), output.Bytes(t.Bytes)}
			}
			rows = append(rows, append(about, p, seconds(t.Waits.P50), seconds(t.Waits.P95),
				seconds(t.Waits.Max), fmt.Sprint(t.Failed)))
		}
	}

	b.WriteString(columns(rows) + "\n")
	b.WriteString(live.Wrap(r.folderSummary(), width) + "\n")
	for n, o := range r.results[policyFairlead].jobs {
		if o.Succeeded && o.Output != "" {
			fmt.Fprintf(b, "For example, %s returned: %s\n",
				output.Safe(r.workload.jobs[n].order.Path), output.Safe(o.Output))
			break
		}
	}

	groups := r.errorGroups(policyFairlead)
	for i, group := range groups {
		if i == errorGroupsMax {
			fmt.Fprintf(b, "... and %d other errors: see them all with -o json\n", len(groups)-i)
			break
		}
		line := fmt.Sprintf("%s failed: %s", output.Safe(group.Path), output.SafeText(group.Text))
		if group.Count > 1 {
			line = fmt.Sprintf("%d failed, such as %s: %s",
				group.Count, output.Safe(group.Path), output.SafeText(group.Text))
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
func (r *comparisonReport) folderSummary() string {
	fifo, fair := r.results[policyFIFO], r.results[policyFairlead]
	took := fmt.Sprintf("All files took %s with Fairlead and %s with FIFO.",
		seconds(fair.finished(traffic.All)), seconds(fifo.finished(traffic.All)))
	if len(r.workload.tenants) == 1 {
		return "There is only one tenant, so no other tenant can delay it. " + took
	}
	return fmt.Sprintf("Beside %s, which has the most files, the other tenants' files waited at "+
		"most %s with Fairlead and %s with FIFO. %s",
		output.Safe(r.workload.bulkName()), seconds(fair.waits(traffic.Quiet).Max),
		seconds(fifo.waits(traffic.Quiet).Max), took)
}

// next suggests what to try next.
func (r *comparisonReport) next(width int) string {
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
		{"fairlead demo --whale", "watch a cluster move a large tenant to its own cell"},
		{"fairlead dev", "start a server for your own jobs"},
		{"fairlead demo --dir FOLDER", "run the demo on your files, one folder per tenant"},
		{"fairlead demo --bulk-jobs 2000", "run a larger flood"},
	}
	if r.workload.folder != "" {
		rows[2] = [2]string{"fairlead demo", "run the demo with generated jobs"}
		rows[3] = [2]string{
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
