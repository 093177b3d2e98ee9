package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

const (
	// With --watch, a line names up to movesNamed moves, and a terminal draws up to movesDrawn.
	movesNamed, movesDrawn = 2, 8
	// evacuationMilestones is the number of parts of an evacuation that each get a line in a log.
	evacuationMilestones = 10
)

// awaitEvacuation shows an evacuation's progress until every tenant has switched.
func awaitEvacuation(ctx context.Context, s *cli.Session, f *waitFlags, name string) (*pb.Cell, error) {
	how := display.Switch("wait")
	if f.watch {
		how = display.Switch("watch")
	}
	resume := display.Command("cell evacuate", name, display.Switch("yes"), how)

	return pollCell(ctx, s, f, name, resume, func(c *pb.Cell) cellProgress {
		e := c.GetEvacuation()
		if e == nil || c.GetAbandonTime() != nil {
			return cellProgress{err: failure.New(failure.Failed, "the evacuation was ended").
				Because(name + " is now " + cli.PhaseText(c)).
				Fix("see who changed it with: fairlead audit list")}
		}

		p := evacuationProgress(e)
		if f.watch {
			// After an error, the next poll of the cell waits for the control plane.
			moving, _ := departuresFrom(ctx, s, name)
			p.text += movesText(moving)
			p.bars = append(p.bars, moveBars(s.Now(), moving)...)
		}
		return p
	})
}

// departuresFrom returns the migrations out of a cell that have not cut over, oldest first.
func departuresFrom(ctx context.Context, s *cli.Session, name string) ([]*pb.Migration, error) {
	req := &pb.ListMigrationsRequest{Live: true, Cell: name, PageSize: cli.PageSizeMax}
	pages := cli.CallPages(ctx, s, "list the migrations of "+name, s.Migrations.ListMigrations, req)

	var all []*pb.Migration
	for page, err := range pages {
		if err != nil {
			return nil, err
		}
		all = append(all, page.GetMigrations()...)
	}

	slices.Reverse(all)
	return slices.DeleteFunc(all, func(m *pb.Migration) bool {
		return m.GetSource() != name || moveview.Served(m)
	}), nil
}

func evacuationProgress(e *pb.Evacuation) cellProgress {
	moved, left := e.GetTenantsMoved(), e.GetTenantsLeft()
	stuck := e.GetTenantsHeld() + e.GetTenantsUnplaceable()
	p := cellProgress{done: left == 0, text: "evacuating, " + countsText(e)}
	p.milestone = fmt.Sprint(evacuationMilestones*moved/max(1, moved+left), stuck > 0, stuck == left)

	if left > stuck && !problem.HasPausedMove(e) {
		p.text += ", about " + timeLeftText(e) + " to go"
	}
	if e.GetLimitedByWindow() && e.GetTenantsMoving() == 0 {
		p.text += "; waiting for earlier moves to end (see --rollback-window)"
	}
	p.text += obstacleText(e)

	// A terminal cuts the text off at its width.
	for _, o := range e.GetObstacles() {
		p.bars = append(p.bars, "  "+output.Safe(o.GetTenant()+": "+o.GetText()))
	}
	return p
}

// countsText counts an evacuation's tenants, as in "310 tenants moved, 890 left (24 moving)".
func countsText(e *pb.Evacuation) string {
	var parts []string
	add := func(n int64, state string) {
		if n > 0 {
			parts = append(parts, display.Number(n)+" "+state)
		}
	}
	add(e.GetTenantsMoving(), "moving")
	add(e.GetTenantsHeld(), "held")
	add(e.GetTenantsUnplaceable(), "without a target")

	text := fmt.Sprintf("%s moved, %s left",
		display.Count(e.GetTenantsMoved(), "tenant", "tenants"), display.Number(e.GetTenantsLeft()))
	if len(parts) > 0 {
		text += " (" + strings.Join(parts, ", ") + ")"
	}
	return text
}

func timeLeftText(e *pb.Evacuation) string {
	return output.Duration(max(time.Second, e.GetTimeLeft().AsDuration().Round(time.Second)))
}

// obstacleText returns a clause about an evacuation's first obstacle, or "" if it has none.
func obstacleText(e *pb.Evacuation) string {
	if len(e.GetObstacles()) == 0 {
		return ""
	}

	first := e.GetObstacles()[0]
	text := "; " + output.Safe(first.GetTenant()+": "+first.GetText())
	if first.GetKind() == "held" && migrate.HoldKindOf(first.GetText()) != migrate.HoldDigest {
		text += " (repeat fairlead cell evacuate to resume held moves)"
	}
	return text
}

// movesText returns a clause about the first few moves, or "" if there are none.
func movesText(moving []*pb.Migration) string {
	if len(moving) == 0 {
		return ""
	}

	named := cli.TextsOf(moving[:min(len(moving), movesNamed)], func(m *pb.Migration) string {
		return output.Safe(m.GetTenant()) + " " + moveview.State(m.GetState())
	})
	if more := len(moving) - len(named); more > 0 {
		named = append(named, fmt.Sprintf("and %d more", more))
	}
	return "; migrating: " + strings.Join(named, ", ")
}

func moveBars(now time.Time, moving []*pb.Migration) []string {
	return cli.TextsOf(moving[:min(len(moving), movesDrawn)], func(m *pb.Migration) string {
		return fmt.Sprintf("  %-*s %s  to %s, %s",
			moveview.NameWidth, output.Cut(output.Safe(m.GetTenant()), moveview.NameWidth),
			moveview.Bar(moveview.Done(moveview.Steps(now, m))),
			output.Safe(m.GetTarget()), moveview.Line(m))
	})
}
