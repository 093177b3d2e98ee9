package statuscmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/dataplane/incident"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// IncidentCommand returns fairlead incident.
func IncidentCommand(a *cli.App) *cobra.Command {
	var period cli.PeriodFlags
	req := &pb.GetIncidentRequest{}
	cmd := a.AdminCommand(cli.Spec{
		Use: "incident", Short: "Analyze an incident and compare mitigations",
		Long: `Show the present conditions, as fairlead status does, and then which tenants missed their
SLOs in an incident. Below these facts comes a simulation, which replays the cell's recorded work
through the scheduler once per mitigation: more workers, a running cap, a compute limit, a weight or
a reservation. For each one that helps, it shows the effect on the affected tenants, the late jobs
that it adds elsewhere, and the command that applies it. Nothing is changed.

By default the command analyzes the worst ongoing incident, or else the most recent one. For an
ongoing incident, mitigations are simulated from now on. For a past incident, or with --until,
they are simulated as if applied beforehand. A time of day, such as 02:32, means its most recent
occurrence in UTC.

Requires an API key with the operate scope.`,
		Example: `  fairlead incident
  fairlead incident --since 02:10 --until 03:30 --cell cell-a
  fairlead incident --since 2h -o json`,
		Check: cli.CheckCell,
		Run: func(ctx context.Context, s *cli.Session) (err error) {
			if req.From, req.To, err = period.Bounds(s.Now()); err != nil {
				return err
			}
			progress := s.NewProgress()
			if s.Interactive {
				progress.UpdateBeforef(incident.TimeMax,
					"Replaying the recorded work with each mitigation…")
			}
			resp, err := getIncident(ctx, s, req)
			progress.End()
			if err != nil {
				return err
			}

			if s.Out.Human() {
				o, err := getOverview(ctx, s, req.GetCell())
				printSummary(s, o, err)
			}
			return printIncident(s, resp)
		},
	})
	period.Add(cmd, "start of the period: a `time`, a date or a duration ago")
	cli.CellFlag(cmd, &req.Cell, "analyze only this `cell`")
	return cmd
}

func getIncident(
	ctx context.Context, s *cli.Session, req *pb.GetIncidentRequest,
) (*pb.GetIncidentResponse, error) {
	timeout := s.Timeout + incident.TimeMax
	return cli.CallWithTimeout(ctx, s, timeout, "analyze the incident", s.Incidents.GetIncident, req)
}

func printIncident(s *cli.Session, m *pb.GetIncidentResponse) error {
	if !s.Out.Human() {
		return s.Out.Object(m.GetIncident().GetCause(), m)
	}
	_, err := io.WriteString(s.Out.Out, incidentStyle(s.App).Incident(s.Now(), m))
	return err
}
