// Package incidentview shows the overview and incidents in a terminal, both as text and as the live
// screen of fairlead top. The server supplies the sentences, and color only reinforces them. Start
// with [Style].
package incidentview

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Style controls the layout of text.
type Style struct {
	Width int // the column at which sentences wrap; 0 disables wrapping
	Color bool
	// Flags direct a printed fairlead command to the same server. Each is preceded by a space.
	Flags string
}

// page collects lines.
type page struct {
	Style

	lines []string
	rows  []row // the selectable tenant rows
}

type row struct {
	line  int
	party *pb.Party
}

// ANSI SGR parameters.
const plain, bold, reverse, red, green, yellow = "", "1", "7", "1;31", "32", "33"

func (s Style) paint(color, text string) string {
	if !s.Color || color == plain {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[m"
}

func (p *page) String() string { return strings.Join(p.lines, "\n") + "\n" }

func (p *page) say(color, text string) { p.indented("", color, text) }

// indented adds a sentence.
func (p *page) indented(indent, color, text string) {
	for _, line := range display.Wrap(display.Line(text), p.Width-len(indent)) {
		p.lines = append(p.lines, indent+p.paint(color, line))
	}
}

func (p *page) heading(text string) {
	p.lines = append(p.lines, "")
	p.say(bold, text)
}

// table adds rows under a header of comma-separated names. It drops trailing columns that do not
// fit, because a truncated number would be misread.
func (p *page) table(header string, rows [][]string) {
	columns := strings.Split(header, ",")
	var b strings.Builder
	table := output.NewTable(columns...).AddRows(rows...)
	_ = (&output.Printer{Out: &b}).Print(table) // a builder does not fail
	var lines []string
	for line := range strings.Lines(b.String()) {
		lines = append(lines, "  "+strings.TrimRight(line, " \n"))
	}

	tooWide := func(line string) bool { return p.Width > 0 && display.Width(line) > p.Width }
	if len(columns) == 1 || !slices.ContainsFunc(lines, tooWide) {
		p.lines = append(p.lines, lines...)
		return
	}

	for i := range rows {
		rows[i] = rows[i][:len(columns)-1]
	}
	header, _, _ = strings.CutLast(header, ",")
	p.table(header, rows)
}

func duration(d *durationpb.Duration) string { return display.Duration(d.AsDuration()) }
func class(c pb.Class) string                { return output.Enum(c, "CLASS_") }

func slots(n float64) string {
	if n >= 10 {
		return display.Number(int64(math.Round(n)))
	}
	return fmt.Sprint(math.Round(n*10) / 10)
}

func lateOf(p *pb.Party) string {
	return display.Number(p.GetLateJobs()) + " of " + display.Number(p.GetJobs())
}

func hasProblem(p *pb.Party) bool { return p.GetProblem() != 0 }

func role(p *pb.Party) string {
	if p.GetRole() == pb.PartyRole_PARTY_ROLE_UNSPECIFIED && hasProblem(p) {
		return output.None
	}
	return map[pb.PartyRole]string{
		summary.Cause: "cause", summary.Affected: "affected", summary.SelfDelayed: "self-delayed",
		pb.PartyRole_PARTY_ROLE_UNSPECIFIED: "ok",
	}[p.GetRole()]
}

// find returns the index of a lane's row, or -1.
func (p *page) find(x *pb.Party) int {
	return slices.IndexFunc(p.rows, func(r row) bool { return isSameLane(r.party, x) })
}

func isSameLane(a, b *pb.Party) bool {
	return a.GetTenant() == b.GetTenant() && a.GetClass() == b.GetClass()
}

// parties adds a table of the lanes that the page does not list yet, unless there are none.
func (p *page) parties(title, header string, lanes []*pb.Party, cells func(*pb.Party) []string) {
	nameWidthMax := 40
	if p.Width > 0 {
		nameWidthMax = min(nameWidthMax, 1+p.Width/3)
	}

	var all []*pb.Party
	for _, x := range lanes {
		sameLane := func(y *pb.Party) bool { return isSameLane(x, y) }
		if p.find(x) < 0 && !slices.ContainsFunc(all, sameLane) {
			all = append(all, x)
		}
	}
	if len(all) == 0 {
		return
	}

	p.heading(title)
	problems := slices.ContainsFunc(all, hasProblem)
	if problems {
		header += ",TENANT'S PROBLEM" // which may concern its other class
	}

	var rows [][]string
	for i, x := range all {
		name := display.Cut(display.Line(x.GetTenant()), nameWidthMax)
		rows = append(rows, append([]string{name}, cells(x)...))
		if problems {
			rows[i] = append(rows[i], output.Safe(problem.Title(x.GetProblem())))
		}
		p.rows = append(p.rows, row{len(p.lines) + 1 + i, x})
	}
	p.table("TENANT,"+header, rows)
}
