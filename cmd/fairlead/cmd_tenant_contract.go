package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/costing"
	"github.com/fairlead/fairlead/cmd/fairlead/contractview"
	"github.com/fairlead/fairlead/cmd/fairlead/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (a *app) tenantContractCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "contract [TENANT]", Short: "Show what a tenant is promised, and what it got",
		Long: `Contract shows a tenant's promises and in how many hours each was kept, each missed
hour with its cause, what the tenant costs, what it shares with whom, and what nothing enforces.
It is written from the live policy and the cells' records. An hour without records is unknown.

Without TENANT it shows the key's own tenant. It needs a key with the scope read, operate or admin.
Only the last two are told other tenants' names. -o wide adds every day and every missed hour.`,
		Example: "  fairlead tenant contract acme\n" +
			"  fairlead tenant contract acme --days 7 --price slot_hour=0.04",
		Args: optionalArgument("TENANT"), ValidArgsFunction: a.completeOne(tenantNames),
	}
	req, price := &pb.GetContractRequest{}, priceFlag(cmd)
	cmd.Flags().Int32Var(&req.Days, "days", 30, "how many `days` to look back, 1 to 62")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if req.SlotHourMicros, err = price(); err != nil {
			return err
		}
		if req.Days < 1 {
			return failure.Usagef("give 1 to 62", "--days is %d", req.Days)
		}
		ask := func(ctx context.Context, s *session) (*pb.GetContractResponse, error) {
			return call(ctx, s, "get the contract", s.contracts.GetContract, req)
		}
		return askOfTenant(a, cmd, args, ask, contractview.Contract)
	}
	return cmd
}

// priceFlag adds --price, and returns a function that returns its value in millionths, or 0.
func priceFlag(cmd *cobra.Command) func() (int64, error) {
	text := cmd.Flags().String("price", "",
		"what a slot costs, as `slot_hour=amount`; default the server's setting price")
	return func() (int64, error) {
		if !cmd.Flags().Changed("price") {
			return 0, nil
		}
		price, err := costing.ParsePrice("--price", *text)
		return int64(price), err
	}
}
