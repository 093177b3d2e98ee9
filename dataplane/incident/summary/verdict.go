package summary

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file fills in the parts of a verdict that only programs read. The screens show the
// conditions instead.

// problemNotes returns a sentence for each problem of a green status. See [problem.ScreenNotes].
func problemNotes(h *pb.Health) (notes []string) {
	for _, p := range h.Problems {
		note := p.Summary
		if p.Isolated {
			note += " For details, run: " + problem.ListCommand(p)
		}
		notes = append(notes, note)
	}
	return notes
}

// greenLead describes a delay that is no incident, or says that there is none.
func greenLead(o *pb.GetOverviewResponse) string {
	if len(o.OwnDoing) > 0 {
		p := o.OwnDoing[max(0, slices.IndexFunc(o.OwnDoing, Overdue))]
		a := problem.DelayOfParty(p)
		if !Overdue(p) {
			return fmt.Sprintf("%s was delayed: %s. No job is overdue now.", p.Tenant, a.Text())
		}
		return fmt.Sprintf("%s is delayed: %s. %s", p.Tenant, a.Text(), a.Mitigation(p.Cell))
	}

	for _, p := range slices.Concat(o.Nearest, o.Backlogs) {
		if Overdue(p) {
			return fmt.Sprintf("A job of %s has waited %s against a target of %s, but its SLO does "+
				"not count as breached yet.", p.Tenant,
				display.Duration(p.WaitNow.AsDuration()), display.Duration(p.Promised.AsDuration()))
		}
	}
	return "No tenant waits longer than its SLO allows."
}

// keptText counts the tenants that the incidents leave unaffected. It is empty if that is in doubt.
func keptText(o *pb.GetOverviewResponse) string {
	// In an outage, a tenant is affected well before its SLO counts as breached.
	outage := slices.ContainsFunc(o.Health.Problems, func(p *pb.Problem) bool {
		return p.Kind == problem.NoWorker || p.Kind == problem.TenantsAffected
	})
	mayOmitLanes := len(o.OwnDoing) >= listedMax
	if outage || mayOmitLanes || slices.ContainsFunc(o.Nearest, Overdue) {
		return ""
	}

	rest := -troubled(o)
	for _, c := range o.Cells {
		if c.State == Unknown || (c.Tenants > 0 && c.Workers == 0) {
			return ""
		}
		rest += c.Tenants
	}
	if rest <= 0 {
		return ""
	}
	return "SLOs are met for " + display.Count(rest, "other tenant", "other tenants") + "."
}

// troubled counts the tenants that cause an incident or have late jobs, whatever the cause. A
// tenant counts once, even if both of its classes are late.
func troubled(o *pb.GetOverviewResponse) int64 {
	names, unlisted := map[string]bool{}, int64(0)
	for _, p := range o.OwnDoing {
		names[p.Tenant] = true
	}
	for _, p := range o.Backlogs {
		if Overdue(p) {
			names[p.Tenant] = true
		}
	}

	for _, x := range o.Incidents {
		affected := withRole(x, Affected)
		unlisted += max(0, x.TenantsHarmed-int64(len(affected)))
		for _, p := range affected {
			names[p.Tenant] = true
		}
		if x.Neighbour != "" {
			names[x.Neighbour] = true
		}
	}
	return unlisted + int64(len(names))
}
