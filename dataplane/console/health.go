package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/problem"
)

// The server decides what is a problem. This file only adds links to its health summary.

type healthView struct {
	// Headlined is the problem that the page's headline states, so only its details are shown.
	Headlined *problemRow
	Problems  []problemRow
	Omitted   int64
	AllURL    string            // the complete list, if the caller may see it
	Paged     bool              // Problems is a page of the complete list
	Present   bool              // Problems are the present conditions
	Workers   *pb.WorkerSummary // it follows those
	Next      string
}

type problemRow struct {
	Tone            tone
	Severity        string
	Summary, Detail string
	Changes         []string
	Advice          string
	URL             string // the page that shows more
	Subjects        []link
	ListURL         string // the page that lists the subjects, if the summary is abridged
	Since           string
	Command         string // for a problem that has no page
}

// healthOf returns the health summary of a tenant, or of the cluster if tenant is empty.
func healthOf(ctx context.Context, v *visit, tenant string) (*pb.Health, error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	if tenant == "" {
		o, err := overview(ctx, v)
		return o.GetHealth(), err
	}
	got, err := api(v, rpc.NewMeasureServiceClient).GetTenantHealth(ctx, &pb.GetTenantHealthRequest{})
	return got.GetHealth(), err
}

// addProblems lists the problems of one kind above a list of the objects that they concern. The
// affected objects may be on any page of that list.
func (p *page) addProblems(ctx context.Context, v *visit, tenant string, kind pb.ProblemKind) {
	h, err := healthOf(ctx, v, tenant)
	p.missing("current problems", err)
	p.showProblems(v, tenant, h, kind)
}

func (p *page) showProblems(v *visit, tenant string, h *pb.Health, kinds ...pb.ProblemKind) {
	only := slices.DeleteFunc(slices.Clone(h.GetProblems()),
		func(x *pb.Problem) bool { return !slices.Contains(kinds, x.GetKind()) })
	p.setHealth(v, tenant, &pb.Health{Problems: only})
	if len(only) > 0 && p.Mark == "" {
		p.Tone, p.Mark = severityTone(only[0]), "Needs attention"
	}
}

// setConditions begins a page with the present conditions. Unless the status is green, the first one
// is the page's headline.
func (p *page) setConditions(v *visit, o *pb.GetOverviewResponse) {
	conditions := problem.Conditions(o)
	p.setHealth(v, "", conditions)
	p.health.Present, p.health.Workers = true, o.GetWorkers()

	if len(conditions.GetProblems()) > 0 && problem.Warnings(o) != nil {
		p.Headline = conditions.GetProblems()[0].GetSummary()
		p.health.headlineFirst()
	}
}

func (p *page) setHealth(v *visit, tenant string, h *pb.Health) {
	p.health = healthView{Omitted: h.GetOmitted()}
	cluster := tenant == "" && v.Operator()
	if cluster {
		p.health.AllURL = href("problems")
	}

	for _, x := range h.GetProblems() {
		r := problemRow{
			Tone: severityTone(x), Severity: enum(x.GetSeverity(), "SEVERITY_"),
			Summary: x.GetSummary(), Detail: v.message(errorLine(x.GetDetail())),
			Changes: x.GetChanges(), Advice: x.GetAdvice(), URL: problemURL(v.Caller, tenant, x),
		}
		if x.GetSeverity() == problem.Note {
			r.Severity = "note"
		}
		if x.GetStartTime() != nil {
			r.Since = date(x.GetStartTime())
		}

		for _, s := range x.GetSubjects() {
			l := subjectLink(v.Caller, cmp.Or(tenant, s.GetTenant()), x.GetKind(), s)
			if l.Text != "" && !slices.Contains(r.Subjects, l) {
				r.Subjects = append(r.Subjects, l)
			}
		}

		// The list of problems has no notes. Late jobs lead to the list of tenants instead.
		listed := x.GetSeverity() != problem.Note || x.GetKind() == problem.LateJobs
		if cluster && listed && problem.Abridged(x) {
			r.ListURL = listURL(x)
		}
		if (r.URL == "" || r.Advice != "") && v.Operator() {
			r.Command = x.GetCommand()
		}
		p.health.Problems = append(p.health.Problems, r)
	}
}

// headlineFirst moves the first problem out of the list, because the page's headline states it.
func (h *healthView) headlineFirst() {
	r := h.Problems[0]
	if r.URL != "" {
		r.Subjects = slices.Insert(r.Subjects, 0, link{"Details", r.URL})
	}
	h.Headlined, h.Problems = &r, h.Problems[1:]
}

// listURL is the console's counterpart of [problem.ListCommand].
func listURL(x *pb.Problem) string {
	if x.GetKind() == problem.LateJobs {
		return href("tenants", "cell", problem.Subject(x).GetCell())
	}
	if x.GetKind() == problem.TenantsAffected {
		return href("tenants")
	}
	return href("problems", "kind", problem.Label(x.GetKind()), "name", x.GetName())
}

// problemsPage shows one page of the complete list of problems.
func problemsPage(ctx context.Context, v *visit) (*page, error) {
	kind := v.get("kind")
	req := &pb.ListProblemsRequest{
		Kind: problem.ParseKind(kind), Name: v.get("name"), PageSize: pageRows, PageToken: v.get("page"),
	}
	if req.GetKind() == 0 && kind != "" {
		return nil, cell.Invalidf("kind", "use one of "+strings.Join(problem.Labels(), ", "),
			"is not a kind of problem")
	}

	list, err := api(v, rpc.NewIncidentServiceClient).ListProblems(ctx, req)
	if err != nil {
		return nil, err
	}

	p := &page{
		Title: "Problems", Command: command("problem list", "kind", kind, "name", req.GetName()),
		Live: req.GetPageToken() == "",
	}
	p.setHealth(v, "", &pb.Health{Problems: list.GetProblems()})
	p.health.Paged, p.health.Next = true, v.with("page", list.GetNextPageToken())
	if len(list.GetProblems()) == 0 {
		p.Lead = "No problems were found."
	}
	if kind != "" || req.GetName() != "" {
		p.offer("Show all problems", p.health.AllURL)
	}

	p.silentCells(list.GetMissingCells())
	return p, nil
}

func severityTone(x *pb.Problem) tone {
	return map[pb.Severity]tone{problem.Warning: toneWarn, problem.Critical: toneBad}[x.GetSeverity()]
}

// problemURL returns the page that lists everything that a problem affects, or "" if the caller has
// no such page.
func problemURL(c Caller, tenant string, x *pb.Problem) string {
	first := problem.Subject(x)
	operation := first.GetOperation()
	waiting := href("jobs", "tenant", tenant, "operation", operation, "state", "ready")
	pages := map[pb.ProblemKind]string{
		problem.LateJobs: href("jobs", "tenant", tenant, "state", "ready"),
		problem.FailingJobs: href("failures",
			"tenant", tenant, "operation", operation, "state", stateFailing),
		problem.NoWorker:        waiting,
		problem.OperationHangs:  waiting,
		problem.OperationFloods: waiting,
		problem.FailingWebhooks: href("failures",
			"tenant", tenant, "operation", webhookOperation, "state", stateFailing),
		problem.StalledSchedules: href("schedules", "tenant", tenant),
		problem.StalledBatches:   href("batches", "tenant", tenant),
		problem.Rejections: href("tenant",
			"tenant", cmp.Or(tenant, first.GetTenant())) + "#limits",
	}
	if c.Operator() {
		pages[problem.LateJobs] = href("incident", "cell", first.GetCell())
		pages[problem.ExhaustedBudget] = href("budgets")
		pages[problem.LostWorkers] = href("workers")
		pages[problem.FaultyWorker] = href("workers")
		pages[problem.DeadAgents] = href("cells") + "#agents"

		for _, kind := range []pb.ProblemKind{
			problem.CellDown, problem.Overload,
			problem.HeldMigrations, problem.NoData, problem.TenantsRejected,
		} {
			pages[kind] = href("cells")
		}
	}

	// The simulation of an incident can only help jobs that wait for slots.
	o := x.GetObstacle()
	if x.GetKind() == problem.LateJobs && o != nil &&
		(o.GetReason() != problem.SlotsReason || x.GetSeverity() == problem.Note) {
		return jobURL(first.GetTenant(), first.GetJobId())
	}
	return pages[x.GetKind()]
}

// subjectLink links to the most specific object of a subject. The link has no URL if the caller has
// no page for it.
func subjectLink(c Caller, tenant string, kind pb.ProblemKind, s *pb.ProblemSubject) link {
	owned := func(what, path, id string) link {
		if c.Tenant == "" {
			what = tenant + ": " + what
		}
		return link{what, href(path, "tenant", tenant, "id", id)}
	}
	restricted := func(allowed bool, text, to string) link {
		if !allowed {
			to = ""
		}
		return link{text, to}
	}
	switch {
	case s.GetScheduleId() != "":
		return owned("schedule "+s.GetScheduleId(), "schedule", s.GetScheduleId())
	case s.GetBatchId() != "":
		return owned("batch "+s.GetBatchId(), "batch", s.GetBatchId())
	case s.GetJobId() != "":
		return owned("job "+shortID(s.GetJobId()), "job", s.GetJobId())
	case s.GetBudgetId() != "":
		return restricted(c.Operator(), "budget "+s.GetBudgetId(),
			href("budget", "id", s.GetBudgetId()))
	case s.GetOutbox() != "":
		return link{Text: "outbox " + s.GetOutbox()}
	case !c.Operator():
		return link{}
	case s.GetKeyId() != "" && tenant == "":
		return link{} // the problem's detail names the API key
	case s.GetMigrationId() != "":
		return link{"migration of " + tenant, href("cells", "move", s.GetMigrationId())}
	case s.GetWorker() != "":
		return link{s.GetWorker(), href("workers", "cell", s.GetCell())}
	case s.GetAgent() != "":
		return link{s.GetAgent(), href("cells") + "#agents"}
	case kind == problem.NoWorker && tenant != "":
		return link{
			tenant + ": " + display.Count(s.GetCount(), "waiting job", "waiting jobs"),
			href("jobs", "tenant", tenant, "operation", s.GetOperation(), "state", "ready"),
		}
	case tenant != "":
		return link{tenant, href("tenant", "tenant", tenant)}
	default:
		return link{s.GetCell(), href("cells")}
	}
}
