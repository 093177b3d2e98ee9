package incidentview

import (
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Health formats an overview's verdict and its problems.
func (s Style) Health(o *pb.GetOverviewResponse) string {
	p := &page{Style: s}
	p.addHealth(o)
	return p.String()
}

// addHealth adds the verdict, which describes the worst problem, and then the other problems.
func (p *page) addHealth(o *pb.GetOverviewResponse) {
	p.addSummary(o.GetVerdict())

	// The worst problem's commands precede the notes, or they would seem to belong to the last note.
	warnings := problem.Warnings(o)
	rest := warnings.GetProblems()
	if len(rest) > 0 {
		p.addCommandsOf(rest[0])
		rest = rest[1:]
	}
	p.addNotes(o.GetVerdict())

	for _, x := range rest {
		p.addProblem(x)
		p.addCommandsOf(x)
	}

	if omitted := warnings.GetOmitted(); omitted > 0 {
		p.addOmitted(omitted)
		p.addCommand("List", display.Command("problem list"))
	}
}

func (p *page) addCommandsOf(x *pb.Problem) {
	p.addCommand("Next", x.GetCommand())
	if problem.Abridged(x) {
		p.addCommand("List", problem.ListCommand(x))
	}
}

// TenantHealth formats a tenant's own health summary.
func (s Style) TenantHealth(m *pb.GetTenantHealthResponse) string {
	p, h := &page{Style: s}, m.GetHealth()
	for _, x := range h.GetProblems() {
		p.addProblem(x)
		p.addCommand("Next", x.GetCommand())
	}
	if h.GetOmitted() > 0 {
		p.addOmitted(h.GetOmitted())
	}
	if len(p.lines) == 0 {
		p.say(green, "✓ "+m.GetTenant()+" has no problems.")
	}
	return p.String()
}

func (p *page) addProblem(x *pb.Problem) {
	if x.GetSeverity() == problem.Critical {
		p.say(red, "▲ "+x.GetSummary())
	} else {
		p.say(yellow, "! "+x.GetSummary())
	}
	p.indented("  ", plain, x.GetDetail())
}

func (p *page) addOmitted(n int64) {
	p.say(plain, display.Count(n, "smaller problem is", "smaller problems are")+" not shown.")
}

// addCommand adds a command on one line, so that it can be copied. The flags go first, because the
// command may end with "--" and its arguments.
func (p *page) addCommand(label, command string) {
	if command != "" {
		command = strings.Replace(command, "fairlead", "fairlead"+p.Flags, 1)
		p.lines = append(p.lines, "  "+label+": "+display.Line(command))
	}
}
