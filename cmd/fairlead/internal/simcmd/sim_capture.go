package simcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// captureFlags are the flags of sim capture.
type captureFlags struct {
	period    cli.PeriodFlags
	from      cli.AgoValue
	form      *cli.EnumValue
	out, cell string
	retained  bool
}

func simCaptureCommand(a *cli.App) *cobra.Command {
	c := captureFlags{
		form: cli.NewEnum(string(trace.FormCSV), []string{string(trace.FormCSV), string(trace.FormJSONL)}),
	}
	cmd := a.Command(cli.Spec{
		Use: "capture", Short: "Export a cell's recent workload as a trace",
		Long: `Write a trace from a cell's flight recorder, which covers about the last day. The
trace has the cell's slots and, for each attempt, the tenant, arrival time, run time, cost, class,
operation, priority, concurrency keys and deadline. It has no payloads, results or labels.

--since selects the jobs that arrived in the period. --from also includes jobs that were already
waiting or running at its start. Unfinished jobs get the average run time of their operation. The
command reports their number, and any gaps in the recording, on standard error.

Replay the trace with "fairlead sim run", or compare policies on it with "fairlead sim compare".

Requires an API key with the operate scope.`,
		Example: `  fairlead sim capture --since 24h --out yesterday.csv
  fairlead sim capture --from 3h --until 2h --cell cell-a --out incident.csv
  fairlead sim capture | fairlead sim run - --policy fifo --policy fairlead`,
		RunE: func(cmd *cobra.Command, _ []string) error { return runCapture(a, cmd, &c) },
	})
	f := cmd.Flags()
	f.VarP(c.form, "output", "o", "output `format`: "+cli.CommaList(c.form.Valid))
	f.StringVar(&c.out, "out", "", "`file` or directory to write to (default: standard output)")
	f.BoolVar(&c.retained, "retained", false,
		"use the finished jobs that the cell retains instead of the flight recorder")
	c.period.Add(cmd, "capture jobs that arrived since this `time`, date or duration ago")
	f.Var(&c.from, "from",
		"like --since, but include jobs that were waiting or running at that `time`")
	cli.CellFlag(cmd, &c.cell, "`cell` to capture, if there are several")
	return cmd
}

func runCapture(a *cli.App, cmd *cobra.Command, c *captureFlags) error {
	if byName := cli.FormatOf(c.out, c.form.Valid); byName != "" && !cmd.Flags().Changed("output") {
		c.form.Value = byName
	}

	if c.from.Given {
		if c.period.Since.Given {
			return failure.Usagef("specify only one of them",
				"--from and --since cannot be combined")
		}
		c.period.Since = c.from
	}
	from, to, err := c.period.Bounds(a.Now())
	if err != nil {
		return err
	}

	s, err := a.ConnectCell(cmd, cli.RoleAdmin, c.cell)
	if err != nil {
		return err
	}

	write := func(w io.Writer) error {
		req := &pb.CaptureTraceRequest{From: from, To: to, PageSize: cli.PageSizeMax}
		return writeTrace(cmd.Context(), s, c, req, w)
	}
	if c.out == "" {
		return write(a.Out)
	}

	path, err := outputPath(c.out, "trace."+c.form.Value)
	if err != nil {
		return err
	}
	if err := cli.WriteFileAtomic(path, write); err != nil {
		return err
	}

	a.Notef("Wrote %s.", path)
	a.HintCommand("sim run", path)
	return nil
}

// writeTrace writes a trace from the flight recorder, or else from the jobs that the cell retains.
func writeTrace(
	ctx context.Context, s *cli.Session, c *captureFlags, req *pb.CaptureTraceRequest, w io.Writer,
) error {
	form := trace.Form(c.form.Value)
	if !c.retained {
		out := trace.NewWriter(w, form, true)
		summary, err := readRecording(ctx, s, replay.Window{
			From: cli.InstantOrZero(req.From), To: cli.InstantOrZero(req.To), Backlog: c.from.Given,
		}, out)
		noteRecording(s.App, &summary)

		switch {
		case errors.Is(err, errNoRecorder):
		case err != nil:
			return err
		case summary.Jobs == 0:
			return nothingToCapture()
		default:
			return out.Flush()
		}
	}

	jobs, err := capture(ctx, s, req)
	if err != nil {
		return err
	}
	if !c.retained {
		s.Notef("The cell has no flight recorder, so the trace has only the finished jobs that " +
			"it retains.")
	}
	if form == trace.FormJSONL {
		return trace.WriteJSONL(w, jobs)
	}
	return trace.WriteCSV(w, jobs)
}

func nothingToCapture() error {
	return failure.New(failure.NotFound, "no jobs to capture").
		Because("the cell has no record of jobs in that period").
		Fix("use an earlier --since, or check the cell with: fairlead status")
}

// capture returns the finished jobs that a cell retains, with times relative to the first arrival.
func capture(
	ctx context.Context, s *cli.Session, req *pb.CaptureTraceRequest,
) ([]trace.Job, error) {
	c := captured{}
	shown := s.Now()
	for resp, err := range cli.CallPages(ctx, s, "capture the trace", s.Status.CaptureTrace, req) {
		if err != nil {
			return nil, err
		}

		for _, r := range resp.GetRecords() {
			if err := c.add(r); err != nil {
				return nil, err
			}
		}

		if now := s.Now(); s.Interactive && now.Sub(shown) >= cli.ProgressDelay {
			shown = now
			s.Notef("%d jobs so far", len(c.jobs))
		}
	}

	if c.omitted > 0 {
		s.Notef("Omitted %d of %d jobs, which have not finished running.", c.omitted,
			c.omitted+len(c.jobs))
	}
	if len(c.jobs) == 0 {
		return nil, nothingToCapture()
	}

	trace.Sort(c.jobs)
	return c.jobs, nil
}

// captured accumulates a trace page by page.
type captured struct {
	catalogue trace.Catalogue
	jobs      []trace.Job
	first     time.Time // the arrival of the first job
	omitted   int       // the number of omitted jobs
}

// add adds a record, or omits it if it has no run to replay. Pages arrive in the order in which
// jobs were accepted.
func (c *captured) add(r *pb.TraceRecord) error {
	if r.GetFinish() == nil || r.GetRun().AsDuration() <= 0 {
		c.omitted++
		return nil
	}

	class, err := cell.ParseClass("", cli.ClassText(r.GetClass()))
	if err != nil {
		return fmt.Errorf("the cell has jobs of a class that this version does not know: %v",
			r.GetClass())
	}

	arrival := r.GetArrival().AsTime()
	if c.first.IsZero() {
		c.first = arrival
	}

	j := trace.Job{
		Traits: c.catalogue.Traits(trace.Traits{
			Tenant: r.GetTenant(), Organization: r.GetOrganization(), Class: class,
			Operation: cell.Operation(r.GetOperation()), Cohort: r.GetTenant(),
			Scheduling: capturedScheduling(r),
		}),
		ID: len(c.jobs), Arrival: max(0, arrival.Sub(c.first)), Service: r.GetRun().AsDuration(),
		Cost: min(cell.Cost(r.GetDeclaredCost()), cell.CostMax), Actual: min(cell.Cost(r.GetCost()), cell.CostMax),
	}
	if r.GetDeadline() != nil {
		j.Deadline = max(j.Arrival, r.GetDeadline().AsTime().Sub(c.first))
	}

	c.jobs = append(c.jobs, j)
	return nil
}

// capturedScheduling returns a captured job's scheduling fields.
func capturedScheduling(r *pb.TraceRecord) cell.Scheduling {
	s := cell.Scheduling{
		Priority: r.GetPriority(), Preemptible: r.GetPreemptible(), Sidelined: r.GetSidelined(),
	}
	for _, k := range r.GetConcurrencyKeys() {
		s.Keys = append(s.Keys, cell.ConcurrencyKey{Key: k.GetKey(), Max: k.GetMax()})
	}
	return s
}
