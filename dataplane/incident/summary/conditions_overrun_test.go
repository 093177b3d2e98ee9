package summary

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/proto/problem"
)

func (s situation) overruns(jobs int64) situation {
	p := problem.Of(problem.StalledTenants, problem.Note, s.subject(jobs))
	p.Name = problem.Overruns
	s.Observations = append(s.Observations, p)
	return s
}

func TestOverrunningJobsAreANoteBelowTheProblems(t *testing.T) {
	late := func() situation {
		return sharingCell("a").incident("budget").late(problem.Warning, "budget", "mail")
	}

	for name, c := range map[string]struct {
		cells      []situation
		want       string
		oneTenant  bool
		staysGreen bool
	}{
		"one tenant beside a spent budget": {
			cells: []situation{late().overruns(4)}, want: "4 jobs of in-a have run", oneTenant: true,
		},
		"a tenant in each cell": {
			cells: []situation{late().overruns(4), sharingCell("b").overruns(1)},
			want:  "5 jobs of in-a and 1 other tenant have run",
		},
		"nothing else is wrong": {
			cells: []situation{sharingCell("a").overruns(4)},
			want:  "4 jobs of in-a have run", oneTenant: true, staysGreen: true,
		},
		"a few stragglers": {cells: []situation{late().overruns(2)}},
		"a problem names the hang": {
			cells: []situation{late().overruns(4).problem(problem.OperationHangs, problem.Warning, "mail")},
		},
	} {
		o := overviewOf(c.cells...)
		note := find(o.Conditions, problem.StalledTenants, problem.Overruns)
		if (note != nil) != (c.want != "") || !strings.HasPrefix(note.GetSummary(), c.want) {
			t.Errorf("%s: the note is %v", name, note)
		}
		if strings.Contains(note.GetCommand(), "--tenant in-a") != c.oneTenant {
			t.Errorf("%s: the command is %q", name, note.GetCommand())
		}
		if note != nil && note != o.Conditions[len(o.Conditions)-1] {
			t.Errorf("%s: the note is not last in %v", name, o.Conditions)
		}
		if (o.Verdict.State == Kept) != c.staysGreen {
			t.Errorf("%s: the state is %v", name, o.Verdict.State)
		}
	}
}
