package statuscmd

import (
	"context"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// A cell's problems take precedence over its phase, and unknown values are not invented.
func TestStateOfCell(t *testing.T) {
	three := []string{"a-1", "a-2", "a-3"}
	of := func(leader string, silent ...string) *fairleadv1.Cell {
		return &fairleadv1.Cell{
			Phase: fairleadv1.CellPhase_CELL_PHASE_OPEN, Replicas: 3, Voters: three, Leader: leader,
			SilentVoters: silent,
		}
	}
	refusal := rejection.New(connect.CodeUnavailable, &fairleadv1.Rejection{
		Message: "no leader is elected",
	})
	full := &fairleadv1.GetStatusResponse{Disk: &fairleadv1.DiskStatus{Full: true}}
	for want, l := range map[string]cli.CellStatus{
		"open": {
			Cell: of("a-1"), Status: &fairleadv1.GetStatusResponse{},
		},
		"2 of 3 replicas are up": {
			Cell: of("a-1", "a-2"), Status: &fairleadv1.GetStatusResponse{},
		},
		"DISK FULL":                         {Cell: of("a-1", "a-2"), Status: full},
		"NO RESPONSE":                       {Cell: of("a-1"), Err: context.DeadlineExceeded},
		"NO RESPONSE: no leader is elected": {Cell: of("a-1"), Err: refusal},
		"DOWN: no leader":                   {Cell: of(""), Err: refusal},
		"forming": {
			Cell: &fairleadv1.Cell{Phase: fairleadv1.CellPhase_CELL_PHASE_FORMING, Replicas: 3},
		},
		"DOWN: no leader, 1 of 3 replicas are up": {Cell: of("", "a-2", "a-3"), Err: refusal},
		"open: failing jobs": {
			Cell: of("a-1"), Status: &fairleadv1.GetStatusResponse{},
			Problems: []fairleadv1.ProblemKind{fairleadv1.ProblemKind_PROBLEM_KIND_FAILING_JOBS},
		},
	} {
		if got := cellState(l); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
