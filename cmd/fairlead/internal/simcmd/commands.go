// Package simcmd implements the sim command, which runs the simulator, captures traces and
// calculates capacity. Start with sim_run.go.
package simcmd

import (
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// AddSubcommands adds this package's subcommands of plan, which root must have.
func AddSubcommands(a *cli.App, root *cobra.Command) {
	// The calculators were released as subcommands of plan.
	cli.Subcommand(root, "plan").AddCommand(
		cli.Hidden(planAllocateCommand(a)), cli.Hidden(planIsolationCommand(a)),
		cli.Hidden(planFlightCommand(a)),
	)
}
