package statuscmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func planMeasuresCommand(a *cli.App) *cobra.Command {
	req := &pb.ListPlanMeasuresRequest{}
	cmd := a.Command(cli.Spec{
		Use: "metrics", Short: "Compare waits, work, rejections and cost by plan",
		Long: `Show, for the tenants of each plan in all cells, how long their jobs waited, their
share of the completed jobs and of the cost, and how many of their jobs the cells rejected. A cell's
figures restart when it elects a new leader. The exit code is 3 if a cell is missing.

For cost in money, use fairlead cost report --by plan.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead plan metrics\n  fairlead plan metrics --window 24h -o wide",
	})
	checkedWindow := windowFlag(cmd, time.Hour)
	cli.CellFlag(cmd, &req.Cell, "show only this `cell`")
	cmd.RunE = a.WithSession(cli.RoleAdmin,
		func(ctx context.Context, s *cli.Session) (err error) {
			if req.Window, err = checkedWindow(); err != nil {
				return err
			}
			m, err := cli.Call(ctx, s, "get the plans' metrics", s.Incidents.ListPlanMeasures, req)
			if err != nil {
				return err
			}
			if err := printPlanMeasures(s, m); err != nil || len(m.GetMissingCells()) == 0 {
				return err
			}
			return failure.New(failure.Unreachable,
				"the figures are missing "+strings.Join(m.GetMissingCells(), ", ")).
				Fix("see why with: " + display.Command("status"))
		})
	return cmd
}

func printPlanMeasures(s *cli.Session, m *pb.ListPlanMeasuresResponse) error {
	if !s.Out.Human() && s.Out.Format != output.FormatName {
		return s.Out.Object("", m)
	}
	name := (*pb.PlanMeasures).GetPlan
	view := output.NewView(name, func(x *pb.PlanMeasures, f *output.Fields) {
		f.Column("PLAN", x.GetPlan())
		f.Column("[SUBMITTED]", x.GetSubmitted())
		f.Column("REJECTED", x.GetRejected())
		f.Column("WAIT P50", output.ProtoDuration(x.GetWaitP50()))
		f.Column("WAIT P95", output.ProtoDuration(x.GetWaitP95()))
		f.Column("[WAIT P99]", output.ProtoDuration(x.GetWaitP99()))
		f.Column("LATE", x.GetLate())
		f.Column("SUCCEEDED", x.GetSucceeded())
		f.Column("SHARE", output.Share(x.GetCompletedShare()))
		f.Column("FAILED", x.GetFailed())
		f.Column("COST", cli.UnitOf(m.GetCostUnit()).Text(x.GetCost()))
		f.Column("COST SHARE", output.Share(x.GetCostShare()))
	})
	if err := output.WriteList(s.Out, view, m.GetPlans()); err != nil {
		return err
	}
	if m.GetStartTime() != nil && s.Out.Human() {
		s.Notef("Since %s. WAIT and LATE omit jobs that are still waiting; fairlead status "+
			"has those.",
			cli.UTCText(m.GetStartTime().AsTime()))
	}
	return nil
}
