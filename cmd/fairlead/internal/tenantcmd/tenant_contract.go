package tenantcmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/contractview"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func tenantContractCommand(a *cli.App) *cobra.Command {
	req := &pb.GetContractRequest{}
	cmd := a.QueryCommand(cli.Spec{
		Use: "contract [TENANT]", Short: "Show a tenant's SLO report",
		Long: `Show a tenant's SLOs and guarantees, the number of hours in which each was met, and
the cause of each missed hour. The report also shows the tenant's cost, the resources that it
shares with others, and what is not enforced. It is built from the current policy and the cells'
records; an hour without records counts as unknown.

TENANT defaults to the API key's own tenant. -o wide lists every day and every missed hour.

The report is the same for every reader, and names no other tenant.

Requires an API key with the read, operate or admin scope.`,
		Example: "  fairlead tenant contract acme\n" +
			"  fairlead tenant contract acme --days 7 --price slot_hour=0.04",
		Flags: addPriceFlag,
		Check: func(cmd *cobra.Command, _ []string) (err error) {
			req.SlotHourMicros, err = givenPrice(cmd)
			return cmp.Or(err,
				cli.InvalidIf(req.Days < 1, "--days", "use a number from 1 to 62", "is %d",
					req.Days))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			c, err := cli.Call(ctx, s, "get the contract", s.Contracts.GetContract, req)
			if err != nil {
				return err
			}
			return contractview.Contract(s.Out, c)
		},
	})
	cmd.Flags().Int32Var(&req.Days, "days", 30, "number of `days` to report, from 1 to 62")
	return cmd
}

func addPriceFlag(cmd *cobra.Command) {
	cmd.Flags().String("price", "",
		"price of a slot, as `slot_hour=amount` (default: the server's price setting)")
}

// givenPrice returns the value of --price in millionths, or 0.
func givenPrice(cmd *cobra.Command) (int64, error) {
	if !cmd.Flags().Changed("price") {
		return 0, nil
	}
	price, err := costing.ParsePrice("--price", cmd.Flag("price").Value.String())
	return int64(price), err
}
