package controlserver

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// heldProblem names the problem of tenants that a recovery holds. No cell can have this name.
const heldProblem = "held tenants"

// unservedTenants reports the tenants whose requests are rejected until an operator acts. No cell
// can report them.
func unservedTenants(view state.View) (all []*pb.Problem) {
	keepsTenants := func(c state.Cell) bool { return c.KeepsTenants && c.Tenants > 0 }

	awaiting := map[cell.ID]int{} // by rebuilt cell
	var held []cell.TenantID
	for h := range view.Holds("") {
		home, exists := view.Cell(view.Homes(h.Tenant)[0].Cell)
		switch {
		case !view.Suspended(h.Tenant), keepsTenants(home):
		case h.AwaitsBackup() && exists:
			awaiting[home.ID]++
		default:
			held = append(held, h.Tenant)
		}
	}

	for c := range view.Cells("") {
		restore := display.Command("backup restore", display.Flag("cell", c.ID))
		subject := &pb.ProblemSubject{Cell: string(c.ID)}
		if keepsTenants(c) {
			subject.Detail = "Unless a restore is running, start or repeat it. To restore into other " +
				"cells, add --into CELL. Without a backup, start the tenants empty with " +
				display.Command("cell abandon", c.ID)
			why := string(c.ID) + " is abandoned and awaits a restore."
			all = append(all, unserved(string(c.ID), c.Tenants, subject, why, restore))
		} else if tenants := awaiting[c.ID]; tenants > 0 {
			subject.Detail = "Unless the restore is still running, repeat it."
			why := string(c.ID) + " was rebuilt and awaits a restore."
			all = append(all, unserved(string(c.ID), tenants, subject, why, restore))
		}
	}

	if len(held) > 0 {
		all = append(all, unserved(heldProblem, len(held), &pb.ProblemSubject{Tenant: string(held[0])},
			"a recovery waits for your decision.", display.Command("cluster recovery status")))
	}
	return all
}

func unserved(name string, tenants int, subject *pb.ProblemSubject, why, next string) *pb.Problem {
	p := problem.Of(problem.CellDown, problem.Critical, subject)
	p.Name, p.Tenants, p.Command = name, int64(tenants), next
	p.Summary = display.Count(tenants, "tenant is", "tenants are") + " not served: " + why
	return p
}
