package tenantcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/contractview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func tenantContractCommand(a *cli.App) *cobra.Command {
	cmd := a.Command(cli.Spec{
		Use: "contract [TENANT]", Short: "Show a tenant's SLO report",
		Long: `Show a tenant's SLOs and guarantees, the number of hours in which each was met, and
the cause of each missed hour. The report also shows the tenant's cost, the resources that it
shares with others, and what is not enforced. It is built from the current policy and the cells'
records; an hour without records counts as unknown.

TENANT defaults to the API key's own tenant. -o wide lists every day and every missed hour.

Requires an API key with the read, operate or admin scope. Only the last two reveal other tenants'
names.`,
		Example: "  fairlead tenant contract acme\n" +
			"  fairlead tenant contract acme --days 7 --price slot_hour=0.04",
		Complete: a.CompleteOne(cli.TenantNames),
	})
	req, price := &pb.GetContractRequest{}, priceFlag(cmd)
	cmd.Flags().Int32Var(&req.Days, "days", 30, "number of `days` to report, from 1 to 62")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if req.SlotHourMicros, err = price(); err != nil {
			return err
		}
		if req.Days < 1 {
			return failure.Usagef("use a number from 1 to 62", "--days is %d", req.Days)
		}
		ask := func(ctx context.Context, s *cli.Session) (*pb.GetContractResponse, error) {
			return cli.Call(ctx, s, "get the contract", s.Contracts.GetContract, req)
		}
		return cli.QueryTenant(a, cmd, args, ask, contractview.Contract)
	}
	return cmd
}

// priceFlag adds --price, and returns a function that returns its value in millionths, or 0.
func priceFlag(cmd *cobra.Command) func() (int64, error) {
	text := cmd.Flags().String("price", "",
		"price of a slot, as `slot_hour=amount` (default: the server's price setting)")
	return func() (int64, error) {
		if !cmd.Flags().Changed("price") {
			return 0, nil
		}
		price, err := costing.ParsePrice("--price", *text)
		return int64(price), err
	}
}
