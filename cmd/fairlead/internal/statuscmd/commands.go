// Package statuscmd implements the monitoring commands: status, top, problem, incident, cost,
// console, health, debug, tenant health and the measures subcommands of tenant, plan and cell.
// Start with [AddCommands] and status.go.
package statuscmd

import (
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// AddCommands adds the commands of this package to root.
func AddCommands(a *cli.App, root *cobra.Command) {
	root.AddCommand(
		statusCommand(a), topCommand(a), problemCommand(a), incidentCommand(a), costCommand(a),
		consoleCommand(a), healthCommand(a), debugCommand(a),
	)
	cli.Subcommand(root, "tenant").AddCommand(tenantHealthCommand(a), tenantMeasuresCommand(a))
	cli.Subcommand(root, "plan").AddCommand(planMeasuresCommand(a))
	cli.Subcommand(root, "cell").AddCommand(cellMeasuresCommand(a))
}
