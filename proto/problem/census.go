package problem

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/census"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// TenantsAffected is the kind of the problem that most active tenants are late or cannot submit.
const TenantsAffected = pb.ProblemKind_PROBLEM_KIND_TENANTS_AFFECTED

// The names of that problem, after its largest group.
const (
	MostLate     = "late"
	MostRejected = "rejected"
)

// CensusTo converts a census for the API. in is the cell that took it, or empty for a sum.
func CensusTo(c census.Census, in string) *pb.TenantCensus {
	m := &pb.TenantCensus{Active: c.Active}
	for _, g := range c.Groups {
		group := &pb.TenantGroup{
			Rejected: g.Rejected, Reason: g.Reason, OwnLimit: g.OwnLimit, Tenants: g.Tenants,
			Plan: g.Plan, ConcurrencyKey: g.ConcurrencyKey, Operation: g.Operation,
			StartTime: timestamppb.New(g.Since.Time()),
		}
		for _, e := range g.Examples {
			group.Examples = append(group.Examples, &pb.ProblemSubject{
				Cell: cmp.Or(in, string(e.Cell)), Tenant: string(e.Tenant), Count: 1, Detail: e.Detail,
			})
		}
		m.Groups = append(m.Groups, group)
	}
	return m
}

// Census converts censuses from the API, which may be nil, and adds them up.
func Census(parts ...*pb.TenantCensus) *census.Census {
	sum := &census.Census{}
	for _, part := range parts {
		sum.Active += part.GetActive()
		for _, g := range part.GetGroups() {
			var examples []census.Example
			for _, s := range g.Examples {
				examples = append(examples, census.Example{
					Tenant: cell.TenantID(s.Tenant), Cell: cell.ID(s.Cell), Detail: s.Detail,
				})
			}
			sum.Add(census.Trouble{
				Rejected: g.Rejected, Reason: g.Reason, OwnLimit: g.OwnLimit,
				Plan: g.Plan, ConcurrencyKey: g.ConcurrencyKey, Operation: g.Operation,
				Since: cell.InstantOf(g.StartTime.AsTime()),
			}, g.Tenants, examples...)
		}
	}
	return sum
}

// OfCensus returns the problem that most active tenants are late or cannot submit, if they are. It
// returns none if that would only repeat the ongoing incidents, which affect inIncidents tenants.
func OfCensus(m *pb.TenantCensus, inIncidents int64) []*pb.Problem {
	count := Census(m)
	late, rejected := count.Affected()
	repeats := 2*min(inIncidents, late) >= late+rejected
	if !count.MostAffected() || repeats {
		return nil
	}

	largest := m.Groups[0]
	p := &pb.Problem{
		Kind: TenantsAffected, Severity: Warning, StartTime: largest.StartTime,
		Count: late + rejected, Tenants: late + rejected, Total: m.Active,
		Subjects: slices.Clone(largest.Examples),
	}

	state := Verb(p.Count, "is late", "are late")
	if late == 0 {
		state = "cannot submit"
	} else if rejected > 0 {
		state += " or cannot submit"
	}
	p.Summary = fmt.Sprintf("%s of %s %s: ", display.Number(p.Count),
		display.Plural(p.Total, "active tenant"), state)

	if largest.Rejected {
		describeRejected(p, largest)
	} else {
		describeLate(p, largest)
	}
	return []*pb.Problem{p}
}

// MostAffected returns the problem of [OfCensus] in a summary, or nil.
func MostAffected(h *pb.Health) *pb.Problem {
	for _, p := range h.GetProblems() {
		if p.GetKind() == TenantsAffected {
			return p
		}
	}
	return nil
}

// describeRejected completes a problem's text with its largest group.
func describeRejected(p *pb.Problem, g *pb.TenantGroup) {
	example, who := Subject(p), groupText(p, g)
	p.Name, p.Detail = MostRejected, example.Detail
	p.Command = display.Command("status -o wide", display.Flag("cell", example.Cell))
	if g.OwnLimit && g.Plan != "" {
		who += " on plan " + g.Plan
		p.Command = display.Command("plan get", g.Plan)
	}
	p.Summary += fmt.Sprintf("%s %s rejected with %s.", who, Verb(g.Tenants, "is", "are"), g.Reason)

	// These count as one tenant, but may be meant for any number of them.
	if p.Count == 1 && len(g.Examples) == 1 && example.Tenant == "" {
		p.Summary = "Submissions that name no valid tenant are rejected with " + g.Reason + "."
	}
}

// describeLate is like describeRejected for late tenants. It repeats the cause that their cells gave.
func describeLate(p *pb.Problem, g *pb.TenantGroup) {
	example, who := Subject(p), groupText(p, g)
	a := Delay(&pb.DelayAccount{Reason: g.Reason, Operation: g.Operation})
	p.Name, p.Command = MostLate, display.Command("explain")

	ofPlan := []cause.Reason{cause.RunningCap, cause.StartRate, cause.ComputeLimit}
	if g.Plan != "" && slices.Contains(ofPlan, a.Cause) {
		who += " on plan " + g.Plan
		p.Command = display.Command("plan get", g.Plan)
	}

	if a.Cause == cause.ConcurrencyKey && g.ConcurrencyKey != "" {
		p.Summary += fmt.Sprintf("%s %s for the concurrency key %s.", who,
			Verb(g.Tenants, "waits", "wait"), g.ConcurrencyKey)
		p.Detail = "Check that the jobs are meant to share this key. More workers do not help."
		return
	}
	p.Summary += fmt.Sprintf("for %s, %s.", who, a.Text())

	// Any other reason has an incident, and a pause has a problem of its own. Those give the advice.
	paused := a.Cause == cause.Paused || a.Cause == cause.OperationPaused
	if a.Cause.Own() && !paused {
		p.Detail = a.Mitigation(example.Cell)
	}
}

// groupText names the tenants of a problem's largest group, as in "acme and 4 others".
func groupText(p *pb.Problem, g *pb.TenantGroup) string {
	who := cmp.Or(Subject(p).Tenant, "an unnamed tenant")
	if g.Tenants > 1 {
		who += " and " + display.Plural(g.Tenants-1, "other")
	}
	return who
}
