package demo

import (
	"fmt"
	"strings"
	"time"

	"charm.land/lipgloss/v2"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

func (d *clusterDemo) progress() string {
	d.mu.Lock()
	defer d.mu.Unlock()

	var parts, waits []string
	all := tally{Tenant: "all"}
	for _, a := range d.tenants {
		t := a.tally(time.Now())
		parts, waits = append(parts, tenantText(t)), append(waits, t.Tenant+" "+t.note)
		all.Accepted += t.Accepted
		all.Completed += t.Completed
		all.Errors += t.Errors
	}

	// The figures of more tenants would bury the events between these lines.
	const tenantsShown = 2
	if len(parts) > tenantsShown {
		parts = append([]string{tenantText(all)}, waits[:tenantsShown]...)
	}
	return strings.Join(parts, "; ")
}

func tenantText(t tally) string {
	text := fmt.Sprintf("%s: %d accepted, %d completed, %d errors",
		t.Tenant, t.Accepted, t.Completed, t.Errors)
	if t.waiting > submitInterval {
		text += ", waiting for " + seconds(t.waiting)
	}
	if t.note != "" {
		text += ", " + t.note
	}
	return text
}

// eventRows is the number of rows reserved for recent events, so that nothing jumps.
const eventRows = 8

// Frame implements live.View.
func (d *clusterDemo) Frame(hint string, width, height int) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	rows := []string{lipgloss.NewStyle().Bold(true).Render(output.Cut(d.title, width)), ""}
	for _, a := range d.cluster.plan.agents() {
		style, what := lipgloss.NewStyle(), "follows"
		switch {
		case a.Name == d.killed:
			style, what = style.Foreground(lipgloss.Red), "killed"
		case a.Name == d.leaders[a.Cell]:
			style, what = style.Foreground(lipgloss.Green), "leads"
		case a.Role == launch.RoleGateway:
			what = "serves"
		}
		rows = append(rows, style.Render(output.Cut(fmt.Sprintf("  %-12s  %-7s  %s", a.Name, a.Role, what), width)))
	}

	rows = append(rows, "")
	for _, a := range d.tenants {
		t, style := a.tally(time.Now()), lipgloss.NewStyle()
		if t.waiting > submitInterval {
			style = style.Foreground(lipgloss.Yellow)
		}
		where := ""
		if t.Cell != "" {
			where = t.Cell + "  "
		}
		rows = append(rows, style.Render(output.Cut("  "+where+tenantText(t), width)))
	}

	rows = append(rows, "")
	for _, line := range d.drawn {
		rows = append(rows, output.Cut("  "+line, width))
	}

	if len(d.drawn) > 0 {
		rows = append(rows, "")
	}

	events := lastRows(d.logged(), width)
	rows = append(rows, events...)
	for range eventRows - len(events) {
		rows = append(rows, "")
	}

	rows = append(rows, faint(output.Cut(hint, width)))
	if over := len(rows) - max(1, height-1); over > 0 {
		rows = rows[over:]
	}
	return strings.Join(rows, "\n")
}

// lastRows returns the rows of the latest events, wrapped rather than truncated so that messages
// appear in full.
func lastRows(events []string, width int) []string {
	const indent = "         " // for continuation lines
	var rows []string
	for _, text := range events[max(0, len(events)-eventRows):] {
		if len(text) > width && width > 2*len(indent) {
			text = strings.ReplaceAll(live.Wrap(text, width-len(indent)), "\n", "\n"+indent)
		}
		for row := range strings.SplitSeq(text, "\n") {
			rows = append(rows, output.Cut(row, width))
		}
	}
	return rows[max(0, len(rows)-eventRows):]
}
