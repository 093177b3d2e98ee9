package statuscmd

import (
	"context"
	"io"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// isBrief reports whether a status has only the conditions, the workers and the late tenants. Without
// an overview, the cells' own figures are all that there is to show.
func isBrief(s *cli.Session, view statusView, o *pb.GetOverviewResponse) bool {
	return s.Out.Human() && !s.Out.Wide() && !view.details && len(o.GetCells()) > 0
}

// printBrief prints a status that fits a small terminal.
func printBrief(ctx context.Context, s *cli.Session, o *pb.GetOverviewResponse) error {
	m := getAutopilot(ctx, s, o)
	for _, x := range m.GetObstacles() {
		o.Conditions = append(o.Conditions, &pb.Problem{Summary: x.GetText(), Command: x.GetCommand()})
	}
	for _, w := range m.GetWhales() {
		if len(w.GetCommands()) > 0 {
			o.Conditions = append(o.Conditions, &pb.Problem{
				Summary: w.GetTenant() + " is a whale: " + w.GetText() + ".",
				Command: display.Command("cluster autopilot"),
			})
		}
	}

	_, err := io.WriteString(s.Out.Out, incidentStyle(s.App).Brief(o))
	return err
}
