package clustercmd

import (
	"errors"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestARejectedStatusRequestIsNoOutage(t *testing.T) {
	c := &pb.Cell{Name: "cell-a", Phase: pb.CellPhase_CELL_PHASE_OPEN, Leader: "cell-a-1"}
	for code, down := range map[connect.Code]bool{
		connect.CodeUnavailable:       true,
		connect.CodeDeadlineExceeded:  true,
		connect.CodePermissionDenied:  false,
		connect.CodeResourceExhausted: false,
		connect.CodeUnimplemented:     false,
	} {
		status := cli.CellStatus{Cell: c, Err: connect.NewError(code, errors.New("no status"))}
		if got := phaseOrOutage(status); (got != cli.PhaseText(c)) != down {
			t.Errorf("after %v, the phase is %q, want an outage: %t", code, got, down)
		}
	}
}
