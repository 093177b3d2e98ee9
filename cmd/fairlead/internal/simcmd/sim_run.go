package simcmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/report"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// simRun holds the flags of sim run.
type simRun struct {
	app       *cli.App
	input     SimInput
	format    *cli.FormatFlag
	policies  []string
	out       string
	tenants   bool
	jobs      bool
	objective *cli.DurationValue
	picture   *cli.EnumValue
	from, to  *cli.DurationValue
}

// SimRunCommand returns the sim run command.
func SimRunCommand(a *cli.App) *cobra.Command {
	r := &simRun{
		format: cli.NewFormatFlag(cli.FormatCSV, cli.FormatSVG), objective: cli.NewDuration(0),
		app: a, picture: cli.NewEnum(pictureTimeline, pictures()),
		from: cli.NewDuration(0), to: cli.NewDuration(0),
	}
	cmd := a.Command(cli.Spec{
		Use: "run SCENARIO|FILE", Short: "Replay a workload under one or more policies",
		Long: `Replay a scenario under each policy, and compare wait times, the bulk tenant's
completion time and slot utilization in one table.

SCENARIO is a name from "fairlead sim list", a scenario file (.yaml), or a trace (.csv, .jsonl or
.swf, optionally with .gz; - reads standard input). The output of Slurm's sacct -P works as is.
For other exports, map each column to read with --column, including optional ones such as priority.

A policy is a policy file or one of these names:

  fifo        first in, first out
  rr          round robin over tenants
  capped-rr   rr with at most 2 running jobs per tenant (capped-rr:5 for 5)
  drr         deficit round robin
  fairlead    the scheduler that cells run, with the scenario's settings
  off         the same with isolation: off, which holds no slots free

-o csv prints one line per cohort. --per-tenant adds a line per tenant, and --jobs prints a line
per job. -o svg draws the chart in --picture: timeline (who held each slot and who waited), waits
(wait times) or shares (each tenant's share). With --out, the file's extension selects the format,
and a directory receives all three charts.

With --slo, the table shows SLO compliance both across all jobs, which can hide an affected
tenant, and by tenant.`,
		Example: "  fairlead sim run quiet-and-bulk-500ms --policy fifo --policy capped-rr --policy " +
			"fairlead\n" +
			"  fairlead sim run quiet-and-bulk-500ms --out pictures/ -o svg\n" +
			"  fairlead sim run yesterday.csv --policy fairlead --per-tenant --slo 250ms\n" +
			"  fairlead sim run export.csv --column arrival=created_at --column run=duration:ms " +
			"--column tenant=customer\n" +
			"  fairlead sim run two-million-export --policy fairlead -o json",
		Args:     cli.Arguments(false, "SCENARIO"),
		Complete: cli.FirstArguments(1, cli.CompleteWordsAndFiles(sim.Builtins()...)),
		Local:    r.run,
	})
	f := cmd.Flags()
	f.StringSliceVar(&r.policies, "policy", []string{sim.PolicyFIFO, sim.PolicyFairlead},
		"`policy` to simulate; repeat to compare several")
	r.input.add(cmd)
	r.format.Add(cmd)
	f.StringVar(&r.out, "out", "", "`file` or directory to write to (default: standard output)")
	f.BoolVar(&r.tenants, "per-tenant", false, "also show each tenant")
	f.BoolVar(&r.jobs, "jobs", false, "with -o csv, print one line per job")
	f.Var(r.objective, "slo", "SLO: the time from arrival within which 99% of jobs should finish")
	f.Var(r.picture, "picture", "with -o svg, the chart to draw: "+cli.CommaList(pictures()))
	f.Var(r.from, "picture-start", "with -o svg, the start of the chart")
	f.Var(r.to, "picture-end", "with -o svg, the end of the chart (default: the end of the run)")
	cli.CompleteFlag(cmd, "policy", cli.CompleteWordsAndFiles(sim.Policies()...))
	return cmd
}

func (r *simRun) run(cmd *cobra.Command, args []string, l *config.Loaded) error {
	a := r.app
	format, err := r.format.Resolve(cmd, r.out, l.Config.Client.Output)
	if err != nil {
		return err
	}
	if err := r.check(cmd, format); err != nil {
		return err
	}

	s, err := loadScenario(a, cmd, args[0], &r.input)
	if err != nil {
		return err
	}

	var runs []*sim.Run
	var sums []*report.Summary
	whole := format == cli.FormatSVG || r.jobs
	printNotes(a, s, format)
	err = simulateAll(cmd.Context(), a, s, r.policies, func(run *sim.Run) {
		if whole {
			runs = append(runs, run)
		} else {
			sums = append(sums, report.Summarise(run))
		}
	})
	if err != nil {
		return err
	}

	var files []simFile
	if whole {
		files, err = r.perJobFiles(s, runs, format)
	} else {
		o := tableOptions(a, s, format)
		o.Tenants, o.Objective = r.tenants, r.objective.Value
		rep := report.New(sums, o)
		files, err = render(s.Name, format, rep, rep.Table)
	}

	if err != nil {
		return err
	}
	return writeOutput(a, r.out, files)
}

// check validates the combination of flags.
func (r *simRun) check(cmd *cobra.Command, format string) error {
	if r.jobs && format != cli.FormatCSV {
		return failure.Usagef("add -o csv", "--jobs requires CSV output")
	}

	for _, name := range []string{"picture", "picture-start", "picture-end"} {
		if cmd.Flags().Changed(name) && format != cli.FormatSVG {
			return failure.Usagef("add -o svg", "--%s applies to charts, and -o %s draws none", name,
				format)
		}
	}

	if len(r.policies) == 0 {
		return failure.Usagef("specify one of "+cli.CommaList(sim.Policies())+", or a policy file",
			"--policy is empty")
	}

	for _, f := range []struct {
		name string
		d    time.Duration
	}{{"slo", r.objective.Value}, {"picture-start", r.from.Value}, {"picture-end", r.to.Value}} {
		if f.d < 0 {
			return failure.Usagef("use a duration such as 250ms", "--%s is %v, below 0", f.name, f.d)
		}
	}

	if r.to.Value > 0 && r.to.Value <= r.from.Value {
		return failure.Usagef("use a later --picture-end",
			"--picture-end is %v, but must be after --picture-start, which is %v", r.to.Value, r.from.Value)
	}
	return nil
}

// simFile is one output file.
type simFile struct {
	name string // used if the output is a directory
	text []byte
}

// perJobFiles returns the output that shows every job: CSV, one chart, or all charts if the output
// is a directory.
func (r *simRun) perJobFiles(s *sim.Scenario, runs []*sim.Run, format string) ([]simFile, error) {
	if format == cli.FormatSVG {
		return r.charts(isFolder(r.out), s.Name, runs), nil
	}
	var b bytes.Buffer
	err := report.WriteJobs(&b, runs)
	return []simFile{{s.Name + "-jobs.csv", b.Bytes()}}, err
}

// summary is a report or a comparison.
type summary interface {
	JSON() ([]byte, error)
	CSV() ([]byte, error)
}

func tableOptions(a *cli.App, s *sim.Scenario, format string) report.Options {
	return report.Options{
		Wide: format == string(output.FormatWide), About: report.About(s), Width: a.Width(),
	}
}

// render returns a summary as one file in the requested format.
func render(name, format string, s summary, table func() string) ([]simFile, error) {
	switch format {
	case string(output.FormatTable), string(output.FormatWide):
		return []simFile{{name + ".txt", []byte(table())}}, nil
	case string(output.FormatJSON), string(output.FormatYAML):
		text, err := s.JSON()
		if err != nil {
			return nil, err
		}
		var b bytes.Buffer
		p := output.Printer{Out: &b, Format: output.Format(format)}
		err = p.Document(text)
		return []simFile{{name + "." + format, b.Bytes()}}, err
	default:
		text, err := s.CSV()
		return []simFile{{name + "." + format, text}}, err
	}
}

func (r *simRun) charts(folder bool, name string, runs []*sim.Run) []simFile {
	window := report.Window{From: r.from.Value, To: r.to.Value}
	draw := map[string]func() []byte{
		pictureTimeline: func() []byte { return report.Timeline(runs, window) },
		pictureWaits:    func() []byte { return report.Waits(runs) },
		pictureShares:   func() []byte { return report.Shares(runs, window) },
	}
	which := []string{r.picture.Value}
	if folder {
		which = pictures()
	}

	var files []simFile
	for _, p := range which {
		files = append(files, simFile{name + "-" + p + ".svg", draw[p]()})
	}
	return files
}

// writeOutput writes files to standard output, a file or a directory.
func writeOutput(a *cli.App, out string, files []simFile) error {
	for _, f := range files {
		if out == "" {
			if _, err := a.Out.Write(f.text); err != nil {
				return fmt.Errorf("writing the output: %w", err)
			}
			continue
		}

		path, err := outputPath(out, f.name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path, f.text, 0o644); err != nil {
			return cli.WriteError(path, err)
		}
		a.Notef("Wrote %s.", path)
	}
	return nil
}

// outputPath returns the file to write. If out is a directory, it is created and name is used.
func outputPath(out, name string) (string, error) {
	if !isFolder(out) {
		return out, nil
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return "", cli.WriteError(filepath.Clean(out), err)
	}
	return filepath.Join(out, name), nil
}

// isFolder reports whether a path is a directory or ends in a separator.
func isFolder(path string) bool {
	if strings.HasSuffix(path, "/") || strings.HasSuffix(path, string(filepath.Separator)) {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
