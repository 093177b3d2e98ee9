package statuscmd

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/measureview"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// windowFlag adds --window, and returns a function that validates and returns its value.
func windowFlag(cmd *cobra.Command, usual time.Duration) func() (*durationpb.Duration, error) {
	window := cli.NewDuration(usual)
	cmd.Flags().Var(window, "window", "time window: 1m, 5m, 1h or 24h")
	cli.CompleteFlag(cmd, "window", cli.CompleteWords("1m", "5m", "1h", "24h"))
	return func() (*durationpb.Duration, error) {
		return durationpb.New(window.Value), measure.CheckWindow("--window", window.Value)
	}
}

func tenantMeasuresCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "metrics [TENANT]", Short: "Show a tenant's wait times and SLO metrics",
		Long: `Show whether a tenant meets its SLOs, how long its jobs waited and ran, why they
waited, and how much of its share it received. TENANT defaults to the API key's own tenant. The
metrics restart when the cell elects a new leader, and the output shows their start time.

Requires an API key with the read, operate or admin scope. Only the last two reveal which other
tenant caused a wait.`,
		Example: "  fairlead tenant metrics acme\n" +
			"  fairlead tenant metrics acme --window 24h -o wide",
		Complete: a.CompleteOne(cli.TenantNames),
	})
	checkedWindow := windowFlag(cmd, 5*time.Minute)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		window, err := checkedWindow()
		if err != nil {
			return err
		}
		ask := func(ctx context.Context, s *cli.Session) (*pb.GetTenantMeasuresResponse, error) {
			return cli.Call(ctx, s, "get the tenant's metrics", s.Measures.GetTenantMeasures,
				&pb.GetTenantMeasuresRequest{Window: window})
		}
		return cli.QueryTenant(a, cmd, args, ask, measureview.Tenant)
	}
	return cmd
}

func cellMeasuresCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "metrics [CELL]", Short: "Show a cell's wait times, SLO metrics and slot demand",
		Long: `Show, for each class, the fraction of jobs that started on time and the fraction of
tenants that met their SLO. The first can look healthy while a small tenant is affected. The
output also includes wait times, lent and borrowed slots, and the number of slots needed to meet
every SLO. CELL is optional if there is only one cell.

Requires an API key with the operate or admin scope.`,
		Example:  "  fairlead cell metrics\n  fairlead cell metrics cell-a --window 1h -o json",
		Complete: a.CompleteOne(cli.CellNames),
	})
	var named string
	cli.CellFlag(cmd, &named, "`cell` to show, as an alternative to the argument")
	checkedWindow := windowFlag(cmd, 5*time.Minute)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		window, err := checkedWindow()
		if err != nil {
			return err
		}
		s, err := a.Connect(cmd, cli.RoleAdmin)
		if err != nil {
			return err
		}
		cells, err := cli.ActiveCells(cmd.Context(), s, cmp.Or(append(args, named)...))
		if err != nil {
			return err
		}
		if len(cells) > 1 {
			return failure.Usagef("specify one of "+strings.Join(cells, ", "),
				"the cluster has several cells")
		}
		m, err := cli.Call(cli.WithHeader(cmd.Context(), wire.HeaderCell, cells[0]), s, "get the cell's metrics",
			s.Measures.GetCellMeasures, &pb.GetCellMeasuresRequest{Window: window})
		switch {
		case err != nil:
			return err
		case !s.Out.Human():
			return s.Out.Object(m.GetCell(), m)
		}
		return measureview.Cell(s.Out, m)
	}
	return cmd
}
