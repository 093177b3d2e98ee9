package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/problem"
)

// pageTenants is how many tenants a list across tenants shows before it links to the next page.
const pageTenants = 20

type schedulesView struct {
	OfPlans, OfTenants scheduleTable
}

type scheduleTable struct {
	Rows  []scheduleRow
	Owner string // the heading of the owners' column; empty for none
	More  []link // tenants that have further schedules
	Next  string
}

type scheduleRow struct {
	*pb.Schedule
	Owner          link
	URL, When      string
	Upcoming       string
	Tone           tone
	State, Problem string
	LastRun        string
}

func schedulesPage(ctx context.Context, v *visit, tenant string) (*page, error) {
	view := &schedulesView{}
	p := &page{
		template: "schedules", Title: v.listTitle("Schedules", tenant), Live: true, Data: view,
		Command: command("schedule list", "tenant", v.get("tenant")),
	}
	if err := view.OfTenants.list(ctx, v, p, tenant); err != nil {
		return nil, err
	}
	if tenant == "" {
		p.Command, p.refresh = "", scanRefresh
	}

	if tenant == "" && v.get("page") == "" {
		var err error
		view.OfPlans, err = planSchedules(ctx, v, "")
		p.missing("the schedules of plans", err)
	}

	rows := len(view.OfTenants.Rows) + len(view.OfPlans.Rows)
	more := view.OfTenants.Next != "" || view.OfPlans.Next != "" || len(view.OfTenants.More) > 0
	p.countRows(v, rows, more)

	p.addProblems(ctx, v, tenant, problem.StalledSchedules)
	p.Lead = "A schedule submits a job at set times."
	if rows == 0 {
		p.Commands = []string{command("schedule create nightly report.build --cron @daily",
			"tenant", cmp.Or(tenant, "TENANT"))}
	}
	return p, nil
}

func (t *scheduleTable) list(ctx context.Context, v *visit, p *page, tenant string) error {
	if tenant != "" {
		list, err := api(v, rpc.NewScheduleServiceClient).ListSchedules(ctx,
			&pb.ListSchedulesRequest{PageSize: pageRows, PageToken: v.get("page")})
		for _, s := range list.GetSchedules() {
			t.Rows = append(t.Rows, scheduleRowOf(v, tenant, s))
		}
		t.Next = v.with("page", list.GetNextPageToken())
		return err
	}

	list, err := api(v, rpc.NewCrossTenantServiceClient).SearchSchedules(ctx,
		&pb.SearchSchedulesRequest{PageSize: pageTenants, PageToken: v.get("page")})
	for _, of := range list.GetTenants() {
		for _, s := range of.GetSchedules() {
			t.Rows = append(t.Rows, scheduleRowOf(v, of.GetTenant(), s))
		}
		if of.GetMore() {
			t.More = append(t.More, link{of.GetTenant(), href("schedules", "tenant", of.GetTenant())})
		}
	}

	t.Owner, t.Next = "Tenant", v.with("page", list.GetNextPageToken())
	p.addGaps(list.GetGaps())
	return err
}

// planSchedules lists the schedules of one plan, or of all if plan is empty.
func planSchedules(ctx context.Context, v *visit, plan string) (scheduleTable, error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	list, err := api(v, rpc.NewPlanServiceClient).ListPlanSchedules(ctx,
		&pb.ListPlanSchedulesRequest{Plan: plan, PageSize: pageRows, PageToken: v.get("plan-page")})
	t := scheduleTable{Next: v.with("plan-page", list.GetNextPageToken())}
	if plan == "" {
		t.Owner = "Plan"
	}
	for _, s := range list.GetSchedules() {
		t.Rows = append(t.Rows, scheduleRowOf(v, "", s))
	}
	return t, err
}

// scheduleRowOf describes a tenant's schedule, or a plan's definition if tenant is empty.
func scheduleRowOf(v *visit, tenant string, s *pb.Schedule) scheduleRow {
	spec, status := s.GetSpec(), s.GetStatus()
	r := scheduleRow{
		Schedule: s, Owner: link{tenant, href("schedules", "tenant", tenant)},
		URL:  href("schedule", "tenant", tenant, "id", s.GetId()),
		When: spec.GetCron() + ", " + cmp.Or(spec.GetTimeZone(), "UTC"), Upcoming: "–",
	}
	if spec.GetAt() != nil {
		r.When = "once, on " + fireTime(spec.GetAt())
	}
	if next := status.GetNextTimes(); len(next) > 0 {
		r.Upcoming = fireTime(next[0])
	}

	if tenant == "" {
		r.Owner = link{s.GetPlan(), href("plan", "id", s.GetPlan())}
		r.URL = href("plan-schedule", "plan", s.GetPlan(), "id", s.GetId())
	}

	switch {
	case s.GetPaused():
		r.State = "is paused"
	case status.GetRefusal() != "":
		r.Tone, r.State, r.Problem = toneBad, "is stalled", v.message(status.GetRefusal())
	case status.GetWaitTime() != nil:
		r.Tone, r.State = toneWarn, "waits for its previous job"
	case tenant == "":
		r.State = "runs for " + display.Count(status.GetTenants(), "tenant", "tenants")
	case len(status.GetNextTimes()) == 0:
		r.State = "has ended"
	default:
		r.State = "is active"
	}

	if runs := status.GetRuns(); len(runs) > 0 {
		result, resultTone := runResult(runs[0])
		r.LastRun = "last run: " + result
		if r.Tone == "" && !s.GetPaused() {
			r.Tone = resultTone
		}
	}
	return r
}

// fireTime includes the year, because a schedule's times can be years apart.
func fireTime(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return strings.TrimSuffix(t.AsTime().Format("2 Jan 2006, 15:04:05"), ":00")
}

func runResult(r *pb.ScheduleRun) (string, tone) {
	switch {
	case r.GetKind() == pb.RunKind_RUN_KIND_SKIPPED:
		return "skipped", toneWarn
	case r.GetKind() == pb.RunKind_RUN_KIND_MISSED:
		return "missed", toneWarn
	case r.GetState() == pb.JobState_JOB_STATE_UNSPECIFIED:
		return "unknown", ""
	}
	return stateOf(r.GetState()).Label, stateOf(r.GetState()).Tone()
}

// scheduleView has no payload, because a view of one would have to be audited.
type scheduleView struct {
	Facts    facts
	Runs     []runRow
	HasRuns  bool // false for a plan's definition
	Upcoming []string
}

type runRow struct {
	Time, Result, Note string
	Tone               tone
	Job                link
}

func getSchedule(ctx context.Context, v *visit, tenant string) (*pb.Schedule, error) {
	if tenant == "" {
		got, err := api(v, rpc.NewPlanServiceClient).GetPlanSchedule(ctx,
			&pb.GetPlanScheduleRequest{Plan: v.get("plan"), Id: v.get("id")})
		return got.GetSchedule(), err
	}
	got, err := api(v, rpc.NewScheduleServiceClient).GetSchedule(ctx,
		&pb.GetScheduleRequest{Id: v.get("id")})
	return got.GetSchedule(), err
}

func planSchedulePage(ctx context.Context, v *visit) (*page, error) {
	return schedulePage(ctx, v, "")
}

// schedulePage shows a tenant's schedule, or a plan's definition if tenant is empty.
func schedulePage(ctx context.Context, v *visit, tenant string) (*page, error) {
	s, err := getSchedule(ctx, v, tenant)
	if err != nil {
		return nil, err
	}

	row, target := scheduleRowOf(v, tenant, s), scheduleTarget(v, tenant)
	view := &scheduleView{Facts: scheduleFacts(v, tenant, row), HasRuns: tenant != ""}
	p := &page{
		template: "schedule", Title: "Schedule " + s.GetId(), Live: true, Data: view,
		Command: scheduleCommand(v, "get", tenant),
	}
	p.Headline = "The schedule " + row.State + "."
	p.Lead = sentence(cmp.Or(row.Problem, row.LastRun))
	if since := s.GetStatus().GetWaitTime(); since != nil && !s.GetPaused() {
		p.Tone, p.Mark = row.Tone, "Waiting since "+date(since)
	}

	for _, t := range s.GetStatus().GetNextTimes() {
		view.Upcoming = append(view.Upcoming, fireTime(t))
	}

	for _, r := range s.GetStatus().GetRuns() {
		view.Runs = append(view.Runs, runRowOf(tenant, r))
	}

	if tenant != "" && v.submits() {
		p.offer("Run now…", href("do/run-schedule", target...))
	}

	switch inherited := tenant != "" && s.GetPlan() != ""; {
	case inherited || !v.changesJobs():
	case s.GetPaused():
		p.offer("Resume…", href("do/resume-schedule", target...))
	default:
		p.offer("Pause…", href("do/pause-schedule", target...))
	}
	return p, nil
}

// scheduleTarget returns the parameters that name the page's schedule.
func scheduleTarget(v *visit, tenant string) []string {
	if tenant == "" {
		return []string{"plan", v.get("plan"), "id", v.get("id")}
	}
	return []string{"tenant", v.get("tenant"), "id", v.get("id")}
}

func scheduleCommand(v *visit, verb, tenant string) string {
	return command("schedule "+verb, slices.Concat([]string{"", v.get("id")},
		scheduleTarget(v, tenant)[:2])...)
}

func runRowOf(tenant string, r *pb.ScheduleRun) runRow {
	row := runRow{Time: fireTime(r.GetFireTime())}
	row.Result, row.Tone = runResult(r)
	times := display.Count(r.GetCount(), "fire time", "fire times")
	row.Note = map[pb.RunKind]string{
		pb.RunKind_RUN_KIND_MANUAL:   "started manually",
		pb.RunKind_RUN_KIND_BACKFILL: "part of a backfill",
		pb.RunKind_RUN_KIND_SKIPPED:  times + ", because an earlier job had not finished",
		pb.RunKind_RUN_KIND_MISSED:   times + ", too late to catch up",
	}[r.GetKind()]
	if id := r.GetJobId(); id != "" {
		row.Job = link{shortID(id), jobURL(tenant, id)}
	}
	return row
}

func scheduleFacts(v *visit, tenant string, r scheduleRow) (f facts) {
	spec, status := r.GetSpec(), r.GetStatus()
	f.link("Tenant", tenant, href("tenant", "tenant", tenant))
	if v.Operator() {
		f.link("Defined by the plan", r.GetPlan(), href("plan", "id", r.GetPlan()))
	} else {
		f.add("Defined by the plan", r.GetPlan())
	}

	f.add("Operation", spec.GetJob().GetOperation())
	f.add("Class", className(max(spec.GetJob().GetClass(), pb.Class_CLASS_INTERACTIVE)))
	f.add("Fires", r.When)
	if tenant == "" {
		f.add("Time zone", "each tenant's own, if it has one")
	}

	f.add("Starts", fireTime(spec.GetStartTime()))
	f.add("Ends", fireTime(spec.GetEndTime()))
	if spread := spec.GetSpread(); spread.AsDuration() > 0 {
		f.add("Spread over", duration(spread))
	}

	f.add("Overlap policy", enum(max(spec.GetOverlap(), pb.Overlap_OVERLAP_SKIP), "OVERLAP_"))
	f.add("Catch-up policy", enum(cmp.Or(spec.GetCatchUp(), pb.CatchUp_CATCH_UP_ONE), "CATCH_UP_"))
	f.time("Last changed", status.GetUpdateTime())
	if tenant == "" {
		return f
	}

	f.link("Jobs", fmt.Sprintf("%s submitted, %s skipped, %s missed",
		display.Number(status.GetSubmitted()), display.Number(status.GetSkipped()),
		display.Number(status.GetMissed())),
		href("jobs", "tenant", tenant, "label", scheduleLabel+"="+r.GetId()))
	if b := status.GetBackfill(); b.GetNextTime() != nil {
		f.add("Backfill", display.Number(b.GetSubmitted())+" of "+jobs(b.GetTotal())+" submitted")
	}
	return f
}
