package summary

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Overrunning jobs are worth a line if there are overrunsMin, in one of overrunsOneIn busy slots.
const overrunsMin, overrunsOneIn = 3, 5

// addOverruns adds a note about the running jobs that have run far longer than usual. They are no
// problem while other jobs finish, or wait for something else, but they make any shortage worse.
func (c *conditions) addOverruns(seen *pb.Problem) {
	named := slices.ContainsFunc(c.all, func(p *pb.Problem) bool {
		return p.Kind == problem.OperationHangs || p.Kind == problem.StalledTenants
	})
	many := seen.Count >= overrunsMin && overrunsOneIn*seen.Count >= c.overview.Workers.Used
	if named || !many {
		return
	}

	s := problem.Subject(seen)
	seen.Summary = fmt.Sprintf("%s of %s have run far longer than usual, and still hold their slots.",
		display.Plural(seen.Count, "job"), tenantsText(seen))
	seen.Detail, seen.Advice = s.Detail, "Check whether they hang, and cancel those that do."
	seen.Command = display.Command("job list --all-tenants --state running")
	if seen.Tenants == 1 {
		seen.Command = display.Command("job list --state running", display.Flag("tenant", s.Tenant))
	}
	c.all = append(c.all, seen)
}

// addSlowdowns adds a note about each slow operation that holds many of the slots that late jobs
// wait for. It precedes those jobs, whose line would lead to a tenant or to more workers.
func (c *conditions) addSlowdowns(slow []*pb.Problem) {
	workers := c.overview.Workers
	for _, seen := range slow {
		awaited := slices.ContainsFunc(c.all, func(p *pb.Problem) bool {
			o := p.GetObstacle()
			return o.GetReason() == problem.SlotsReason &&
				(o.Name == "" || mayShareWorkers(workers, o.Name, seen.Name))
		})
		used, _ := slotsFor(workers, seen.Name)
		if !awaited || overrunsOneIn*seen.Count < used || find(c.all, seen.Kind, seen.Name) != nil {
			continue
		}

		// A cell compares only a sample of its tenants.
		seen.Summary = fmt.Sprintf("Jobs of %s have taken longer than usual for at least %s.",
			seen.Name, display.Plural(seen.Tenants, "tenant"))
		seen.Detail = problem.Subject(seen).Detail
		seen.Advice = "Check its handler, its last deploy and the services that it calls. " +
			"If other operations need its workers, pause it or give it a concurrency budget."
		seen.Command = display.Command("explain operation", seen.Name)
		c.all = append(c.all, seen)
	}
}
