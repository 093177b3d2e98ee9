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
