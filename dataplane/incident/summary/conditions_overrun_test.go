package summary

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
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

func TestJobsWithoutAUsualRunTimeAreOnlySaidToBeUnfinished(t *testing.T) {
	s := sharingCell("a").late(problem.Warning, problem.SlotsReason, "")
	s.Changes = &pb.Changes{Rows: []*pb.Change{{
		Kind: "operation", Name: "sync", Cell: "a", Changed: []string{"run_time"},
		Now: &pb.ChangeFigures{RunTime: durationpb.New(12 * time.Second)},
	}}}

	const want = "Some running jobs of sync have not finished in 12 s."
	if got := overviewOf(s).Conditions[0].Detail; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// slow adds an operation that is slow for three tenants.
func (s situation) slow(operation string, running int64) situation {
	p := problem.Of(problem.OperationHangs, problem.Note, &pb.ProblemSubject{Count: running})
	p.Name, p.Tenants = operation, 3
	s.Observations = append(s.Observations, p)
	return s
}

func TestASlowOperationLeadsOnlyTheJobsThatItMayDelay(t *testing.T) {
	waitingFor := func(reason, name string) situation {
		s := sharingCell("a").incident("unknown").late(problem.Warning, reason, name)
		s.WorkerKinds = []*pb.WorkerKind{
			{Id: "1", Operations: []string{"sync", "pdf"}, OperationsTotal: 2, Slots: 8, Used: 8},
			{Id: "2", Operations: []string{"mail"}, OperationsTotal: 1, Slots: 8, Used: 8},
		}
		return s
	}
	const slots = problem.SlotsReason

	for name, c := range map[string]struct {
		cell  situation
		leads bool
	}{
		"they share its workers":  {waitingFor(slots, "pdf").slow("sync", 6), true},
		"they have other workers": {waitingFor(slots, "mail").slow("sync", 6), false},
		"they wait for a budget":  {waitingFor("budget", "db").slow("sync", 6), false},
		"it holds few slots":      {waitingFor(slots, "pdf").slow("sync", 1), false},
		"no job is late":          {sharingCell("a").slow("sync", 5), false},
	} {
		all := overviewOf(c.cell).Conditions
		note := find(all, problem.OperationHangs, "sync")
		if (note != nil) != c.leads || (c.leads && note != all[0]) {
			t.Errorf("%s: the conditions are %v", name, all)
		}
	}
}
