package statuscmd

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const statusHelp = `Show the health summary: late or failing jobs, missing workers, stalled
schedules, dead agents and other problems, worst first, each with the command to run next. Then
show a cell's current activity: rates in the last minute, errors and rejections in the last 10
minutes, disk and memory usage, classes, workers, and the lanes with the oldest waiting jobs. For
the summary as JSON, use fairlead top -o json. For every affected object, use
fairlead problem list.

FAILED counts attempts whose handler failed, LOST counts attempts whose worker disappeared, and
RETRIED counts how many of both will run again. Rejections are those of the cell and of the
responding gateway only. A class borrows the other class's slots while they are idle.

If there are several cells, the command prints one line per cell; use --cell for details. The exit
code is 3 if a cell does not respond. Any whales, spare cells and proposed migrations come last.

--watch repeats until interrupted, and updates in place on a terminal. With -o json, it prints one
object per line.

Requires an API key with the operate scope.`

func statusCommand(a *cli.App) *cobra.Command {
	var watch bool
	var cellName string
	lanes, interval := cli.LanesDefault, cli.NewDuration(cli.WatchInterval)
	cmd := a.Command(cli.Spec{
		Use: "status", Short: "Show the status of cells, jobs and workers",
		Long: statusHelp,
		Example: "  fairlead status\n" +
			"  fairlead status --cell cell-a\n" +
			"  fairlead status --watch --interval 1s\n" +
			"  fairlead status -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if lanes < 1 || lanes > cli.LanesMax {
				return failure.Usagef("use a number in that range", "--lanes is %d, outside 1 to %d", lanes,
					cli.LanesMax)
			}
			if interval.Value < cli.WatchMin {
				return failure.Usagef("use a duration such as 2s", "--interval is %v, below %v", interval.Value,
					cli.WatchMin)
			}
			s, err := a.ConnectCell(cmd, cli.RoleAdmin, cellName)
			if err != nil {
				return err
			}
			get := func(ctx context.Context) (*pb.GetStatusResponse, error) {
				st, err := cli.Call(ctx, s, "get the status",
					s.Status.GetStatus, &pb.GetStatusRequest{LanesMax: int32(lanes)})
				if err != nil {
					return nil, err
				}
				return st, cli.CheckResponseCell(s, st.GetCell())
			}
			var st *pb.GetStatusResponse
			every := time.Duration(0)
			if watch {
				every = interval.Value
				err = watchStatus(cmd.Context(), s, every, get)
			} else {
				st, err = get(cmd.Context())
			}
			if cellName == "" && cli.NeedsCell(err) {
				return statusOfCells(cmd.Context(), s, every)
			}
			if watch || err != nil {
				return err
			}
			if !s.Out.Human() {
				return s.Out.Object(st.GetCell(), st)
			}
			printSummary(cmd.Context(), s)
			a.CheckCertificates(cmd.Context(), s)
			return cmp.Or(printStatus(s, st), printAutopilot(cmd.Context(), s))
		},
	})
	cmd.Flags().BoolVar(&watch, "watch", false, "repeat until interrupted")
	cmd.Flags().Var(interval, "interval", "refresh interval of --watch")
	cmd.Flags().IntVar(&lanes, "lanes", cli.LanesDefault, "`number` of lanes to list, at most 500")
	cli.CellFlag(cmd, &cellName, "`cell` to show in detail, if there are several")
	return cmd
}

// watchStatus refreshes the status until ctx is done. It also stops if a request fails, so that it
// never shows stale data silently.
func watchStatus(
	ctx context.Context, s *cli.Session, every time.Duration,
	get func(context.Context) (*pb.GetStatusResponse, error),
) error {
	return cli.Poll{Interval: every}.Until(ctx, func() (bool, error) {
		st, err := get(ctx)
		if err != nil {
			return false, err
		}
		return false, printRefresh(ctx, s, st)
	})
}

func printRefresh(ctx context.Context, s *cli.Session, st *pb.GetStatusResponse) error {
	switch {
	case s.Out.Format == output.FormatName:
		return s.Out.Text(st.GetCell())
	case !s.Out.Human():
		return s.Out.Line(st)
	}
	if err := printRefreshHeader(s); err != nil {
		return err
	}
	printSummary(ctx, s)
	return cmp.Or(printStatus(s, st), printAutopilot(ctx, s))
}

// printRefreshHeader starts a new refresh. On a terminal it clears the previous one.
func printRefreshHeader(s *cli.Session) error {
	switch {
	case !s.Out.Human():
		return nil
	case s.OutIsTerminal:
		if _, err := s.App.Out.Write([]byte("\x1b[H\x1b[2J")); err != nil {
			return err
		}
		return s.Out.Text(s.Now().Format(time.TimeOnly))
	default:
		return s.Out.Text("--- " + cli.UTCText(s.Now()))
	}
}

const (
	// autopilotTimeout is short, because the status must not wait for a control plane that is down.
	autopilotTimeout = time.Second
	autopilotRowsMax = 10
)

// printAutopilot ends a status with the whales, spare cells and proposals, if the control plane
// responds and there are any.
func printAutopilot(ctx context.Context, s *cli.Session) error {
	if !s.Out.Human() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, autopilotTimeout)
	defer cancel()
	resp, _ := s.Placement.GetAutopilot(ctx, &pb.GetAutopilotRequest{}) // nil has none
	m := resp.GetAutopilot()
	if len(m.GetWhales())+len(m.GetSpares())+len(m.GetProposals()) == 0 {
		return nil
	}
	return cmp.Or(s.Out.Text(""), s.Out.Print(cli.AutopilotFields(m, autopilotRowsMax)))
}
