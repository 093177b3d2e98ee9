package summary

import (
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestAFloodAdvisesWorkersOnlyIfTheyCouldHelp(t *testing.T) {
	flood := func(used int64) situation {
		s := sharingCell("a").problem(problem.OperationFloods, problem.Warning, "sync")
		s.Cell.UsedInteractive = used
		return s
	}

	besideAnotherKind := func(used, usedByOthers int64) situation {
		s := flood(used + usedByOthers)
		s.WorkerKinds = []*pb.WorkerKind{
			{Id: "1", Operations: []string{"sync"}, OperationsTotal: 1, Slots: 4, Used: used},
			{Id: "2", Operations: []string{"mail"}, OperationsTotal: 1, Slots: 12, Used: usedByOthers},
		}
		return s
	}

	unlisted := besideAnotherKind(4, 12)
	unlisted.WorkerKinds[0].Operations = []string{"report"}

	for name, c := range map[string]struct {
		cell    situation
		advises bool
	}{
		"busy workers":            {flood(12), true},
		"another operation fails": {flood(12).failures("mail", 50, 60, 2), true},
		"another kind is idle":    {besideAnotherKind(4, 0), true},
		"another kind is busy":    {besideAnotherKind(1, 12), false},
		"its kind is not listed":  {unlisted, false},
		"idle workers":            {flood(3), false},
		"its attempts fail":       {flood(12).failures("sync", 50, 60, 2), false},
		"its jobs are slow":       {flood(12).problem(problem.OperationHangs, problem.Warning, "sync"), false},
		"its provider throttles":  {flood(12).problem(problem.Throttled, problem.Warning, "sync"), false},
	} {
		p := find(overviewOf(c.cell).Conditions, problem.OperationFloods, "sync")
		if advises := p.Advice != ""; advises != c.advises {
			t.Errorf("%s: the advice is %q", name, p.Advice)
		}
	}
}
