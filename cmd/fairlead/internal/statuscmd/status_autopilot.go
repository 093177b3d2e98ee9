package statuscmd

import (
	"context"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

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
	if err := s.Out.Text(""); err != nil {
		return err
	}
	return cli.PrintAutopilot(s.Out, m, autopilotRowsMax)
}
