package summary

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Clock formats a time in UTC. It includes seconds if t is close to now, and the date if t is at
// least 12 hours away.
func Clock(now, t time.Time) string {
	switch apart := now.Sub(t).Abs(); {
	case apart < 5*time.Minute:
		return t.UTC().Format(time.TimeOnly)
	case apart < 12*time.Hour:
		return t.UTC().Format("15:04")
	default:
		return t.UTC().Format("2 January, 15:04")
	}
}

func about(d time.Duration) string {
	if d >= 5*time.Minute {
		return display.Duration(d.Round(time.Minute))
	}
	return display.Duration(max(time.Second, d.Round(time.Second)))
}

// sentence capitalizes a message, unless it starts with a name, and ends it with a period.
func sentence(s string) string {
	first, rest, _ := strings.Cut(s, " ")
	if first != "" && strings.Trim(first, "abcdefghijklmnopqrstuvwxyz") == "" {
		first = strings.ToUpper(first[:1]) + first[1:]
	}
	return strings.TrimRight(first+" "+rest, ". ") + "."
}

func withRole(x *pb.Incident, role pb.PartyRole) []*pb.Party {
	other := func(p *pb.Party) bool { return p.GetRole() != role }
	return slices.DeleteFunc(slices.Clone(x.GetParties()), other)
}

// worst returns the affected lane with the most late jobs, or nil.
func worst(x *pb.Incident) *pb.Party { return append(withRole(x, Affected), nil)[0] }

// affectedText names the affected tenants, as in "acme and 2 others".
func affectedText(x *pb.Incident) string {
	switch affected := withRole(x, Affected); {
	case x.TenantsHarmed < 2:
		return worst(x).GetTenant()
	case x.TenantsHarmed == 2 && len(affected) == 2:
		return affected[0].Tenant + " and " + affected[1].Tenant
	default:
		return worst(x).GetTenant() + " and " + display.Count(x.TenantsHarmed-1, "other", "others")
	}
}

// Held returns the number of slots held by the tenant that caused an incident.
func Held(x *pb.Incident) int64 {
	held := 0.0
	for _, p := range withRole(x, Cause) {
		held += p.SlotsHeld
	}
	return min(x.Slots, int64(math.Round(held)))
}

// describe fills in an incident's summary, explanation and events. shared is set if its cell
// shares workers with others.
func describe(x *pb.Incident, shared bool) {
	tense := func(present, past string) string {
		if x.EndTime == nil {
			return present
		}
		return past
	}
	effect := affectedText(x) + " miss their SLO"
	if x.EndTime != nil {
		were := "were"
		if x.LateJobs == 1 {
			were = "was"
		}
		effect = fmt.Sprintf("%s of %s started late or %s overdue in an incident of %s",
			display.Count(x.LateJobs, "job", "jobs"), affectedText(x), were,
			about(x.EndTime.AsTime().Sub(x.StartTime.AsTime())))
	} else if x.TenantsHarmed < 2 {
		effect = affectedText(x) + " misses its SLO"
	}

	x.Summary = headline(x, shared) + "; " + effect + "."
	x.Events = []*pb.IncidentEvent{
		{Time: x.StartTime, Text: "The first job exceeds its SLO target.", Late: true},
	}
	if x.EndTime != nil {
		x.Events = append(x.Events, &pb.IncidentEvent{
			Time: x.EndTime, Text: "Jobs that become late after this are not counted.",
		})
	}

	causes := withRole(x, Cause)
	if len(causes) == 0 || cause.Named(x.Cause) == cause.Drained {
		return
	}

	if run := causes[0].Run.AsDuration(); run > worst(x).GetPromised().AsDuration()/2 {
		x.Explanation = fmt.Sprintf(
			"%s's jobs %s %s. They took idle slots, and a slot is only freed when its job "+
				"finishes.", x.Neighbour, tense("run for at least", "ran for up to"), about(run))
	} else {
		x.Explanation = fmt.Sprintf("%s's jobs %s short, but the policies %s them the next free slot.",
			x.Neighbour, tense("are", "were"), tense("give", "gave"))
	}
}

// recovering reports whether the affected tenants have slots again and are draining their backlog.
func recovering(x *pb.Incident) bool {
	held := 0.0
	for _, p := range withRole(x, Affected) {
		held += p.SlotsHeld
	}
	return held > float64(Held(x))
}

// headline says what causes an incident.
func headline(x *pb.Incident, shared bool) string {
	a := problem.DelayOfIncident(x)
	other := func(p *pb.Party) bool {
		return p.GetUnoffered() != "" && p.GetUnoffered() != string(a.Operation)
	}
	if a.Operation != "" && !a.Cause.Slow() && slices.ContainsFunc(withRole(x, Affected), other) {
		a.Operation += " and other operations"
	}

	scope := cause.Scope{Cell: x.Cell, Slots: x.Slots, Over: x.EndTime != nil, Shared: shared}
	if !recovering(x) {
		scope.Held = Held(x)
	}
	return a.Headline(scope)
}

// advice returns the generic mitigation for an incident's cause, for use without a simulation. It
// sends nobody to a cell that is drained, since the cell's tenants may have moved.
func advice(x *pb.Incident, drained bool) string {
	a := problem.DelayOfIncident(x)
	if x.EndTime != nil && a.Cause.Slow() { // a limit would now hold back a healthy operation
		return "The incident is over, so no action is needed unless the delay returns."
	}

	namesCell := a.Mitigation(x.Cell) != a.Mitigation("")
	if drained && namesCell {
		return "No job waits there now. If jobs have expired or the delay returns, check that " +
			"enough workers are running."
	}
	return a.Mitigation(x.Cell)
}
