package simcmd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// errNoRecorder reports that the cell's flight recorder is off, or that its release has none.
var errNoRecorder = errors.New("no flight recorder")

// readRecording writes a window of the flight recorder to out, page by page.
func readRecording(
	ctx context.Context, s *cli.Session, w replay.Window, out *trace.Writer,
) (replay.Summary, error) {
	progress := s.NewProgress()
	defer progress.End()
	jobs, read := 0, int64(0)
	joiner := replay.New(w, func(j *trace.Job, slots int64) {
		out.Add(j, slots)
		jobs++
	})
	req := &pb.ReadRecorderRequest{}
	if !w.Backlog && w.From != 0 { // jobs in the backlog may have arrived at any earlier time
		// Start early enough to include a record of the slots.
		req.Since = timestamppb.New(w.From.Time().Add(-2 * flight.SlotsInterval))
	}

	var end flight.Position
	for page, err := range cli.CallPages(ctx, s, "capture the trace", s.History.ReadRecorder, req) {
		if err == nil {
			err = cli.CheckResponseCell(s, page.GetCell())
		}

		switch {
		case req.PageToken == "" && (cli.Denied(err) || page.GetOff()):
			return replay.Summary{}, errNoRecorder
		case cli.NeedsCell(err):
			return replay.Summary{}, failure.Usagef("select one with --cell; see fairlead cell list",
				"a trace covers one cell, and the cluster has several")
		case err != nil:
			return replay.Summary{}, err
		}

		for _, stored := range page.GetBlocks() {
			b, err := flight.Parse(stored)
			if err == nil {
				err = cmp.Or(joiner.Add(b), out.Err())
			}
			if err != nil {
				return replay.Summary{}, err
			}

			read += int64(len(stored))
			progress.Updatef("%d jobs so far; read %s, up to %s",
				jobs, output.Bytes(read), cli.UTCText(b.To.At.Time()))
		}

		end = flight.Position{Index: page.GetEndIndex(), At: cli.InstantOrZero(page.GetEndTime())}
		if joiner.Done() {
			break
		}
	}
	return joiner.Finish(end), nil
}

// noteRecording summarizes a captured trace, with its assumptions and gaps.
func noteRecording(a *cli.App, s *replay.Summary) {
	if s.Jobs > 0 {
		a.Notef("Captured %s, starting at %s.", display.Plural(s.Jobs, "job"), cli.UTCText(s.Begins.Time()))
	}

	for _, note := range []struct {
		n    int
		text string
	}{
		{s.Backlog, "Already waiting or running at the start"},
		{s.Estimated, "Unfinished, so their run time is estimated"},
		{s.Private, "Omitted, because they ran on tenants' own workers"},
		{s.Lost, "Omitted, because they may have finished during a gap in the recording"},
	} {
		if note.n > 0 {
			a.Notef("%s: %d.", note.text, note.n)
		}
	}

	if s.SlotsMin != s.SlotsMax {
		a.Notef("The cell had %d to %d slots; a replay uses the average.", s.SlotsMin, s.SlotsMax)
	}
	if s.NoWorkers >= time.Second {
		a.Notef("Warning: the cell had jobs and no workers for %s; a replay has workers throughout.",
			s.NoWorkers.Round(time.Second))
	}

	for _, g := range s.Gaps[:min(len(s.Gaps), cli.GapsShown)] {
		if to := cli.UTCText(g.To.Time()); g.From == 0 {
			a.Notef("Warning: the flight recorder has no data before %s.", to)
		} else {
			a.Notef("Warning: the flight recorder has a gap from %s to %s.", cli.UTCText(g.From.Time()), to)
		}
	}

	if len(s.Gaps) > cli.GapsShown {
		a.Notef("Warning: the recording has %d gaps in total.", len(s.Gaps))
	}
	if s.Jobs > trace.JobsMax {
		a.Notef("Warning: the simulator supports at most %d jobs; capture a shorter period.",
			trace.JobsMax)
	}
}
