package summary

import (
	"testing"

	"github.com/fairlead/fairlead/proto/problem"
)

func TestAFloodAdvisesWorkersOnlyIfTheyCouldHelp(t *testing.T) {
	flood := func(used int64) situation {
		s := sharingCell("a").problem(problem.OperationFloods, problem.Warning, "sync")
		s.Cell.UsedInteractive = used
		return s
	}

	for name, c := range map[string]struct {
		cell    situation
		advises bool
	}{
		"busy workers":            {flood(12), true},
		"another operation fails": {flood(12).failures("mail", 50, 60, 2), true},
		"idle workers":            {flood(3), false},
		"its attempts fail":       {flood(12).failures("sync", 50, 60, 2), false},
		"its provider throttles":  {flood(12).problem(problem.Throttled, problem.Warning, "sync"), false},
	} {
		p := find(overviewOf(c.cell).Conditions, problem.OperationFloods, "sync")
		if advises := p.Advice != ""; advises != c.advises {
			t.Errorf("%s: the advice is %q", name, p.Advice)
		}
	}
}
