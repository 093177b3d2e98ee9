package console

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func paths() (all []string) {
	for _, r := range routes() {
		all = append(all, strings.TrimSuffix(r.path, "{$}"))
	}
	for _, name := range slices.Sorted(maps.Keys(actions())) {
		all = append(all, "do/"+name)
	}
	return all
}

// For any URL and API response, the page renders, text is escaped, figures are numbers, and GET
// changes nothing.
func FuzzPages(f *testing.F) {
	evil := url.QueryEscape(markup)
	for seed := range testenv.Size[uint64](3, 8) {
		f.Add(seed, "")
		f.Add(seed, "check=loss&cell="+evil+"&id="+evil)
		f.Add(seed, "tenant="+evil+"&state=ready&set=weight&to=2&operation="+evil)
		f.Add(seed, "action=retry&scope=all&from=1h&logs=1&q="+evil+"&error="+evil+"&group="+evil)
	}
	f.Add(uint64(0), "tenant=%ff&window=x&from=y&class=z&label=l&set=limit&to=NaN")
	c := New(Config{Name: markup})
	broken := regexp.MustCompile(`<x-evil|ZgotmplZ| style="| (x|y|width|height)="[^\d"][^"]*%"`)
	f.Fuzz(func(t *testing.T, seed uint64, query string) {
		api := &fakeAPI{random: rand.New(rand.NewPCG(seed, uint64(len(query))))}
		as := []Caller{
			api.caller("", "admin"), api.caller("", "operate"), api.caller(markup, "read"),
		}
		for _, path := range paths() {
			status, body := serve(c, request(t, as[seed%3], http.MethodGet, path+"?"+query))
			bad := broken.FindString(body)
			if bad != "" || status == http.StatusInternalServerError {
				t.Errorf("%s: status %d, with %q", path, status, bad)
			}
			if len(api.changes) > 0 {
				t.Fatalf("GET %s sent %v", path, api.changes)
			}
		}
	})
}

func TestTenantCannotAskForAnother(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	as := api.caller("acme", "read", "submit")
	for _, path := range []string{
		"", "tenant", "contract", "jobs", "job", "payload", "tenants", "placement", "do/jobs",
		"find", "failures", "schedules", "schedule", "plan-schedule", "batches", "batch", "bulks",
		"bulk", "plans", "plan", "budgets", "budget", "do/stop-bulk", "do/pause-schedule",
		"do/run-schedule", "do/cancel-batch", "do/delete-batch", "do/pause-operation",
	} {
		status, body := serve(c, request(t, as, http.MethodGet, path+"?tenant=hooli&state=ready"))
		if status == http.StatusOK || strings.Contains(body, "hooli") || len(api.tenants) > 0 {
			t.Errorf("%s: status %d after calls for %v:\n%s", path, status, api.tenants, body)
		}
	}
}

func TestOperatorSeesBudgets(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	sms := &pb.Budget{Id: "sms", Limit: "10/s"}
	api.answer("GetBudget", &pb.GetBudgetResponse{Budget: sms})
	api.answer("ListBudgets", &pb.ListBudgetsResponse{Budgets: []*pb.Budget{sms}})

	for _, path := range []string{"budgets", "budget?id=sms"} {
		status, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, path))
		if status != http.StatusOK || !strings.Contains(body, "10/s") {
			t.Errorf("%s: status %d:\n%s", path, status, body)
		}
	}
}

func TestPayloadIsShownOnlyOnceAudited(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	secret := &pb.Payload{Body: &pb.Payload_Json{Json: "4711081542"}}
	api.answer("GetJob", &pb.GetJobResponse{Job: &pb.Job{Payload: secret, Result: secret}})
	as := api.caller("acme", "read")
	for _, audit := range []error{nil, errors.New("the audit is away")} {
		as.RecordView = func(context.Context, cell.TenantID, string, string) error { return audit }
		for _, path := range paths() {
			_, body := serve(c, request(t, as, http.MethodGet, path))
			shown := strings.Contains(body, secret.GetJson())
			if shown != (path == "payload" && audit == nil) {
				t.Errorf("%s, audit's error %v: shown is %v", path, audit, shown)
			}
		}
	}
}

func TestMissingResultIsExplained(t *testing.T) {
	const reason = "convert the Decimal"
	c, api := New(Config{}), &fakeAPI{}
	job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED, ResultError: reason}
	api.answer("GetJob", &pb.GetJobResponse{Job: job})
	as := api.caller("acme", "read")

	// The reason may quote the result, so its view is audited too.
	for _, audit := range []error{nil, errors.New("the audit is away")} {
		as.RecordView = func(context.Context, cell.TenantID, string, string) error { return audit }
		for _, path := range []string{"payload", "job?logs=1"} {
			_, body := serve(c, request(t, as, http.MethodGet, path))
			if shown := strings.Contains(body, reason); shown != (audit == nil) {
				t.Errorf("%s, audit's error %v: shown is %v", path, audit, shown)
			}
		}
	}
}

func TestMitigationIsAppliedExactly(t *testing.T) {
	updates := []*pb.UpdateTenantRequest{
		{Id: "a&b=c", RunningMax: new(int64(3))},
		{Id: "..", ReservationBatch: new(0.25)},
		{Id: "acme", Weight: new(0.0)},
	}
	c, api := New(Config{}), &fakeAPI{}
	for _, scope := range []string{"operate", "admin"} { // only the second may
		serve(c, request(t, api.caller("", scope), http.MethodPost, updateURL(updates, 0)))
	}
	same := func(u *pb.UpdateTenantRequest, m proto.Message) bool { return proto.Equal(u, m) }
	if !slices.EqualFunc(updates, api.changes, same) {
		t.Errorf("sent %v, want %v", api.changes, updates)
	}
	updates[0].Plan = new("free")
	if link := updateURL(updates, 0); link != "" {
		t.Errorf("%s would apply a part of the mitigation", link)
	}
}

func TestBadInputChangesNothing(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	for _, target := range []string{
		"update?tenant=a&set=running_max&to=0.5", "update?tenant=a&set=weight&to=NaN",
		"update?tenant=a&set=limit&to=", "update?tenant=a&set=plan&to=1", "update?tenant=a",
		"jobs?action=cancel", "jobs?scope=all", "jobs?action=cancel&scope=selected",
		"jobs?action=cancel&scope=all&class=bulk", "jobs?action=cancel&scope=all&label=x",
		"jobs?action=cancel&scope=all&operation=%zz", "jobs?action=cancel&scope=all&state=failed",
		"jobs?action=retry&scope=all&from=yesterday", "jobs?action=retry&scope=all&from=-1h",
		"jobs?action=retry&scope=all&from=1h&time=started",
		"jobs?action=retry&scope=all&state=failed,",
		"pause-operation",
	} {
		status, _ := serve(c, request(t, api.caller("", "admin"), http.MethodPost, "do/"+target))
		if status != http.StatusBadRequest || len(api.changes) > 0 {
			t.Errorf("%s: status %d, and sent %v", target, status, api.changes)
		}
	}
}

func TestOnlySLOBreachesAreRed(t *testing.T) {
	for cause, want := range map[string]tone{
		"": toneGood, "neighbour": toneBad, "no_worker": toneBad, "unknown": toneBad,
		"own_volume": "", "own_limit": "",
	} {
		o := &pb.ObjectiveStatus{
			Ready: 1000, OldestWait: durationpb.New(seconds(90)),
			Now: &pb.Attainment{Broken: cause != "", Cause: cause, Neighbour: "hooli"},
		}
		m := &pb.GetTenantMeasuresResponse{Lanes: []*pb.LaneMeasures{{}, {Objective: o}}}
		got := tenantSummary(Caller{}, m, 0)
		if got.Tone != want || strings.Contains(supportMessage(o), "hooli") {
			t.Errorf("%q: %+v, and the customer is told %q", cause, got, supportMessage(o))
		}
	}
}

func TestALongWaitIsNotCalledWithinTarget(t *testing.T) {
	o := &pb.ObjectiveStatus{
		Ready: 1, Within: durationpb.New(seconds(5)), LongestWait: durationpb.New(seconds(273)),
	}
	m := &pb.GetTenantMeasuresResponse{Lanes: []*pb.LaneMeasures{{Objective: o}}}
	if got := tenantSummary(Caller{}, m, 0); !strings.Contains(got.Headline, "longer than") {
		t.Error(got.Headline)
	}
}

func TestPagesWorkWithoutControlPlane(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	for _, method := range []string{
		"ListCells", "ListMigrations", "ListTenants", "ExplainTenant",
		"ListPlans", "ListPlanSchedules", "ListOperationPauses", "ShowPlacement", "ListMembers",
	} {
		api.answer(method, nil)
	}
	for _, target := range []string{
		"cells", "tenants", "tenant?tenant=acme", "plans", "schedules", "jobs", "find?q=acme",
	} {
		status, body := serve(c, request(t, api.caller("", "admin"), http.MethodGet, target))
		if status != http.StatusOK || !strings.Contains(body, "Unknown: ") {
			t.Errorf("%s: status %d:\n%s", target, status, body)
		}
	}
}

func TestCommandsCanBePasted(t *testing.T) {
	got := command("tenant update", "", "-a $b", "limit", "", "weight", "2")
	if want := "fairlead tenant update --weight 2 -- '-a $b'"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWorkersPageBeginsWithAFault(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	fault := &pb.Problem{
		Kind: problem.LostWorkers, Name: problem.MissingWorkers, Summary: "8 slots are missing.",
	}
	for change, want := range map[string]bool{"silent": true, "left": false} {
		api.answer("GetOverview", &pb.GetOverviewResponse{
			Conditions: []*pb.Problem{fault},
			Workers:    &pb.WorkerSummary{Events: []*pb.WorkerEvent{{Change: change}}},
		})
		_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, "workers"))
		if strings.Contains(body, fault.GetSummary()) != want {
			t.Error(change, body)
		}
	}
}

func TestWorkersPageSaysWhetherTheyAreEnough(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	api.answer("GetStatus", &pb.GetStatusResponse{Workers: []*pb.WorkerStatus{{Slots: 8}}})
	for want, o := range map[string]*pb.GetOverviewResponse{
		"There are enough workers": {
			Verdict: &pb.Verdict{State: pb.VerdictState_VERDICT_STATE_KEPT},
		},
		"hooli holds": {
			Incidents: []*pb.Incident{{Summary: "hooli holds the slots."}},
		},
	} {
		o.Cells = []*pb.CellOverview{{Cell: "a"}}
		api.answer("GetOverview", o)
		_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, "workers"))
		if !strings.Contains(body, want) {
			t.Errorf("no %q in %s", want, body)
		}
	}
}

func TestTenantPageShowsJobsOutsideTheSLO(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	api.answer("GetTenantMeasures", &pb.GetTenantMeasuresResponse{Lanes: []*pb.LaneMeasures{{}}})
	api.answer("GetUsage", &pb.GetUsageResponse{
		Classes: []*pb.ClassUsage{{Waiting: 2}},
		Limits:  []*pb.LimitUsage{{Quota: "operation=export", Action: "refuse"}},
	})
	_, body := serve(c, request(t, api.caller("acme", "read"), http.MethodGet, "tenant"))
	for _, want := range []string{
		"2 are delayed or in the overflow queue", "Including delayed and overflow jobs",
		"operation=export is used up",
	} {
		if !strings.Contains(body, want) {
			t.Errorf("no %q in %s", want, body)
		}
	}
}

func TestAQuestionGetsNoFullStop(t *testing.T) {
	if got := sentence("did you mean acme?"); got != "Did you mean acme?" {
		t.Error(got)
	}
}
