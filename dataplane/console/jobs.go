package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	// previewRows is how many jobs of each state are shown when no state is chosen.
	previewRows = 12
	// waitingRows is how many waiting jobs are read for that. The API lists the newest first, and
	// the oldest matter most.
	waitingRows = 500
	// explainedMax limits the ExplainJob calls of one page.
	explainedMax = 8
	// searchTime is how long the page of one state looks for its first job.
	searchTime = time.Second
)

type jobsView struct {
	Filter   jobFilter
	States   []jobState
	Sections []*jobSection
}

// A jobSection is the jobs in one state.
type jobSection struct {
	State, Title string
	Note         string
	Groups       []*jobGroup
	Buttons      []link
}

// A jobGroup is jobs that wait for the same thing. Other states have one group without a reason.
type jobGroup struct {
	Reason, Message string
	Rows            []jobRow
}

type jobRow struct {
	*pb.Job
	URL  string
	Wait *wait // of a job that waits for its first attempt
	When string
}

func jobsPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	f := filterOf(v)
	view := &jobsView{Filter: f, States: jobStates()}
	p := &page{
		template: "jobs", Title: "Jobs of " + tenant, Command: command("job list", f.pairs()...),
		Live: v.get("page") == "", Data: view,
	}
	states := []string{f.State}
	if f.State == "" {
		states = []string{"ready", "leased", "delayed", "failed", "succeeded"}
	}
	slos := slosOf(ctx, v)
	var counts []string
	for _, state := range states {
		f.State = state
		s, err := listJobs(ctx, v, f, slos)
		if err != nil {
			return nil, err
		}
		if len(s.Groups)+len(s.Buttons) > 0 {
			view.Sections, counts = append(view.Sections, s), append(counts, s.Title)
		}
	}
	if len(counts) == 0 {
		p.Headline = "No job of " + tenant + " matches."
		p.Lead = "Finished jobs are listed until their retention period ends."
		return p, nil
	}
	p.Headline = fmt.Sprintf("Of %s's jobs, %s.",
		tenant, strings.Join(counts[:min(2, len(counts))], " and "))
	if first := view.Sections[0]; first.State == "ready" && len(first.Groups) > 0 {
		p.addWaiting(first.Groups, slos)
	}
	return p, nil
}

func (v *summary) addWaiting(groups []*jobGroup, slos classSLOs) {
	var reasons []string
	for _, g := range groups {
		reasons = append(reasons, g.Reason)
	}
	v.Lead = "The jobs below are waiting " + strings.Join(reasons, ", or ") + "."
	var overdue int64
	var oldest time.Duration
	for _, o := range slos {
		overdue += o.GetOverdue()
		oldest = max(oldest, o.GetOldestWait().AsDuration())
		if o.GetOverdue() > 0 && isAffected(o.GetNow()) {
			v.Tone = toneBad
		}
	}
	if overdue > 0 {
		v.Mark = fmt.Sprintf("%s late in total; the oldest has waited %s",
			jobs(overdue), display.Duration(oldest))
	}
}

type classSLOs map[pb.Class]*pb.ObjectiveStatus

// slosOf returns the tenant's SLOs by class. Without metrics it is empty, and jobs are shown
// without a target.
func slosOf(ctx context.Context, v *visit) classSLOs {
	m, _ := api(v, rpc.NewMeasureServiceClient).GetTenantMeasures(ctx, &pb.GetTenantMeasuresRequest{})
	p := classSLOs{}
	for _, l := range m.GetLanes() {
		p[l.GetClass()] = l.GetObjective()
	}
	return p
}

// within returns a job's SLO target, or 0 if no SLO covers its wait.
func (p classSLOs) within(j *pb.Job) time.Duration {
	o := p[j.GetClass()]
	if j.GetSidelined() || selfCaused(o.GetNow().GetCause()) {
		return 0
	}
	return o.GetWithin().AsDuration()
}

func listJobs(ctx context.Context, v *visit, f jobFilter, slos classSLOs) (*jobSection, error) {
	filter, err := f.parse()
	if err != nil {
		return nil, err
	}
	req := &pb.ListJobsRequest{
		States: filter.GetStates(), Operation: filter.GetOperation(), Class: filter.GetClass(),
		Labels: filter.GetLabels(), PageSize: previewRows,
	}
	if v.get("state") != "" {
		req.PageSize, req.PageToken = pageRows, v.get("page")
	} else if f.State == "ready" {
		req.PageSize = waitingRows
	}
	list, err := searchJobs(ctx, v, req)
	if err != nil {
		return nil, err
	}
	state, next := stateOf(filter.GetStates()[0]), list.GetNextPageToken()
	listed := int64(len(list.GetJobs()))
	n, more := listed, false
	if next != "" || req.GetPageToken() != "" {
		if n, more, err = countJobs(ctx, v, filter); err != nil {
			return nil, err
		}
	}
	s := &jobSection{State: f.State, Title: atLeast(more) + display.Count(n, state.one, state.many)}
	rows := jobRows(v, list.GetJobs(), slos)
	if req.GetPageSize() == waitingRows && len(rows) > 0 {
		slices.Reverse(rows)
		s.Note = "These jobs have waited longest."
		if next != "" {
			s.Note = fmt.Sprintf("Of the newest %d jobs, these have waited longest.", listed)
		}
		s.Buttons = []link{{"Show all", href("jobs", f.pairs()...)}}
	} else if next != "" && (n > listed || more) {
		s.Note = fmt.Sprintf("This page shows %d of them, newest first.", listed)
		s.Buttons = []link{{"Show older jobs", href("jobs", append(f.pairs(), "page", next)...)}}
		if listed == 0 {
			s.Note, s.Buttons[0].Text = "Many newer jobs are listed before them.",
				"Search older jobs"
		}
	}
	if n > 0 && state.action != "" && v.changesJobs() {
		to := href("do/"+strings.ToLower(state.action)+"-jobs", f.pairs()...)
		s.Buttons = append(s.Buttons, link{state.action + " all that " + state.many + "…", to})
	}
	s.Groups = groupJobs(ctx, v, rows)
	return s, nil
}

// searchJobs skips empty pages when a state is chosen. Each call scans a limited number of jobs,
// newest first, so running jobs come after the whole backlog.
func searchJobs(
	ctx context.Context, v *visit, first *pb.ListJobsRequest,
) (*pb.ListJobsResponse, error) {
	client, req := api(v, rpc.NewJobServiceClient), proto.CloneOf(first)
	for began := time.Now(); ; {
		list, err := client.ListJobs(ctx, req)
		req.PageToken = list.GetNextPageToken()
		if len(list.GetJobs()) > 0 || req.GetPageToken() == "" || v.get("state") == "" ||
			time.Since(began) > searchTime {
			return list, err
		}
	}
}

func jobRows(v *visit, list []*pb.Job, slos classSLOs) []jobRow {
	waited := func(j *pb.Job) time.Duration {
		return min(v.now.Sub(j.GetCreateTime().AsTime()), v.now.Sub(j.GetNotBefore().AsTime()))
	}
	var scale time.Duration
	for _, j := range list {
		scale = widen(scale, waited(j), slos.within(j))
	}
	rows := make([]jobRow, len(list))
	for i, j := range list {
		r := jobRow{Job: j, URL: href("job", "tenant", v.get("tenant"), "id", j.GetId())}
		switch {
		case j.GetFinishTime() != nil:
			r.When = "finished " + date(j.GetFinishTime())
		case j.GetState() == pb.JobState_JOB_STATE_LEASED:
			r.When = display.Duration(v.now.Sub(j.GetLeaseTime().AsTime())) + " on " + j.GetWorker()
		case j.GetAttempt() > 0:
			r.When = fmt.Sprintf("waiting for attempt %d", j.GetAttempt()+1)
		case j.GetState() == pb.JobState_JOB_STATE_DELAYED:
			r.When = "not before " + date(j.GetNotBefore())
		default:
			r.Wait = newWait(waited(j), slos.within(j), scale)
		}
		rows[i] = r
	}
	return rows
}

// groupJobs asks why one job of each kind waits. Jobs of the same class, operation and concurrency
// keys wait for the same thing.
func groupJobs(ctx context.Context, v *visit, rows []jobRow) []*jobGroup {
	var groups []*jobGroup
	client := api(v, rpc.NewJobServiceClient)
	explained := map[string]*pb.ExplainJobResponse{}
	for _, r := range rows {
		var g jobGroup
		if r.GetState() == pb.JobState_JOB_STATE_READY {
			kind := fmt.Sprint(r.GetClass(), r.GetOperation(), r.GetConcurrencyKeys(), r.GetSidelined())
			if _, ok := explained[kind]; !ok && len(explained) < explainedMax {
				// Without an answer the job is listed all the same, as one that waits to start.
				explained[kind], _ = client.ExplainJob(ctx, &pb.ExplainJobRequest{JobId: r.GetId()})
			}
			g.Reason = waitsFor(explained[kind].GetReason(), r.GetClass())
			g.Message = explained[kind].GetMessage()
		}
		i := slices.IndexFunc(groups, func(other *jobGroup) bool { return other.Reason == g.Reason })
		if i < 0 {
			i, groups = len(groups), append(groups, &g)
		}
		if v.get("state") != "" || len(groups[i].Rows) < previewRows {
			groups[i].Rows = append(groups[i].Rows, r)
		}
	}
	return groups
}
