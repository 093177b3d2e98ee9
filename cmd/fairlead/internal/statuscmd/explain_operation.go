package statuscmd

import (
	"context"
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// operation counts an operation's jobs, and explains the waits of the tenants that have the most.
func (e *explainer) operation(ctx context.Context, name string) error {
	waiting, err := e.waitingJobs(ctx, "", name)
	if err != nil {
		return err
	}

	leased, _ := e.jobs(ctx, "", &pb.JobFilter{ // the answer is useful without them
		Operation: name, States: []pb.JobState{pb.JobState_JOB_STATE_LEASED},
	})
	e.Subject = "operation " + name
	e.Summary = operationSummary(name, int64(len(waiting)), int64(len(leased)))
	e.addGroups(ctx, groupJobs(e.s.Now(), waiting))

	if len(waiting)+len(leased) == 0 {
		known, _ := e.jobs(ctx, "", &pb.JobFilter{Operation: name})
		e.unknown = len(known) == 0
	}

	// Only operators may see the overview.
	if e.s.Target.Tenant == "" && !e.unknown {
		call, cancel := context.WithTimeout(ctx, cli.CellTimeout)
		defer cancel()
		o, _ := e.s.Incidents.GetOverview(call, &pb.GetOverviewRequest{})
		e.addOverviewOf(name, o)
	}
	return nil
}

// operationSummary words the numbers of listed jobs. Workers hold running and prefetched jobs.
func operationSummary(name string, waiting, leased int64) string {
	text := display.Count(waiting, "job of "+name+" is", "jobs of "+name+" are") + " waiting."
	switch {
	case waiting == 0:
		text = "No job of " + name + " is waiting."
	case waiting >= jobsListed:
		text = "At least " + text
	}

	switch {
	case leased >= jobsListed:
		text += " Workers hold at least " + display.Number(leased) + " of its jobs."
	case leased > 0:
		text += " Workers hold " + display.Number(leased) + " of its jobs."
	}
	return text
}

// addOverviewOf adds the problems and the changes that concern an operation. o may be nil.
func (e *explainer) addOverviewOf(operation string, o *pb.GetOverviewResponse) {
	problems := slices.DeleteFunc(e.problemsOf(o).GetProblems(), func(p *pb.Problem) bool {
		isOperation := func(s *pb.ProblemSubject) bool { return s.GetOperation() == operation }
		late := p.GetKind() == problem.LateJobs && slices.ContainsFunc(p.GetSubjects(), isOperation)
		return p.GetName() != operation && !late
	})
	e.addProblems(&pb.Health{Problems: problems})

	e.severalCells = len(o.GetCells()) > 1
	for _, row := range o.GetChanges().GetRows() {
		if row.GetKind() == kindOperation && row.GetName() == operation {
			e.changes = &pb.Changes{Rows: []*pb.Change{row}}
		}
	}
}
