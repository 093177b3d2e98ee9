package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/jobtable"
)

const (
	// previewRows is how many jobs of each state a tenant's summary shows.
	previewRows = 12
	// waitingRows is how many waiting jobs are read for that. The API lists the newest first, and
	// the oldest matter most.
	waitingRows = 500
	// explainedMax limits the ExplainJob calls of one page.
	explainedMax = 8
)

type jobsView struct {
	States   []stateCount
	Form     filterForm
	Paused   []*pb.TenantPause
	Sections []*jobSection
}

// A jobSection is a list of jobs.
type jobSection struct {
	ID, Title string
	Alone     bool // it is the only list, so only screen readers need its title
	Note      string
	Groups    []*jobGroup
	Buttons   []link
	// Actions are offered for the selected jobs, and ForAll links to the same for all that match
	// Filter.
	Actions []jobAction
	ForAll  []link
	Filter  jobFilter
}

// A jobGroup is jobs that wait for the same thing. Other jobs are in one group without a reason.
type jobGroup struct {
	Reason, Message string
	Title           string // of a group of delayed jobs
	Rows            []jobRow
	// ShowTenant and Selectable add a column each.
	ShowTenant, Selectable bool
}

type jobRow struct {
	*pb.Job
	Tenant, URL string
	Status      jobState
	ErrorLine   string
	Wait        *wait  // of a job that waits for its first attempt
	Note        string // adds to the state
	Time        relativeTime
	// LabelText and PayloadStart tell similar jobs apart.
	LabelText, PayloadStart string
	Waited, Ran             string // before all attempts, and in the last one; empty if unknown
}

func jobsPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	f := filterOf(v)
	view := &jobsView{Form: f.jobsForm(v)}
	p := &page{
		template: "jobs", Title: v.listTitle("Jobs", tenant), Command: f.command(v, "job list"),
		Live: v.get("page") == "", Data: view,
	}
	var slos classSLOs
	if tenant != "" {
		slos = slosOf(ctx, v)
	}
	build := view.list
	if v.showsPayloads(tenant) {
		if err := v.RecordView(ctx, cell.TenantID(tenant), "Payloads", "list"); err != nil {
			return nil, err
		}
		p.Live, p.Mark = false, "This view is recorded in the audit log, and does not update"
	} else if tenant != "" && f == (jobFilter{Tenant: f.Tenant}) {
		build = view.summarize
	}
	if err := build(ctx, v, p, tenant, slos); err != nil {
		return nil, err
	}

	v.counts.refresh(ctx, v, tenant, f)
	view.States = v.counts.links(f)

	if len(view.Sections) == 0 {
		p.Lead = "No job matches. "
		if v.get("page") != "" {
			p.Lead = "No older job matches. "
		} else if f == (jobFilter{Tenant: f.Tenant}) && len(p.Gaps) == 0 {
			p.Lead = noneText(tenant, "jobs") + " "
		}
		p.Lead += "Finished jobs are listed until their retention period ends."
	} else if first := view.Sections[0]; first.ID == "ready" && tenant != "" && first.Groups != nil {
		p.markLate(slos)
	}
	if tenant != "" && len(view.Sections) > 0 && !v.showsPayloads(tenant) {
		last := view.Sections[len(view.Sections)-1]
		payloads := href("jobs", f.pairs("page", v.get("page"), "payloads", "1")...)
		last.Buttons = append(last.Buttons, link{"Show payloads", payloads})
	}
	if tenant == "" {
		p.refresh = scanRefresh
		view.Paused = p.offerPause(ctx, v, f.Operation)
	}
	return p, nil
}

// list shows one page of the jobs that match the filter.
func (view *jobsView) list(
	ctx context.Context, v *visit, p *page, tenant string, slos classSLOs,
) error {
	f := filterOf(v).pinned(v.now)
	filter, err := f.parse(v.now)
	if err != nil {
		return err
	}

	list, err := listJobs(ctx, v, tenant,
		&pb.SearchJobsRequest{Filter: filter, PageSize: pageRows, PageToken: v.get("page")}, 1)
	if err != nil {
		return err
	}

	p.addGaps(list.GetGaps())
	next := list.GetNextPageToken()
	if len(list.GetJobs()) == 0 && next == "" {
		return nil
	}

	s := &jobSection{ID: "list", Title: "Jobs, newest first", Alone: true, Filter: f}
	view.Sections = []*jobSection{s}
	if len(filter.GetStates()) == 1 {
		s.ID = stateOf(filter.GetStates()[0]).Name()
	}
	if next != "" {
		s.Buttons = []link{{"Show older jobs", href("jobs", f.pairs("page", next)...)}}
	}
	if len(list.GetJobs()) == 0 {
		s.Note, s.Buttons[0].Text = "None of the newest jobs matches.", "Search older jobs"
	}

	rows := jobRows(v, list.GetJobs(), slos)
	if slices.ContainsFunc(rows, func(r jobRow) bool { return r.ErrorLine != "" }) {
		p.offer("Group by error", href("failures", filterOf(v).pairs()...))
	}

	for _, a := range jobActions() {
		applies := func(r jobRow) bool { return a.appliesTo(r.GetState()) }
		if v.changesJobs() && slices.ContainsFunc(rows, applies) {
			s.Actions = append(s.Actions, a)
			s.ForAll = append(s.ForAll, link{a.phrase("all") + "…", a.allURL(f)})
		}
	}

	if s.ID == "ready" && tenant != "" {
		s.Groups = groupJobs(ctx, v, rows, pageRows)
	} else if len(rows) > 0 {
		s.Groups = groupDelayed(v.now, rows, len(rows))
	}

	for _, g := range s.Groups {
		g.Selectable, g.ShowTenant = len(s.Actions) > 0, tenant == ""
	}
	return nil
}

// summarize shows a few of a tenant's jobs in each of the main states.
func (view *jobsView) summarize(
	ctx context.Context, v *visit, p *page, tenant string, slos classSLOs,
) error {
	for _, state := range []pb.JobState{
		pb.JobState_JOB_STATE_READY, pb.JobState_JOB_STATE_LEASED, pb.JobState_JOB_STATE_DELAYED,
		pb.JobState_JOB_STATE_FAILED, pb.JobState_JOB_STATE_SUCCEEDED,
	} {
		s, err := previewJobs(ctx, v, tenant, stateOf(state), slos)
		if err != nil {
			return err
		}
		if s != nil {
			view.Sections = append(view.Sections, s)
		}
	}

	if len(view.Sections) == 0 { // the tenant may have jobs in the other states
		return view.list(ctx, v, p, tenant, slos)
	}
	return nil
}

// previewJobs returns nil if no job is in the state.
func previewJobs(
	ctx context.Context, v *visit, tenant string, state jobState, slos classSLOs,
) (*jobSection, error) {
	req := &pb.SearchJobsRequest{
		Filter: &pb.JobFilter{States: []pb.JobState{state.state}}, PageSize: previewRows,
	}
	if state.state == pb.JobState_JOB_STATE_READY || state.state == pb.JobState_JOB_STATE_DELAYED {
		req.PageSize = waitingRows
	}

	list, err := listJobs(ctx, v, tenant, req, 0)
	count, more := &pb.CountMatchesResponse{Jobs: int64(len(list.GetJobs()))}, false
	if list.GetNextPageToken() != "" {
		count, more, err = countJobs(ctx, v, tenant, req.GetFilter())
	}
	if err != nil || (count.GetJobs() == 0 && !more) {
		return nil, err
	}

	f := jobFilter{Tenant: v.get("tenant"), State: state.Name()}
	s := &jobSection{
		ID: f.State,
		Title: fmt.Sprintf("%s jobs (%s%s)", strings.TrimSuffix(sentence(state.Label), "."),
			atLeast(more), display.Number(count.GetJobs())),
		Buttons: []link{{"Show all", href("jobs", f.pairs()...)}},
	}
	rows := jobRows(v, list.GetJobs(), slos)
	if state.state == pb.JobState_JOB_STATE_READY && len(rows) > 0 {
		slices.Reverse(rows)
		s.Note = "These jobs have waited longest."
		if list.GetNextPageToken() != "" {
			s.Note = fmt.Sprintf("Of the newest %d jobs, these have waited longest.", len(rows))
		}
	}

	for _, a := range jobActions() {
		if a.appliesTo(state.state) && a.Name != "delete" && v.changesJobs() {
			s.Buttons = append(s.Buttons, link{a.phrase("all") + "…", a.allURL(f)})
		}
	}

	s.Groups = groupJobs(ctx, v, rows, previewRows)
	if state.state == pb.JobState_JOB_STATE_DELAYED {
		s.Groups = groupDelayed(v.now, rows, previewRows/2)
	}
	return s, nil
}

// markLate says how many of the tenant's jobs are late.
func (s *summary) markLate(slos classSLOs) {
	var overdue int64
	var oldest time.Duration
	for _, o := range slos {
		overdue += o.GetOverdue()
		oldest = max(oldest, o.GetOldestWait().AsDuration())
		if o.GetOverdue() > 0 && isAffected(o.GetNow()) {
			s.Tone = toneBad
		}
	}

	if overdue > 0 {
		s.Mark = fmt.Sprintf("%s late in total; the oldest has waited %s",
			jobs(overdue), display.Duration(oldest))
	}
}

type classSLOs map[pb.Class]*pb.ObjectiveStatus

// slosOf returns the tenant's SLOs by class. Without metrics it is empty, and jobs are shown
// without a target.
func slosOf(ctx context.Context, v *visit) classSLOs {
	m, _ := api(v, rpc.NewMeasureServiceClient).GetTenantMeasures(ctx, &pb.GetTenantMeasuresRequest{})
	slos := classSLOs{}
	for _, l := range m.GetLanes() {
		slos[l.GetClass()] = l.GetObjective()
	}
	return slos
}

// within returns a job's SLO target, or 0 if no SLO covers its wait.
func (s classSLOs) within(j *pb.Job) time.Duration {
	o := s[j.GetClass()]
	if j.GetSidelined() || selfCaused(o.GetNow().GetCause()) {
		return 0
	}
	return o.GetWithin().AsDuration()
}

func jobRows(v *visit, list []*pb.TenantJob, slos classSLOs) []jobRow {
	var scale time.Duration
	for _, found := range list {
		if j := found.GetJob(); j.GetState() == pb.JobState_JOB_STATE_READY {
			scale = widen(scale, sinceDue(v.now, j), slos.within(j))
		}
	}
	var rows []jobRow
	for _, found := range list {
		j := found.GetJob()
		r := jobRow{
			Job: j, Tenant: found.GetTenant(), URL: jobURL(found.GetTenant(), j.GetId()),
			Status: stateOf(j.GetState()), Time: jobTime(v.now, j), LabelText: labelText(j),
		}
		if v.showsPayloads(r.Tenant) {
			r.PayloadStart = payloadStart(j)
		}
		if errorMatters(j) {
			r.ErrorLine = errorLine(j.GetError())
		}

		switch {
		case j == nil:
			continue
		case j.GetState() == pb.JobState_JOB_STATE_LEASED:
			r.Note = "on " + j.GetWorker()
		case j.GetFinishTime() != nil, j.GetAttempt() > 0:
		case j.GetState() == pb.JobState_JOB_STATE_READY:
			r.Wait = newWait(sinceDue(v.now, j), slos.within(j), scale)
		case !j.GetNotBefore().AsTime().After(v.now):
			r.Note = "behind other jobs"
		}
		r.Waited, r.Ran = lastAttemptTimes(v.now, j)
		rows = append(rows, r)
	}
	return rows
}

// lastAttemptTimes returns the job's wait before, and the duration of, an attempt that is running or
// has finished the job.
func lastAttemptTimes(now time.Time, j *pb.Job) (waited, ran string) {
	state, started := j.GetState(), j.GetLeaseTime().AsTime()
	switch {
	case j.GetLeaseTime() == nil:
		return "", ""
	case state == pb.JobState_JOB_STATE_LEASED:
		ran = display.Duration(now.Sub(started))
	case state == pb.JobState_JOB_STATE_SUCCEEDED, state == pb.JobState_JOB_STATE_FAILED:
		ran = display.Duration(j.GetFinishTime().AsTime().Sub(started))
	default:
		return "", ""
	}

	if j.GetAttempt() > 1 || j.GetRetryTime() != nil {
		return totalWait(now, j), ran
	}
	if j.GetWait() != nil {
		return duration(j.GetWait().GetTotal()), ran
	}

	// Short waits are not stored. The job's times give them, unless something else held it back.
	if j.GetAfter() == nil && j.GetSequence() == "" {
		waited = display.Duration(sinceDue(started, j))
	}
	return waited, ran
}

// totalWait describes the waits before all of a job's attempts.
func totalWait(now time.Time, j *pb.Job) string {
	total, exact := jobtable.TotalWait(j, now)
	if !exact {
		return "≤ " + display.Duration(total)
	}
	return display.Duration(total)
}

// sinceDue returns the time from a job's submission, or from the end of its delay, until t.
func sinceDue(t time.Time, j *pb.Job) time.Duration {
	return min(t.Sub(j.GetCreateTime().AsTime()), t.Sub(j.GetNotBefore().AsTime()))
}

func jobURL(tenant, id string) string { return href("job", "tenant", tenant, "id", id) }

// groupJobs asks why one job of each kind waits. Jobs of the same class, operation and concurrency
// keys wait for the same thing.
func groupJobs(ctx context.Context, v *visit, rows []jobRow, rowsMax int) []*jobGroup {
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
			g.Reason = waitsFor(explained[kind], r.GetClass())
			g.Message = v.message(explained[kind].GetMessage())
		}

		i := slices.IndexFunc(groups, func(other *jobGroup) bool { return other.Reason == g.Reason })
		if i < 0 {
			i, groups = len(groups), append(groups, &g)
		}
		if len(groups[i].Rows) < rowsMax {
			groups[i].Rows = append(groups[i].Rows, r)
		}
	}
	return groups
}
