// Package tenantcmd implements the commands that administer tenants: tenant, organization, key,
// plan, budget, quota, objective, apply and audit. Start with [AddCommands] and tenant.go.
package tenantcmd

import (
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// AddCommands adds the commands of this package to root.
func AddCommands(a *cli.App, root *cobra.Command) {
	root.AddCommand(
		tenantCommand(a), organizationCommand(a), keyCommand(a), planCommand(a),
		budgetCommand(a), quotaCommand(a), objectiveCommand(a), applyCommand(a),
		auditCommand(a), operationCommand(a),
	)
}
