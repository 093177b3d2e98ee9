package main

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/incident"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (a *app) incidentCommand() *cobra.Command {
	var period periodFlags
	req := &pb.GetIncidentRequest{}
	cmd := &cobra.Command{
		Use: "incident", Short: "Find who was harmed and by whom, and compare remedies",
		Long: `Incident says who waited longer than promised, by whose doing, and what helps. It runs the cell's
recorded work through the scheduler with each remedy: more workers, a running cap, a limit, a
weight, a reservation, a move. It shows what each does to the harmed and to the cause, with its
command, and also those that do not help. It changes nothing, and needs the scope operate.

Without flags it takes the worst incident that goes on, or else the latest. While one goes on,
remedies are tried from now on. For one that is over, or with --to, they are tried as if they had
been taken before it. A time of day, such as 02:32, is the latest such time in UTC.`,
		Example: `  fairlead incident
  fairlead incident --from 02:10 --to 03:30 --cell cell-a
  fairlead incident --from 2h -o json`,
		Args: arguments(false),
	}
	cmd.RunE = a.online(roleAdmin, func(cmd *cobra.Command, _ []string, s *session) (err error) {
		if req.From, req.To, err = period.bounds(a.now()); err != nil {
			return err
		}
		progress := a.newProgress()
		if a.talks {
			progress.beforef(incident.TimeMax, "Replaying the recorded work with each remedy…")
		}
		resp, err := getIncident(cmd.Context(), s, req)
		if progress.end(); err != nil {
			return err
		}
		return a.printIncident(s.out, resp)
	})
	period.add(cmd, "the same as --from `time`")
	cellFlag(cmd, &req.Cell, "look only at this `cell`")
	return cmd
}

func getIncident(
	ctx context.Context, s *session, req *pb.GetIncidentRequest,
) (*pb.GetIncidentResponse, error) {
	timeout := s.timeout + incident.TimeMax
	return callFor(ctx, s, timeout, "look into the incident", s.incidents.GetIncident, req)
}

func (a *app) printIncident(p *output.Printer, m *pb.GetIncidentResponse) error {
	if !p.Human() {
		return p.Object(m.GetIncident().GetCause(), m)
	}
	_, err := io.WriteString(p.Out, a.verdictStyle().Incident(a.now(), m))
	if all := m.GetRemedies(); m.GetForecast() && len(all) > 0 && len(all[0].GetCommands()) > 0 {
		a.next("%s", strings.Join(a.verdictStyle().Commands(all[0]), " && "))
	}
	return err
}
