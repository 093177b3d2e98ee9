package statuscmd

import (
	"context"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// checkHealth prints the health summary's sentence, and returns an error unless it is green.
func checkHealth(ctx context.Context, s *cli.Session) error {
	req := &pb.GetOverviewRequest{Cell: s.Target.Cell}
	o, err := cli.Call(ctx, s, "get the health summary", s.Incidents.GetOverview, req)
	if err != nil {
		return err
	}

	verdict := o.GetVerdict()
	switch {
	case s.Out.Human():
		err = s.Out.Text(output.Safe(verdict.GetHeadline()))
	case s.Out.Format == output.FormatName:
		err = printOverview(s, o, false)
	default:
		err = printWithSummary(s.Out, []byte("{}"), o, false)
	}
	if err != nil || verdict.GetState() == pb.VerdictState_VERDICT_STATE_KEPT {
		return err
	}

	return failure.New(failure.Failed, "the health summary is not green").
		Fix("see the problems with: " + s.Suggest("status"))
}
