package cli

import (
	"context"
	"testing"

	"connectrpc.com/connect"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// A cell's problems take precedence over its phase, and unknown values are not invented.
func TestStateOfCell(t *testing.T) {
	three := []string{"a-1", "a-2", "a-3"}
	ledBy := func(leader string, silent ...string) *fairleadv1.Cell {
		return &fairleadv1.Cell{
			Phase: fairleadv1.CellPhase_CELL_PHASE_OPEN, Replicas: 3, Voters: three, Leader: leader,
			SilentVoters: silent,
		}
	}
	rejected := rejection.New(connect.CodeUnavailable, &fairleadv1.Rejection{
		Message: "no leader is elected",
	})
	full := &fairleadv1.GetStatusResponse{Disk: &fairleadv1.DiskStatus{Full: true}}
	for want, l := range map[string]CellStatus{
		"open": {
			Cell: ledBy("a-1"), Status: &fairleadv1.GetStatusResponse{},
		},
		"2 of 3 replicas are up": {
			Cell: ledBy("a-1", "a-2"), Status: &fairleadv1.GetStatusResponse{},
		},
		"DISK FULL":                         {Cell: ledBy("a-1", "a-2"), Status: full},
		"NO RESPONSE":                       {Cell: ledBy("a-1"), Err: context.DeadlineExceeded},
		"NO RESPONSE: no leader is elected": {Cell: ledBy("a-1"), Err: rejected},
		"DOWN: no leader":                   {Cell: ledBy(""), Err: rejected},
		"forming": {
			Cell: &fairleadv1.Cell{Phase: fairleadv1.CellPhase_CELL_PHASE_FORMING, Replicas: 3},
		},
		"DOWN: no leader, 1 of 3 replicas are up": {Cell: ledBy("", "a-2", "a-3"), Err: rejected},
		"open: failing jobs": {
			Cell: ledBy("a-1"), Status: &fairleadv1.GetStatusResponse{},
			Problems: []fairleadv1.ProblemKind{fairleadv1.ProblemKind_PROBLEM_KIND_FAILING_JOBS},
		},
	} {
		if got := l.State(); got != want {
			t.Errorf("State() = %q, want %q", got, want)
		}
	}
}
