package statuscmd

import (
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
	cmd := &cobra.Command{
		Use: "metrics", Short: "Compare waits, work, rejections and cost by plan",
		Long: `Show, for the tenants of each plan in all cells, how long their jobs waited, their
share of the completed jobs and of the cost, and how many of their jobs the cells rejected. A cell's
figures restart when it elects a new leader. The exit code is 3 if a cell is missing.

For cost in money, use fairlead cost report --by plan.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead plan metrics\n  fairlead plan metrics --window 24h -o wide",
		Args:    cli.Arguments(false),
	}
	checkedWindow := windowFlag(cmd, time.Hour)
	cli.CellFlag(cmd, &req.Cell, "show only this `cell`")
	cmd.RunE = a.WithSession(cli.RoleAdmin,
		func(cmd *cobra.Command, _ []string, s *cli.Session) (err error) {
			if req.Window, err = checkedWindow(); err != nil {
				return err
			}
			m, err := cli.Call(cmd.Context(), s, "get the plans' metrics", s.Incidents.ListPlanMeasures, req)
			if err != nil {
				return err
			}
			if err := printPlanMeasures(a, s.Out, m); err != nil || len(m.GetMissingCells()) == 0 {
				return err
			}
			return &failure.Problem{
				Code:   failure.Unreachable,
				What:   "the figures are missing " + strings.Join(m.GetMissingCells(), ", "),
				Remedy: "see why with: " + display.Command("status"),
			}
		})
	return cmd
}

func printPlanMeasures(a *cli.App, p *output.Printer, m *pb.ListPlanMeasuresResponse) error {
	if !p.Human() && p.Format != output.FormatName {
		return p.Object("", m)
	}
	list := output.NewList(p, output.View[*pb.PlanMeasures]{
		Name: (*pb.PlanMeasures).GetPlan,
		Columns: output.Columns(
			"PLAN", "[SUBMITTED]", "REJECTED", "WAIT P50", "WAIT P95", "[WAIT P99]", "LATE", "SUCCEEDED",
			"SHARE", "FAILED", "COST", "COST SHARE",
		),
		Row: func(x *pb.PlanMeasures) []string {
			return []string{
				output.Safe(x.GetPlan()), cli.Decimal(x.GetSubmitted()), cli.Decimal(x.GetRejected()),
				output.ProtoDuration(x.GetWaitP50()), output.ProtoDuration(x.GetWaitP95()),
				output.ProtoDuration(x.GetWaitP99()), cli.Decimal(x.GetLate()), cli.Decimal(x.GetSucceeded()),
				output.Share(x.GetCompletedShare()), cli.Decimal(x.GetFailed()),
				cli.UnitOf(m.GetCostUnit()).Text(x.GetCost()), output.Share(x.GetCostShare()),
			}
		},
	})
	if err := list.Add(m.GetPlans()...); err != nil {
		return err
	}
	if m.GetStartTime() != nil && p.Human() {
		a.Notef("Since %s. WAIT and LATE omit jobs that are still waiting; fairlead status has those.",
			cli.UTCText(m.GetStartTime().AsTime()))
	}
	return list.Close()
}
