// Package simcmd implements the sim command, which runs the simulator, captures traces and
// calculates capacity. Start with sim_run.go.
package simcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// SimCommand returns fairlead sim.
func SimCommand(a *cli.App) *cobra.Command {
	return cli.Group("sim", "Simulate scheduling policies and calculate shares",
		`The simulator replays a workload on a virtual clock under several scheduling policies:
FIFO, round robin, and the scheduler that cells run. The workload is a built-in scenario, your own
scenario, or a trace from a cell or another system. The same input always produces the same
output.

"allocate", "in-flight" and "isolation" are calculators. Only "capture" contacts a server.`,
		`  fairlead sim list
  fairlead sim run quiet-and-bulk-500ms --policy fifo --policy capped-rr --policy fairlead
  fairlead sim compare fifo fairlead --scenario yesterday.csv`,
		simListCommand(a), simShowCommand(a), SimRunCommand(a), simCompareCommand(a),
		simCaptureCommand(a), simAllocateCommand(a), simIsolationCommand(a), simFlightCommand(a))
}

func simListCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "list", Short: "List the built-in scenarios",
		Long:    "List the built-in scenarios, which are published workloads with known results.",
		Example: "  fairlead sim list\n  fairlead sim list -o name",
		Local: func(_ *cobra.Command, _ []string, l *config.Loaded) error {
			if err := printScenarios(a.Printer(l)); err != nil {
				return err
			}
			a.HintCommand("sim run", sim.Builtins()[1])
			return nil
		},
	})
}

// scenarioView is a scenario in the machine-readable formats.
type scenarioView struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
}

func printScenarios(p *output.Printer) error {
	var views []scenarioView
	table := output.NewTable("SCENARIO", "DESCRIPTION")
	for _, name := range sim.Builtins() {
		views = append(views, scenarioView{Name: name, Summary: sim.BuiltinSummary(name)})
		table.Add(name, sim.BuiltinSummary(name))
	}
	return p.Items(sim.Builtins(), views, table)
}

func simShowCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "show SCENARIO", Short: "Print a built-in scenario as YAML",
		Long: `Print a built-in scenario as a starting point for your own. A scenario defines the
workers, the cohorts of tenants, their jobs' arrival and run times, and the settings of the
fairlead policy.`,
		Example: "  fairlead sim show quiet-and-bulk-500ms > mine.yaml\n" +
			"  fairlead sim run mine.yaml",
		Complete: cli.CompleteWords(sim.Builtins()...),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := sim.BuiltinText(args[0])
			if err != nil {
				return unknownScenario(args[0])
			}
			if _, err := a.Out.Write(text); err != nil {
				return fmt.Errorf("writing the scenario: %w", err)
			}
			return nil
		},
	})
}

// The charts of a simulation.
const (
	pictureTimeline = "timeline" // slot occupancy and waiting jobs over time
	pictureWaits    = "waits"    // the distribution of waits
	pictureShares   = "shares"   // how many slots each tenant held
)

func pictures() []string { return []string{pictureTimeline, pictureWaits, pictureShares} }
