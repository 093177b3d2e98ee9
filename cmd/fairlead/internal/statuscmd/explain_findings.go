package statuscmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

const (
	readyState, delayedState = pb.JobState_JOB_STATE_READY, pb.JobState_JOB_STATE_DELAYED
	// jobsListed is the number of the newest jobs in each state that are examined.
	jobsListed = 500
	// blockedAfter is how long jobs may wait in a sequence before that is worth mentioning unasked.
	blockedAfter = 10 * time.Second
)

func findingOf(a cause.Account, tenant, in, job string) finding {
	f := finding{
		Reason: a.Cause.String(), Cause: a.Text(), Responsible: a.ResponsibleText(),
		Wait: a.Parts.Text(), operation: string(a.Operation), Evidence: []string{},
	}
	f.advise(a, tenant, in, job)
	return f
}

// advise sets what the jobs wait for now, and what to do about it.
func (f *finding) advise(a cause.Account, tenant, in, job string) {
	f.present = a.Text() + " (" + a.Cause.String() + ")"
	if row := a.Cause.Row(); row.Slots && row.Code == 0 {
		f.present = "" // it only says on whose side the wait lies
	}

	// Only an operator learns the cell. A tenant can only run commands about its own jobs.
	f.Next, f.Command = a.Mitigation(cmp.Or(in, "the tenant's cell")), a.Command(tenant, in, job)
	ownJobs := strings.HasPrefix(f.Command, "fairlead job ") &&
		!strings.Contains(f.Command, "--all-tenants")
	if in == "" && !ownJobs && !strings.HasPrefix(f.Command, "fairlead explain ") {
		f.Command = ""
	}
}

// lateJobs describes the late jobs of one or more tenants, of which it names the first.
type lateJobs struct {
	tenant, cell   string
	class          pb.Class
	tenants, count int64
	oldest, target *durationpb.Duration // of the tenant that is furthest beyond its target now
}

func lateJobsOf(parties []*pb.Party) (late lateJobs) {
	for i, p := range parties {
		if i == 0 {
			late.tenant, late.cell, late.class = p.GetTenant(), p.GetCell(), p.GetClass()
		}

		beyond := p.GetWaitNow().AsDuration() - p.GetPromised().AsDuration()
		if i == 0 || (beyond >= 0 && beyond > late.oldest.AsDuration()-late.target.AsDuration()) {
			late.oldest, late.target = p.GetWaitNow(), p.GetPromised()
		}
		late.tenants++
		late.count += p.GetLateJobs()
	}
	return late
}

// lateFinding returns the finding for an account. One of the jobs shows what they wait for now,
// because a backlog outlasts a pause or a limit.
func (e *explainer) lateFinding(ctx context.Context, late lateJobs, a cause.Account) finding {
	f := findingOf(a, late.tenant, late.cell, "")
	f.Jobs = fmt.Sprintf("%s of %s missed the %s target of %s; ", display.Plural(late.count, "job"),
		display.Tenants(late.tenant, late.tenants), cli.ClassText(late.class),
		output.ProtoDuration(late.target))
	if !problem.Overdue(late.oldest.AsDuration(), late.target.AsDuration()) {
		f.Jobs += "none is overdue now"
		// The cause may remain: a backlog also ends when its jobs expire or stop arriving.
		f.Next = "If the delay returns, run this command again."
		f.Command, f.present = "", ""
		return f
	}
	f.Jobs += "the oldest has waited " + output.ProtoDuration(late.oldest)

	ready, _ := e.jobs(ctx, late.tenant, &pb.JobFilter{
		States: []pb.JobState{readyState}, Class: late.class, Operation: string(a.Operation),
	})
	if len(ready) == 0 {
		return f
	}

	example := ready[len(ready)/2]
	if why := e.why(ctx, example); why.GetState() == readyState {
		operation := example.GetJob().GetOperation()
		f.advise(jobAccount(cell.Operation(operation), problem.Reason(why), a), late.tenant, late.cell,
			why.GetJobId())
		f.operation = cmp.Or(f.operation, operation)
		f.addJob(why, "For example, "+why.GetJobId()+": ")
	}
	return f
}

// jobFinding returns the finding for what a job waits for. If its tenant's jobs are late, it has
// the division of their wait.
func (e *explainer) jobFinding(
	ctx context.Context, j *pb.TenantJob, why *pb.ExplainJobResponse,
) finding {
	reason, delay := problem.Reason(why), why.GetDelay()
	tenant, in := j.GetTenant(), ""

	call, cancel := context.WithTimeout(forTenant(ctx, tenant), cli.CellTimeout)
	defer cancel()
	m, _ := e.s.Measures.GetTenantMeasures(call, &pb.GetTenantMeasuresRequest{})
	for _, l := range m.GetLanes() {
		if o := l.GetObjective(); l.GetClass() == j.GetJob().GetClass() {
			tenant = m.GetTenant()
			if !l.GetElsewhere() { // during a migration, another cell may have the job
				in = o.GetCell()
			}
			forSlot := reason.Row().Slots && reason != cause.Sidelined
			if delay == nil && forSlot && o.GetOverdue() > 0 {
				delay = o.GetDelay()
			}
		}
	}

	a := jobAccount(cell.Operation(j.GetJob().GetOperation()), reason, problem.Delay(delay))
	subject := why.GetJobId()
	if reason == cause.Sequence && len(why.GetHolders()) > 0 {
		subject = why.GetHolders()[0]
	}
	f := findingOf(a, tenant, in, subject)
	f.operation = cmp.Or(f.operation, j.GetJob().GetOperation())
	if !problem.Delay(delay).Cause.Covers(reason) && reason == cause.Paused {
		f.Command = "" // the job's message has the command for this kind of pause
	}
	f.addJob(why, "")
	return f
}

// jobAccount returns the account of a job's lane if it covers the job, or else the job's own reason.
func jobAccount(op cell.Operation, reason cause.Reason, lane cause.Account) cause.Account {
	if !lane.Cause.Covers(reason) {
		return cause.Account{Cause: reason, Operation: op, Parts: lane.Parts}
	}

	if reason == cause.NoWorker {
		lane.Operation = op // the lane names only one of its operations without a worker
	}
	return lane
}

// addJob adds the cell's explanation of a job to the evidence, after an introduction.
func (f *finding) addJob(why *pb.ExplainJobResponse, introduction string) {
	text := introduction + why.GetMessage() + "."
	f.Evidence = append(f.Evidence, strings.ToUpper(text[:1])+text[1:])

	f.budget = why.GetBudget()
	switch reason := problem.Reason(why); {
	case reason == cause.Budget && f.budget != "" && f.Command != "":
		f.Command = display.Command("budget get", f.budget)
	case reason == cause.Paused && !cause.Named(f.Reason).Covers(reason):
		f.Command = "" // the job's message has the command for this kind of pause
	}
}

// why asks what a job waits for, and returns nil if that fails.
func (e *explainer) why(ctx context.Context, j *pb.TenantJob) *pb.ExplainJobResponse {
	ctx, cancel := context.WithTimeout(forTenant(ctx, j.GetTenant()), cli.CellTimeout)
	defer cancel()

	why, _ := e.s.Jobs.ExplainJob(ctx, &pb.ExplainJobRequest{JobId: j.GetJob().GetId()})
	return why
}

// waitingJobs lists the ready jobs and then the delayed ones. tenant and operation may be empty.
func (e *explainer) waitingJobs(
	ctx context.Context, tenant, operation string,
) ([]*pb.TenantJob, error) {
	ready, err := e.jobs(ctx, tenant, &pb.JobFilter{
		States: []pb.JobState{readyState}, Operation: operation,
	})
	if err != nil {
		return nil, err
	}

	delayed, err := e.jobs(ctx, tenant,
		&pb.JobFilter{States: []pb.JobState{delayedState}, Operation: operation})
	return append(ready, delayed...), err
}

// jobs lists the newest jobs of a tenant, or of all tenants that the API key can see.
func (e *explainer) jobs(
	ctx context.Context, tenant string, f *pb.JobFilter,
) ([]*pb.TenantJob, error) {
	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()

	tenant = cmp.Or(tenant, e.s.Target.Tenant)
	if tenant == "" {
		found, err := e.s.CrossTenant.SearchJobs(ctx, &pb.SearchJobsRequest{
			Filter: f, PageSize: jobsListed,
		})
		if err == nil {
			return found.GetJobs(), nil
		} else if !cli.Denied(err) {
			return nil, e.s.CallError("search for jobs", err)
		}
	}

	list, err := e.s.Jobs.ListJobs(forTenant(ctx, tenant), &pb.ListJobsRequest{
		States: f.GetStates(), Class: f.GetClass(), Operation: f.GetOperation(), PageSize: jobsListed,
	})
	if err != nil {
		return nil, e.s.CallError("list jobs", err)
	}

	var jobs []*pb.TenantJob
	for _, j := range list.GetJobs() {
		jobs = append(jobs, &pb.TenantJob{Tenant: tenant, Job: j})
	}
	return jobs, nil
}

// jobGroup is one tenant's jobs of one operation, class and state.
type jobGroup struct {
	example *pb.TenantJob // the oldest
	newest  *pb.TenantJob
	jobs    int
	partial bool // the list may lack older jobs
	ready   bool
	blocked bool // they have been behind the head of a sequence for a while
}

// groupJobs groups a list of waiting jobs, newest first. Ready and blocked jobs come first, and then
// the largest groups.
func groupJobs(now time.Time, list []*pb.TenantJob) (groups []*jobGroup) {
	byKind := map[string]*jobGroup{}
	for _, found := range list {
		j := found.GetJob()
		ready, scheduled := j.GetState() == readyState, j.GetNotBefore().AsTime().After(now)
		queued := !ready && !scheduled && j.GetAttempt() == 0 && j.GetSequence() != ""

		kind := fmt.Sprint(found.GetTenant(), " ", j.GetOperation(), " ", j.GetClass(), ready)
		if !ready {
			kind += fmt.Sprint(scheduled, queued, j.GetAttempt() > 0)
		}
		if byKind[kind] == nil {
			byKind[kind] = &jobGroup{newest: found, ready: ready, partial: len(list) >= jobsListed}
			groups = append(groups, byKind[kind])
		}

		g := byKind[kind]
		g.jobs++
		g.example = found
		g.blocked = queued && now.Sub(j.GetCreateTime().AsTime()) > blockedAfter
	}

	rank := func(g *jobGroup) int {
		if g.ready || g.blocked {
			return g.jobs + 2*jobsListed
		}
		return g.jobs
	}
	slices.SortStableFunc(groups, func(a, b *jobGroup) int { return cmp.Compare(rank(b), rank(a)) })
	return groups
}

// addGroups adds a finding for each group, from its oldest job.
func (e *explainer) addGroups(ctx context.Context, groups []*jobGroup) {
	for _, g := range groups {
		if len(e.Findings) == findingsMax {
			e.Omitted++
			continue
		}

		why := e.why(ctx, g.example)
		if !waits(why) && g.newest != g.example {
			// The oldest job of a busy operation starts before it can be examined.
			g.example = g.newest
			why = e.why(ctx, g.example)
		}
		if !waits(why) {
			continue // it has started meanwhile
		}

		j := g.example.GetJob()
		f := e.jobFinding(ctx, g.example, why)
		f.Jobs = display.Plural(g.jobs, j.GetOperation()+" job")
		if g.partial {
			f.Jobs = "at least " + f.Jobs
		}
		if tenant := g.example.GetTenant(); tenant != "" {
			f.Jobs += " of " + tenant
		}
		f.Jobs += ", such as " + j.GetId()
		e.add(f)
	}
}

func waits(why *pb.ExplainJobResponse) bool {
	return why.GetState() == readyState || why.GetState() == delayedState
}
