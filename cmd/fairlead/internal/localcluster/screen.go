package localcluster

import (
	"fmt"
	"io"
	"strings"
	"time"

	"charm.land/lipgloss/v2"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

// progressInterval is the time between progress lines if there is no terminal.
const progressInterval = 3 * time.Second

// view shows a board on a live screen.
type view struct {
	board  *board
	titled bool
	said   int           // the number of events printed
	last   time.Duration // when progress was last printed
}

// Frame implements live.View.
func (v *view) Frame(hint string, width, height int) string {
	return frame(v.board.title, v.board.state(time.Now()), hint, width, height)
}

// Say implements live.View.
func (v *view) Say(out io.Writer) {
	if !v.titled {
		v.titled = true
		fmt.Fprintln(out, v.board.title)
	}
	v.printUpdates(out, v.board.state(time.Now()))
}

// printUpdates prints the new events, and periodically the tenants' progress.
func (v *view) printUpdates(out io.Writer, s state) {
	for _, e := range s.events[v.said:] {
		fmt.Fprintln(out, eventText(e))
	}
	v.said = len(s.events)
	if len(s.tenants) == 0 || s.elapsed-v.last < progressInterval {
		return
	}
	v.last = s.elapsed
	parts := make([]string, 0, len(s.tenants))
	for _, t := range s.tenants {
		parts = append(parts, tenantText(t))
	}
	fmt.Fprintln(out, eventText(event{s.elapsed, strings.Join(parts, "; ")}))
}

func eventText(e event) string { return fmt.Sprintf("%5.1f s  %s", e.at.Seconds(), e.text) }

func tenantText(t tally) string {
	text := fmt.Sprintf("%s: %d accepted, %d completed, %d errors",
		t.tenant.Name, t.Accepted, t.Completed, t.Errors)
	if t.waiting > submitInterval {
		text += ", waiting for " + seconds(t.waiting)
	}
	if t.note != "" {
		text += ", " + t.note
	}
	return text
}

func seconds[D time.Duration | traffic.Millis](d D) string {
	return output.Duration(time.Duration(d))
}

// eventRows is the number of rows reserved for recent events, so that nothing jumps.
const eventRows = 8

// frame draws the view. It fits the terminal, because a taller frame would leave its top lines
// behind on every redraw.
func frame(title string, s state, message string, width, height int) string {
	rows := []string{lipgloss.NewStyle().Bold(true).Render(output.Cut(title, width)), ""}
	for _, a := range s.agents {
		style, what := lipgloss.NewStyle(), "follows"
		switch {
		case a.down:
			style, what = style.Foreground(lipgloss.Red), "killed"
		case a.leads:
			style, what = style.Foreground(lipgloss.Green), "leads"
		case a.Role == launch.RoleGateway:
			what = "serves"
		}
		rows = append(rows, style.Render(output.Cut(fmt.Sprintf("  %-12s  %-7s  %s", a.Name, a.Role, what), width)))
	}
	rows = append(rows, "")
	for _, t := range s.tenants {
		style := lipgloss.NewStyle()
		if t.waiting > submitInterval {
			style = style.Foreground(lipgloss.Yellow)
		}
		where := ""
		if t.tenant.Cell != "" {
			where = t.tenant.Cell + "  "
		}
		rows = append(rows, style.Render(output.Cut("  "+where+tenantText(t), width)))
	}
	rows = append(rows, "")
	for _, line := range s.drawn {
		rows = append(rows, output.Cut("  "+line, width))
	}
	if len(s.drawn) > 0 {
		rows = append(rows, "")
	}
	events := lastRows(s.events, width)
	rows = append(rows, events...)
	for range eventRows - len(events) {
		rows = append(rows, "")
	}
	rows = append(rows, lipgloss.NewStyle().Faint(true).Render(output.Cut(message, width)))
	if over := len(rows) - max(1, height-1); over > 0 {
		rows = rows[over:]
	}
	return strings.Join(rows, "\n")
}

// lastRows returns the rows of the latest events, wrapped rather than truncated so that messages
// appear in full.
func lastRows(events []event, width int) []string {
	const indent = "         " // for continuation lines
	var rows []string
	for _, e := range events[max(0, len(events)-eventRows):] {
		text := eventText(e)
		if len(text) > width && width > 2*len(indent) {
			text = strings.ReplaceAll(live.Wrap(text, width-len(indent)), "\n", "\n"+indent)
		}
		for row := range strings.SplitSeq(text, "\n") {
			rows = append(rows, output.Cut(row, width))
		}
	}
	return rows[max(0, len(rows)-eventRows):]
}
