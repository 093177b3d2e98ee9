package summary

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// budgetDrained is the cause of the incidents that have nothing to do with slots.
const budgetDrained = "budget_drained"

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

// describe fills in an incident's summary, explanation and events.
func describe(x *pb.Incident) {
	tense := func(present, past string) string {
		if x.EndTime == nil {
			return present
		}
		return past
	}
	effect := affectedText(x) + " miss their SLO"
	if x.EndTime != nil {
		effect = fmt.Sprintf("%s of %s started late, over %s", display.Count(x.LateJobs, "job", "jobs"),
			affectedText(x), about(x.EndTime.AsTime().Sub(x.StartTime.AsTime())))
	} else if x.TenantsHarmed < 2 {
		effect = affectedText(x) + " misses its SLO"
	}
	x.Summary = because(x, tense) + "; " + effect + "."
	x.Events = []*pb.IncidentEvent{
		{Time: x.StartTime, Text: "The first job exceeds its SLO target.", Late: true},
	}
	if x.EndTime != nil {
		x.Events = append(x.Events, &pb.IncidentEvent{Time: x.EndTime, Text: "The last late job is " +
			"recorded."})
	}
	causes := withRole(x, Cause)
	if len(causes) == 0 || x.Cause == budgetDrained {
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

func because(x *pb.Incident, tense func(present, past string) string) string {
	slots := display.Count(x.Slots, "slot", "slots")
	switch {
	case x.Cause == budgetDrained:
		return cmp.Or(x.Neighbour, "Other tenants") + " used up a shared budget"
	case x.NeighbourCell != "":
		return fmt.Sprintf("A backlog in %s %s due to %s", x.NeighbourCell,
			tense("holds slots that are", "held slots that were"), x.Cell)
	case x.Neighbour != "" && Held(x) > 0 && !recovering(x):
		return fmt.Sprintf("%s %s %d of %s in %s",
			x.Neighbour, tense("holds", "held"), Held(x), slots, x.Cell)
	case x.Cause == "neighbour", x.Neighbour != "":
		return cmp.Or(x.Neighbour, "Other tenants") + " took the slots of " + x.Cell
	case x.Cause == "too_few_workers":
		return x.Cell + tense(" has", " had") + " more work than its " + slots + " can handle"
	case x.Cause == "no_worker" && worst(x).GetUnoffered() != "":
		return "No worker in " + x.Cell + tense(" runs ", " ran ") + unoffered(x)
	case x.Cause == "no_worker":
		return "Workers were missing in " + x.Cell
	case x.Cause == "fault":
		return "Workers of " + x.Cell + tense(" have died or are hung", " died or hung")
	case x.Cause == "move":
		return "A migration " + tense("holds", "held") + " up jobs in " + x.Cell
	default:
		return "The leader of " + x.Cell + " was just elected and has not found the cause yet"
	}
}

// unoffered names the operation that the affected tenants wait for and that no worker offers.
func unoffered(x *pb.Incident) string {
	op := worst(x).GetUnoffered()
	other := func(p *pb.Party) bool { return p.GetUnoffered() != "" && p.GetUnoffered() != op }
	if slices.ContainsFunc(withRole(x, Affected), other) {
		return op + " and other operations"
	}
	return op
}

// advice returns the generic mitigation for an incident's cause, for use without a simulation.
func advice(x *pb.Incident) string {
	if x.NeighbourCell != "" {
		return "Workers that move to " + x.Cell + " bring their slots as the jobs of " +
			x.NeighbourCell + " finish. Only adding workers helps sooner."
	}
	if x.Cause == budgetDrained {
		return "Reserve part of the budget for the affected tenants, add a budget per tenant, or " +
			"raise the limit: see fairlead budget list. More workers do not help."
	}
	why := x.Cause
	if x.Neighbour != "" {
		why = "neighbour"
	}
	switch why {
	case "neighbour":
		return "Capping the running jobs of " + cmp.Or(x.Neighbour, "the largest tenants") +
			" frees slots as jobs finish. " +
			"Only adding workers helps sooner."
	case "too_few_workers":
		return "Add workers to " + x.Cell + " to end the incident."
	case "no_worker":
		return "Start a worker for these jobs in " + x.Cell + "."
	case "fault":
		return "Check the workers' logs and replace any that are gone. Their jobs run again when " +
			"their leases expire."
	case "move":
		return "The incident ends when the migration does. Check whether the migration is held."
	default:
		return "The cause is usually known within a minute."
	}
}
