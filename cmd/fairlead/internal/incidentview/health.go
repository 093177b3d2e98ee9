package incidentview

import (
	"strings"

	"github.com/fairlead/fairlead/cell/text/display"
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
	problems := o.GetHealth().GetProblems()
	if p.addSummary(o.GetVerdict()); len(problems) > 0 {
		p.addCommand(problems[0].GetCommand())
		p.addProblems(problems[1:], o.GetHealth().GetOmitted())
	}
}

// TenantHealth formats a tenant's own health summary.
func (s Style) TenantHealth(m *pb.GetTenantHealthResponse) string {
	p, h := &page{Style: s}, m.GetHealth()
	if p.addProblems(h.GetProblems(), h.GetOmitted()); len(p.lines) == 0 {
		p.say(green, "✓ "+m.GetTenant()+" has no problems.")
	}
	return p.String()
}

func (p *page) addProblems(problems []*pb.Problem, omitted int64) {
	for _, x := range problems {
		if x.GetSeverity() == problem.Critical {
			p.say(red, "▲ "+x.GetSummary())
		} else {
			p.say(yellow, "! "+x.GetSummary())
		}
		p.indented("  ", plain, x.GetDetail())
		p.addCommand(x.GetCommand())
	}
	if omitted > 0 {
		p.say(plain, display.Count(omitted, "smaller problem is", "smaller problems are")+" not shown.")
	}
}

// addCommand adds a command on one line, so that it can be copied. The flags go first, because the
// command may end with "--" and its arguments.
func (p *page) addCommand(command string) {
	if command != "" {
		command = strings.Replace(command, "fairlead", "fairlead"+p.Flags, 1)
		p.lines = append(p.lines, "  Next: "+display.Line(command))
	}
}
