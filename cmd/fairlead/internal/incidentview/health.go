package incidentview

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// lateRowsMax limits the lanes below a status. The top command lists more.
const lateRowsMax = 5

// Health formats an overview's conditions, and the lanes with the most late jobs.
func (s Style) Health(o *pb.GetOverviewResponse) string { return s.health(o, whole(o)).String() }

func (s Style) health(o *pb.GetOverviewResponse, shown extent) *page {
	p := &page{Style: s}
	p.addHealth(o, shown)

	late := slices.DeleteFunc(slices.Clone(o.GetBacklogs()), func(x *pb.Party) bool {
		return x.GetOverdue() == 0
	})
	p.addBacklogs("", late[:min(len(late), shown.late)], len(o.GetCells()) > 1, false)
	return p
}

// addHealth adds the conditions and the workers, with which every screen begins.
func (p *page) addHealth(o *pb.GetOverviewResponse, shown extent) {
	v, conditions := o.GetVerdict(), problem.Conditions(o)
	color, sign := signOf(v.GetState())
	p.say(color, sign+" "+v.GetMark()+" (times are UTC)")
	if v.GetState() != summary.Kept && len(conditions.GetProblems()) == 0 { // it is unavailable
		p.say(plain, v.GetHeadline()+" "+v.GetLead())
	}

	listed := conditions.GetProblems()[:shown.conditions]
	detailed := shown.detailedAmong(listed)
	for _, x := range listed {
		if !slices.Contains(detailed, x) {
			p.addSummary(x, o.GetTime())
			continue
		}

		p.addProblem(x, o.GetTime())
		if problem.Abridged(x) && x.GetSeverity() != problem.Note {
			p.addCommand("List", problem.ListCommand(x))
		}
	}
	p.addOmitted(conditions.GetOmitted(), display.Command("problem list"))

	p.say(plain, o.GetWorkers().GetSummary())
	p.addKinds(o.GetWorkers())
	for _, note := range v.GetNotes()[:shown.notes] {
		p.say(plain, note)
	}
	if n := len(conditions.GetProblems()) - shown.conditions + len(v.GetNotes()) - shown.notes; n > 0 {
		p.say(plain, "For "+display.Count(n, "more condition or note", "more conditions and notes")+
			", add -o wide.")
	} else if len(detailed) < len(listed) {
		p.say(plain, "For the details of every condition, add -o wide.")
	}
}

// addKinds adds a row for each kind of worker, if there are several.
func (p *page) addKinds(w *pb.WorkerSummary) {
	var rows [][]string
	for _, k := range w.GetKinds() {
		rows = append(rows, []string{
			display.Line(k.GetName()), display.Number(k.GetUsed()) + " of " + display.Number(k.GetSlots()),
			display.Number(k.GetHeld()), display.Number(k.GetWaiting()), display.Number(k.GetWorkers()),
		})
	}

	if len(rows) > 0 {
		p.table("OPERATIONS,SLOTS IN USE,HELD,WAITING,WORKERS", rows)
	}
	if n := w.GetKindsOmitted(); n > 0 {
		p.indented("  ", plain, display.Count(n, "more kind of worker is", "more kinds of worker are")+
			" not shown.")
	}
}

func signOf(state pb.VerdictState) (color, sign string) {
	if state == summary.Late || state == summary.Problem {
		return red, "▲"
	}
	if state == summary.Kept {
		return green, "✓"
	}
	return yellow, "?"
}

// TenantHealth formats a tenant's own health summary.
func (s Style) TenantHealth(m *pb.GetTenantHealthResponse) string {
	p, h := &page{Style: s}, m.GetHealth()
	for _, x := range h.GetProblems() {
		p.addProblem(x, nil)
	}
	p.addOmitted(h.GetOmitted(), "")
	if len(p.lines) == 0 {
		p.say(green, "✓ "+m.GetTenant()+" has no problems.")
	}
	return p.String()
}

// addProblem adds a problem or a condition, with its start if now is set.
func (p *page) addProblem(x *pb.Problem, now *timestamppb.Timestamp) {
	p.addSummary(x, now)
	p.indented("  ", plain, x.GetDetail())
	for _, change := range x.GetChanges() {
		p.indented("  ", plain, change)
	}
	p.indented("  ", plain, x.GetAdvice())
	p.addCommand("Next", x.GetCommand())
}

func (p *page) addSummary(x *pb.Problem, now *timestamppb.Timestamp) {
	text := x.GetSummary()
	if now != nil && x.GetStartTime() != nil {
		text += " Since " + summary.Clock(now.AsTime(), x.GetStartTime().AsTime()) + "."
	}

	switch x.GetSeverity() {
	case problem.Critical:
		p.say(red, "▲ "+text)
	case problem.Warning:
		p.say(yellow, "! "+text)
	case problem.Note:
		p.say(plain, "• "+text)
	}
}

// addOmitted counts the problems that did not fit, if there are any. command lists them all.
func (p *page) addOmitted(n int64, command string) {
	if n > 0 {
		p.say(plain, display.Count(n, "smaller problem is", "smaller problems are")+" not shown.")
		p.addCommand("List", command)
	}
}

// addCommand adds a command on one line, so that it can be copied.
func (p *page) addCommand(label, command string) {
	if command != "" {
		p.lines = append(p.lines, "  "+label+": "+display.Line(WithFlags(command, p.Flags)))
	}
}

// WithFlags directs a fairlead command to a server; see [Style.Flags]. The flags go first, because the
// command may end with "--" and its arguments.
func WithFlags(command, flags string) string {
	return strings.Replace(command, "fairlead", "fairlead"+flags, 1)
}
