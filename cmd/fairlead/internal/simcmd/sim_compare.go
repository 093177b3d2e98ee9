package simcmd

import (
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/report"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

func simCompareCommand(a *cli.App) *cobra.Command {
	var input SimInput
	var scenario, out string
	format := cli.NewFormatFlag(cli.FormatCSV)
	cmd := a.Command(cli.Spec{
		Use:   "compare BEFORE AFTER --scenario SCENARIO|FILE",
		Short: "Compare two policies tenant by tenant",
		Long: `Replay the same workload under two policies, and show how each tenant's p50 wait,
p95 wait and completion time change. Tenants that lose are listed first.

BEFORE and AFTER are policy names or policy files, as for "fairlead sim run". The workload is a
scenario or a trace. Whether a tenant gains is decided by the first of these that differs:
completed jobs, p95 wait, p50 wait, completion time.`,
		Example: `  fairlead sim compare fifo fairlead --scenario quiet-and-bulk-500ms
  fairlead sim compare today.yaml proposed.yaml --scenario yesterday.csv -o csv`,
		Complete: cli.FirstArguments(2, cli.CompleteWordsAndFiles(sim.Policies()...)),
		Local: func(cmd *cobra.Command, args []string, l *config.Loaded) error {
			form, err := format.Resolve(cmd, out, l.Config.Client.Output)
			if err != nil {
				return err
			}
			if scenario == "" {
				return failure.Usagef("specify a name from fairlead sim list or a file, such as "+
					"--scenario quiet-and-bulk-500ms", "--scenario is missing")
			}
			s, err := loadScenario(a, cmd, scenario, &input)
			if err != nil {
				return err
			}
			printNotes(a, s, cli.FormatCSV) // no format of this command includes the notes
			var sums []*report.Summary
			if err := simulateAll(cmd.Context(), a, s, args, func(run *sim.Run) {
				sums = append(sums, report.Summarise(run))
			}); err != nil {
				return err
			}
			c := report.Compare(sums[0], sums[1])
			table := func() string { return c.Table(tableOptions(a, s, form)) }
			files, err := render(s.Name+"-compared", form, c, table)
			if err != nil {
				return err
			}
			return writeOutput(a, out, files)
		},
	})
	f := cmd.Flags()
	f.StringVar(&scenario, "scenario", "",
		"`workload` to replay: a built-in scenario, a scenario file or a trace")
	input.add(cmd)
	format.Add(cmd)
	f.StringVar(&out, "out", "", "`file` or directory to write to (default: standard output)")
	cli.CompleteFlag(cmd, "scenario", cli.CompleteWordsAndFiles(sim.Builtins()...))
	return cmd
}
