package simcmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/plan"
)

func simIsolationCommand(a *cli.App) *cobra.Command {
	var s plan.Sharding
	c := a.Command(cli.Spec{
		Use: "isolation", Short: "Calculate how well shuffle sharding isolates tenants",
		Long: `Calculate the overlap between shuffle shards. In shuffle sharding, each tenant is
assigned a small random subset of the workers or queues. A tenant that overloads or crashes its
shard fully affects only tenants with the same shard, which is rare.

With --heavy, the command also calculates the probability that a tenant is blocked, because each
of its workers is in the shard of at least one heavy tenant. No server is needed.`,
		Example: `  fairlead sim isolation --workers 100 --hand 5 --tenants 1000
  fairlead sim isolation --workers 64 --hand 8 --heavy 4 -o json`,
		Local: func(_ *cobra.Command, _ []string, l *config.Loaded) error {
			if s.Tenants < 0 {
				return failure.Usagef("specify the total number of tenants, or 0 to skip that calculation",
					"--tenants is %d, below 0", s.Tenants)
			}
			isolation, err := s.Isolation()
			if err != nil {
				return err
			}
			return printPlan(a.Printer(l), isolation)
		},
	})
	c.Flags().IntVar(&s.Workers, "workers", 0, "total `number` of workers or queues")
	c.Flags().IntVar(&s.Hand, "hand", 0, "shard size: the `number` of workers per tenant")
	c.Flags().IntVar(&s.Tenants, "tenants", 0,
		"`number` of tenants, to calculate how many have overlapping shards")
	c.Flags().IntVar(&s.Heavy, "heavy", 0, "`number` of tenants that saturate their shards")
	return c
}

// flightFlags are the flags of sim in-flight.
type flightFlags struct {
	rate  string
	times []time.Duration
	limit int64
}

func simFlightCommand(a *cli.App) *cobra.Command {
	var f flightFlags
	c := a.Command(cli.Spec{
		Use: "in-flight", Short: "Calculate the number of jobs in flight at a given rate",
		Long: `Calculate the number of jobs in flight with Little's law: jobs started per second
times seconds per job. When a downstream service slows down, this number grows in proportion. A
concurrency cap (a tenant's --running-max or a concurrency key) limits it for any job duration,
and a rate limit does not. No server is needed.`,
		Example: "  fairlead sim in-flight --arrival-rate 100 --time 50ms --time 5s --cap 10",
		Local: func(_ *cobra.Command, _ []string, l *config.Loaded) error {
			rate, err := parseAmountFlag("--arrival-rate", f.rate)
			if err != nil {
				return err
			}
			if f.rate == "" || len(f.times) == 0 {
				return failure.Usagef("specify --arrival-rate and one or more --time flags",
					"a rate and a duration are required")
			}

			flights, err := plan.NewFlights(rate, f.times, f.limit)
			if err != nil {
				return err
			}
			return printPlan(a.Printer(l), flights)
		},
	})
	c.Flags().StringVar(&f.rate, "arrival-rate", "", "number of `jobs` that start per second")
	c.Flags().DurationSliceVar(&f.times, "time", nil,
		"`duration` of a job; repeat to compare several")
	c.Flags().Int64Var(&f.limit, "cap", 0, "maximum `number` of jobs in flight (default: no limit)")
	return c
}
