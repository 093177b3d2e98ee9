// Package statuscmd implements the monitoring commands: explain, status, top, problem, incident, cost,
// console, health, debug, tenant health and the measures subcommands of tenant, plan and cell.
// Start with status.go.
package statuscmd

import (
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// AddSubcommands adds this package's subcommands of tenant, plan and cell, which root must have.
func AddSubcommands(a *cli.App, root *cobra.Command) {
	cli.Subcommand(root, "tenant").AddCommand(
		cli.Hidden(tenantHealthCommand(a)), tenantMeasuresCommand(a))
	cli.Subcommand(root, "plan").AddCommand(planMeasuresCommand(a))
	cli.Subcommand(root, "cell").AddCommand(cellMeasuresCommand(a))
}
