package statuscmd

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/measureview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// windowFlag is --window.
type windowFlag struct{ *cli.DurationValue }

func (w windowFlag) add(cmd *cobra.Command) {
	cmd.Flags().Var(w, "window", "time window: 1m, 5m, 1h or 24h")
	cli.CompleteFlag(cmd, "window", cli.CompleteWords("1m", "5m", "1h", "24h"))
}

func (w windowFlag) check(cmd *cobra.Command, _ []string) error {
	return cmp.Or(measure.CheckWindow("--window", w.Value), cli.NotEmpty(cmd, "cell"))
}

func tenantMeasuresCommand(a *cli.App) *cobra.Command {
	window := windowFlag{cli.NewDuration(5 * time.Minute)}
	return a.QueryCommand(cli.Spec{
		Use: "metrics [TENANT]", Short: "Show a tenant's wait times and SLO metrics",
		Long: `Show whether a tenant meets its SLOs, how long its jobs waited and ran, why they
waited, and how much of its share it received. TENANT defaults to the API key's own tenant. The
metrics restart when the cell elects a new leader, and the output shows their start time.

Requires an API key with the read, operate or admin scope. Only the last two reveal which other
tenant caused a wait.`,
		Example: "  fairlead tenant metrics acme\n" +
			"  fairlead tenant metrics acme --window 24h -o wide",
		Flags: window.add, Check: window.check,
		Run: func(ctx context.Context, s *cli.Session) error {
			m, err := cli.Call(ctx, s, "get the tenant's metrics", s.Measures.GetTenantMeasures,
				&pb.GetTenantMeasuresRequest{Window: durationpb.New(window.Value)})
			if err != nil {
				return err
			}
			return measureview.Tenant(s.Out, m)
		},
	})
}

func cellMeasuresCommand(a *cli.App) *cobra.Command {
	window := windowFlag{cli.NewDuration(5 * time.Minute)}
	return a.AdminCommand(cli.Spec{
		Use: "metrics [CELL]", Short: "Show a cell's wait times, SLO metrics and slot demand",
		Long: `Show, for each class, the fraction of jobs that started on time and the fraction of
tenants that met their SLO. The first can look healthy while a small tenant is affected. The
output also includes wait times, lent and borrowed slots, and the number of slots needed to meet
every SLO. CELL is optional if there is only one cell.

Requires an API key with the operate or admin scope.`,
		Example:  "  fairlead cell metrics\n  fairlead cell metrics cell-a --window 1h -o json",
		Complete: a.CompleteOne(cli.CellNames),
		Cell:     "`cell` to show, as an alternative to the argument",
		Flags:    window.add, Check: window.check,
		Run: func(ctx context.Context, s *cli.Session) error {
			cells, err := cli.ActiveCells(ctx, s, cmp.Or(s.Arg, s.Cell))
			if err != nil {
				return err
			}
			if len(cells) > 1 {
				return failure.Usagef("specify one of "+strings.Join(cells, ", "),
					"the cluster has several cells")
			}
			req := &pb.GetCellMeasuresRequest{Window: durationpb.New(window.Value)}
			m, err := cli.Call(cli.ForCell(ctx, cells[0]), s, "get the cell's metrics",
				s.Measures.GetCellMeasures, req)
			if err != nil {
				return err
			}
			return measureview.Cell(s.Out, m)
		},
	})
}

func planMeasuresCommand(a *cli.App) *cobra.Command {
	window := windowFlag{cli.NewDuration(time.Hour)}
	return a.AdminCommand(cli.Spec{
		Use: "metrics", Short: "Compare waits, work, rejections and cost by plan",
		Long: `Show, for the tenants of each plan in all cells, how long their jobs waited, their
share of the completed jobs and of the cost, and how many of their jobs the cells rejected. A cell's
figures restart when it elects a new leader. The exit code is 3 if a cell is missing.

For cost in money, use fairlead cost report --by plan.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead plan metrics\n  fairlead plan metrics --window 24h -o wide",
		Cell:    "show only this `cell`",
		Flags:   window.add, Check: window.check,
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.ListPlanMeasuresRequest{Cell: s.Cell, Window: durationpb.New(window.Value)}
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
		},
	})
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
