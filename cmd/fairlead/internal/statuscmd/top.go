package statuscmd

import (
	"cmp"
	"context"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/incidentview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/measureview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// TopCommand returns fairlead top.
func TopCommand(a *cli.App) *cobra.Command {
	var once, watch bool
	interval := cli.NewDuration(time.Second)
	cmd := a.AdminCommand(cli.Spec{
		Use: "top", Short: "Watch health, SLOs and noisy neighbors live",
		Long: `Show the present conditions of all cells live, as "fairlead status" does. The tables
below them list the largest backlogs, the other tenants that hold slots, and the tenants that are
closest to an SLO breach.

  up, down   select a tenant   /   find a tenant by name
  enter      show details      i   compare mitigations (fairlead incident)
  esc        go back           q   quit

Without a terminal, or with -o json, the command prints the overview once. Use --watch to repeat
it.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead top\n  fairlead top --cell cell-a --once\n  fairlead top --watch -o json",
		Cell:    "show only this `cell`",
		Check:   cli.CheckCell,
		Run: func(ctx context.Context, s *cli.Session) error {
			if once && watch {
				return cli.Exclusive(s.Cmd, "once", "watch")
			}
			if err := cli.CheckInterval(interval, "2s"); err != nil {
				return err
			}
			return cli.Poll{Interval: interval.Value}.Until(ctx, func() (bool, error) {
				o, err := getOverview(ctx, s, a.Cell)
				if err != nil {
					return false, err
				}
				if !once && !watch && s.LiveScreen(s.Out).In != nil {
					return true, top(ctx, s, a.Cell, interval.Value, o)
				}
				return !watch, printOverview(s, o, watch)
			})
		},
	})
	cmd.Flags().BoolVar(&once, "once", false, "print the overview once, even on a terminal")
	cmd.Flags().BoolVar(&watch, "watch", false, "print the overview repeatedly until interrupted")
	cmd.Flags().Var(interval, "interval", "refresh interval")
	return cmd
}

func getOverview(ctx context.Context, s *cli.Session, name string) (*pb.GetOverviewResponse, error) {
	req := &pb.GetOverviewRequest{Cell: name}
	o, err := cli.Call(ctx, s, "get the overview", s.Incidents.GetOverview, req)
	editNotes(ctx, s, o)
	return o, err
}

// editNotes prepares the notes of an overview, which may be nil, for a screen. Programs get them
// as the server sent them.
func editNotes(ctx context.Context, s *cli.Session, o *pb.GetOverviewResponse) {
	if o.GetVerdict() != nil && s.Out.Human() {
		o.Verdict.Notes = problem.ScreenNotes(o)
		notePauses(ctx, s, o)
	}
}

// notePauses adds the operations that are paused for all tenants to a human-readable overview. It
// ignores errors, because the overview already reports a control plane that does not respond.
func notePauses(ctx context.Context, s *cli.Session, o *pb.GetOverviewResponse) {
	if controlDown(o) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, autopilotTimeout)
	defer cancel()
	list, _ := s.Tenants.ListOperationPauses(ctx, &pb.ListOperationPausesRequest{})
	if names := cli.TextsOf(list.GetPauses(), (*pb.TenantPause).GetOperation); len(names) > 0 {
		o.Verdict.Notes = append(o.Verdict.Notes,
			"Paused for all tenants: "+strings.Join(names, ", ")+" (see fairlead operation list).")
	}
}

// incidentStyle returns the style that suits standard output.
func incidentStyle(a *cli.App) incidentview.Style {
	style := incidentview.Style{Flags: a.TargetText()}
	if a.OutIsTerminal {
		style.Width = a.Width() // a width of 0 disables wrapping
		style.Color = os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	}
	return style
}

func printOverview(s *cli.Session, o *pb.GetOverviewResponse, repeating bool) error {
	if !s.Out.Human() {
		state := output.Enum(o.GetVerdict().GetState(), "VERDICT_STATE_")
		return printObject(s.Out, state, o, repeating)
	}

	if err := printRefreshHeader(s, repeating); err != nil {
		return err
	}

	_, err := io.WriteString(s.Out.Out, incidentStyle(s.App).Overview(o))
	if next := o.GetVerdict().GetNext(); next != "" && problem.Warnings(o) == nil {
		s.Hintf("%s", incidentview.WithFlags(next, s.TargetText()))
	}
	return err
}

// orUnavailable returns an overview, or one that only mentions err. A status is useful without the
// health summary.
func orUnavailable(o *pb.GetOverviewResponse, err error) *pb.GetOverviewResponse {
	if err == nil {
		return o
	}
	return &pb.GetOverviewResponse{Verdict: &pb.Verdict{
		State: pb.VerdictState_VERDICT_STATE_UNKNOWN,
		Mark:  "Unknown", Headline: "The health summary is unavailable.", Lead: err.Error(),
	}}
}

// printSummary prints the health summary above a status.
func printSummary(s *cli.Session, o *pb.GetOverviewResponse, err error) {
	if !s.Out.Human() {
		return
	}
	// If this write fails, writing the status fails too and reports the error.
	_, _ = io.WriteString(s.Out.Out, incidentStyle(s.App).Health(orUnavailable(o, err))+"\n")
}

func top(
	ctx context.Context, s *cli.Session, only string, every time.Duration,
	first *pb.GetOverviewResponse,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	source := incidentview.Source{
		Every: every,
		Overview: func() (*pb.GetOverviewResponse, error) {
			// Try once with a short timeout, so that the screen soon shows that it is stale.
			ctx, cancel := context.WithTimeout(ctx, 2*cli.CellTimeout)
			defer cancel()
			o, err := s.Incidents.GetOverview(ctx, &pb.GetOverviewRequest{Cell: only})
			editNotes(ctx, s, o)
			return o, err
		},
		Incident: func(name string) (*pb.GetIncidentResponse, error) {
			return getIncident(ctx, s, &pb.GetIncidentRequest{Cell: cmp.Or(name, only)})
		},
		Tenant: func(id string) (string, error) {
			m, err := cli.Call(cli.ForTenant(ctx, cell.TenantID(id)), s,
				"get the tenant's metrics", s.Measures.GetTenantMeasures, &pb.GetTenantMeasuresRequest{})
			var text strings.Builder
			if err == nil {
				err = measureview.Tenant(&output.Printer{Out: &text, Format: s.Out.Format}, m)
			}
			return text.String(), err
		},
	}
	shown, err := incidentStyle(s.App).Top(ctx, s.LiveScreen(s.Out), source, first)
	if err != nil || shown == nil {
		return err
	}
	return printIncident(s, shown) // so that its commands can be copied
}
