package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/display"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cmd/fairlead/failure"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// captureFlags are the flags of sim capture.
type captureFlags struct {
	period    periodFlags
	form      *enumValue
	out, cell string
	retained  bool
}

func (a *app) simCaptureCommand() *cobra.Command {
	c := captureFlags{
		form: newEnum(string(trace.FormCSV), []string{string(trace.FormCSV), string(trace.FormJSONL)}),
	}
	cmd := &cobra.Command{
		Use: "capture", Short: "Write what a running cell's tenants did as a trace",
		Long: `Capture reads a cell's flight recorder, which has about the last day, and writes a trace:
for each attempt whose it was, when it came, how long it ran, what it cost, its class, operation,
priority, keys and deadline, and the cell's slots. It has no payloads, results or labels. It needs a
key with the scope operate.

--from takes the period as it was, with the jobs that already waited or ran at its beginning.
--since leaves those out. Jobs that have not run to an end get the average run time of their
operation. Standard error says how many they are, and where the recording has gaps.

Replay the trace with fairlead sim run, and try another policy on it with fairlead sim compare.`,
		Example: `  fairlead sim capture --since 24h --out yesterday.csv
  fairlead sim capture --from 3h --to 2h --cell cell-a --out incident.csv
  fairlead sim capture | fairlead sim run - --policy fifo --policy fairlead`,
		Args: arguments(false),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.runCapture(cmd, &c) },
	}
	f := cmd.Flags()
	f.VarP(c.form, "output", "o", "`format`: "+joined(c.form.valid))
	f.StringVar(&c.out, "out", "", "`file` or folder to write to, instead of standard output")
	f.BoolVar(&c.retained, "retained", false,
		"take the ended jobs that the cell still keeps, instead of the flight recorder")
	c.period.add(cmd, "like --from `time`, but only jobs that came since then")
	cellFlag(cmd, &c.cell, "`cell` to capture, where there are several")
	return cmd
}

func (a *app) runCapture(cmd *cobra.Command, c *captureFlags) error {
	if byName := formatOf(c.out, c.form.valid); byName != "" && !cmd.Flags().Changed("output") {
		c.form.value = byName
	}
	from, to, err := c.period.bounds(a.now())
	if err != nil {
		return err
	}
	s, err := a.connectCell(cmd, roleAdmin, c.cell)
	if err != nil {
		return err
	}
	write := func(w io.Writer) error {
		req := &fairleadv1.CaptureTraceRequest{From: from, To: to, PageSize: pageSizeMax}
		return a.writeTrace(cmd.Context(), s, c, req, w)
	}
	path := c.out
	if path == "" {
		return write(a.out)
	}
	if isFolder(path) {
		if err := os.MkdirAll(path, 0o755); err != nil {
			return unwritable(path, err)
		}
		path = filepath.Join(path, "trace."+c.form.value)
	}
	if err := writeWhole(path, write); err != nil {
		return err
	}
	a.sayf("Wrote %s.", path)
	a.next("fairlead sim run %s", display.ShellWord(path))
	return nil
}

// writeTrace reads the flight recorder, or else the jobs that the cell still keeps.
func (a *app) writeTrace(
	ctx context.Context, s *session, c *captureFlags, req *fairleadv1.CaptureTraceRequest, w io.Writer,
) error {
	form := trace.Form(c.form.value)
	if !c.retained {
		out := trace.NewWriter(w, form, true)
		summary, err := a.readRecording(ctx, s, replay.Window{
			From: instantOrZero(req.From), To: instantOrZero(req.To), Backlog: c.period.from.set,
		}, out)
		a.tellRecording(&summary)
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
	jobs, err := a.capture(ctx, s, req)
	if err != nil {
		return err
	}
	if !c.retained {
		a.sayf("The cell has no flight recorder: these are only the ended jobs that it still keeps.")
	}
	if form == trace.FormJSONL {
		return trace.WriteJSONL(w, jobs)
	}
	return trace.WriteCSV(w, jobs)
}

func nothingToCapture() error {
	return &failure.Problem{
		Code: failure.NotFound, What: "there is no job to capture",
		Why:    "the cell knows of none that ran in that time",
		Remedy: "give an earlier --since, or see what there is with: fairlead status",
	}
}

// capture returns the ended jobs that a cell still keeps, with times since the first of them.
func (a *app) capture(ctx context.Context, s *session, req *fairleadv1.CaptureTraceRequest) ([]trace.Job, error) {
	c := captured{}
	shown := a.now()
	for {
		resp, err := call(ctx, s, "capture the trace", s.status.CaptureTrace, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.GetRecords() {
			if err := c.add(r); err != nil {
				return nil, err
			}
		}
		if now := a.now(); a.talks && now.Sub(shown) >= progressAfter {
			shown = now
			a.sayf("%d jobs so far", len(c.jobs))
		}
		if req.PageToken = resp.GetNextPageToken(); req.GetPageToken() == "" {
			break
		}
	}
	if c.left > 0 {
		a.sayf("Left out %d of %d jobs, which have not run to an end.", c.left, c.left+len(c.jobs))
	}
	if len(c.jobs) == 0 {
		return nil, nothingToCapture()
	}
	trace.Sort(c.jobs)
	return c.jobs, nil
}

// captured is a trace while its pages arrive.
type captured struct {
	catalogue trace.Catalogue
	jobs      []trace.Job
	first     time.Time // when the first job of all came
	left      int       // left out
}

// add takes a record, or leaves it out when it has no run that could be replayed. Pages come in the order of acceptance.
func (c *captured) add(r *fairleadv1.TraceRecord) error {
	if r.GetFinish() == nil || r.GetRun().AsDuration() <= 0 {
		c.left++
		return nil
	}
	class, err := traceClass(r.GetClass())
	if err != nil {
		return err
	}
	arrival := r.GetArrival().AsTime()
	if c.first.IsZero() {
		c.first = arrival
	}
	j := trace.Job{
		Traits: c.catalogue.Traits(trace.Traits{
			Tenant: r.GetTenant(), Organization: r.GetOrganization(), Class: class, Operation: cell.Operation(r.GetOperation()), Cohort: r.GetTenant(),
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

func traceClass(c fairleadv1.Class) (cell.Class, error) {
	switch c {
	case fairleadv1.Class_CLASS_INTERACTIVE:
		return cell.ClassInteractive, nil
	case fairleadv1.Class_CLASS_BATCH:
		return cell.ClassBatch, nil
	case fairleadv1.Class_CLASS_UNSPECIFIED:
	}
	return 0, errors.New("the cell has jobs of a class that this version does not know: " + c.String())
}

// agoValue is a flag that takes a point in time, a date in UTC, or a duration before now.
type agoValue struct {
	timeValue

	ofDay bool // it is the latest time at which the clock of UTC showed d
}

func (v *agoValue) Set(s string) error {
	*v = agoValue{}
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if t, err := time.Parse(layout, s); err == nil {
			v.set, v.ofDay, v.d = true, true, t.Sub(t.Truncate(24*time.Hour))
			return nil
		}
	}
	for _, layout := range []string{time.DateOnly, time.DateTime, "2006-01-02 15:04"} {
		if t, err := time.Parse(layout, strings.Replace(s, "T", " ", 1)); err == nil {
			s = utcText(t)
		}
	}
	if err := v.timeValue.Set(s); err != nil {
		return &valueError{
			problem: "it is neither a time nor a duration", remedy: "write a time as 2030-01-31T15:04:05Z, or how long ago as 90s, 24h or 7d",
		}
	}
	return nil
}

// at returns the point in time, or nil where the flag was not given.
func (v *agoValue) at(now time.Time) *timestamppb.Timestamp {
	switch {
	case !v.set:
		return nil
	case v.ofDay:
		return timestamppb.New(now.Add(-v.d).Truncate(24 * time.Hour).Add(v.d))
	case !v.t.IsZero():
		return timestamppb.New(v.t)
	default:
		return timestamppb.New(now.Add(-v.d))
	}
}
