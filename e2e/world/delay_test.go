package world

import (
	"cmp"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/dataplane/console"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// delayed is the tenant whose jobs each situation makes late. It is in the second cell.
const delayed = "late0"

// delaySituation makes the interactive jobs of one tenant late.
type delaySituation struct {
	name    string
	fleet   []workerSpec // two floating workers by default
	cells   int          // that are pooled, if not the usual two
	cap     int64
	provoke func(*isolationRig)
	after   time.Duration // until the check; 40 s by default

	text   string // of the account
	who    cause.Party
	status string // a part of the conditions

	lane int // the index of the late lane, 0 for interactive
}

var threeSeconds = longJobs(2.9, 3.1).interactive()

func backlog(r *isolationRig) { r.enqueue(r.rand, "", delayed, threeSeconds, 200) }

func trickle(r *isolationRig) {
	r.steady("", []string{delayed}, threeSeconds, 0.2, r.now()+60)
}

func (r *isolationRig) floodFrom(in string) {
	r.flood("", r.tenants("flood", in, 1), longJobs(400, 480), 300)
	r.sleepUntil(70)
}

// fewJobsBesideAFlood floods the first cell. Then tenants in cells of their own submit two jobs
// each, some before the delayed tenant and some after it.
func fewJobsBesideAFlood(before, after int) func(*isolationRig) {
	return func(r *isolationRig) {
		long := longJobs(39.9, 40.1).interactive()
		var tenants []string
		for _, in := range r.cellNames()[2:][:before+after] {
			tenants = append(tenants, r.tenants("in-"+in, in, 1)...)
		}

		r.enqueue(r.rand, "", r.tenants("flood", r.a, 1)[0], long, 60)
		pause(r.alive, 2*time.Second)
		for _, id := range slices.Insert(tenants, before, delayed) {
			r.enqueue(r.rand, "", id, long, 2)
		}
	}
}

// floodAfterStranding lets five jobs of each tenant wait for a worker in vain, and cancels them.
// Then a flood of another operation begins.
func floodAfterStranding(tenants ...string) func(*isolationRig) {
	return func(r *isolationRig) {
		flood := r.tenants("flood", r.b, 1)
		for _, id := range tenants {
			r.enqueue(r.rand, "", id, shortJobs, 5)
		}
		pause(r.alive, 25*time.Second)

		for _, id := range tenants {
			list := must(call[*pb.ListJobsResponse](r.forTenant(id), &pb.ListJobsRequest{}))
			for _, j := range list.GetJobs() {
				operator{r.forTenant(id)}.mustCall(&pb.CancelJobRequest{JobId: j.GetId()})
			}
		}

		long := longJobs(400, 480).interactive()
		r.enqueue(r.rand, "", flood[0], long, 100)
		pause(r.alive, time.Second)
		r.enqueue(r.rand, "", delayed, long, 3)
	}
}

// unequalTenants uses 45 % of the slots for a minute, half of that for the delayed tenant and the
// rest for small tenants in both cells. Then change is called with a function that adds as much load
// again the given number of times.
func unequalTenants(change func(r *isolationRig, addLoad func(times float64))) func(*isolationRig) {
	return func(r *isolationRig) {
		small := slices.Concat(r.tenants("small-a", r.a, 3), r.tenants("small-b", r.b, 3))
		addLoad := func(times float64) {
			r.steady("", []string{delayed}, threeSeconds, 0.25*times, r.now()+120)
			r.steady("", small, threeSeconds, 0.2*times, r.now()+120)
		}

		addLoad(1)
		pause(r.alive, time.Minute)
		change(r, addLoad)
	}
}

func ownDelays() []delaySituation {
	return []delaySituation{{
		name: "own backlog", status: "for a slot", provoke: backlog,
		text: "the tenant's jobs needed more than its share of the slots", who: cause.Tenant,
	}, {
		name: "running cap", status: "limit of running jobs",
		cap: 1, provoke: backlog,
		text: "the running cap was reached", who: cause.Tenant,
	}, {
		name: "running cap beside a flood in another cell", status: delayed,
		cap: 1, fleet: workersOf(12, 4),
		provoke: func(r *isolationRig) { r.floodFrom(r.a); trickle(r) },
		text:    "the running cap was reached", who: cause.Tenant,
	}, {
		name: "concurrency key", status: "for the concurrency key",
		provoke: func(r *isolationRig) {
			r.enqueue(r.rand, "", delayed, threeSeconds, 1)
			job := &pb.JobSpec{
				Operation: "export", Labels: map[string]string{"n": "0"},
				ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: "k", Max: 1}},
			}
			jobs := slices.Repeat([]*pb.JobSpec{job}, 50)
			operator{r.forTenant(delayed)}.mustCall(&pb.SubmitBatchRequest{Jobs: jobs})
		},
		text: "a concurrency key was full", who: cause.Tenant,
	}, {
		name: "budget", status: "for the budget",
		provoke: func(r *isolationRig) {
			r.mustCall(&pb.CreateBudgetRequest{
				Id: "llm", Limit: "6/m", Operations: map[string]int32{"export": 1},
			})
			pause(r.alive, 5*time.Second)
			backlog(r)
		},
		text: "the jobs needed more than a budget allows", who: cause.Tenant,
	}, {
		name: "start rate", status: "start rate",
		provoke: func(r *isolationRig) {
			starts := &pb.StartRate{Jobs: 6, Per: durationpb.New(time.Minute)}
			r.mustCall(&pb.UpdateTenantRequest{Id: delayed, Starts: starts})
			pause(r.alive, 5*time.Second)
			backlog(r)
		},
		text: "the start rate limit was reached", who: cause.Tenant,
	}, {
		name: "a provider's throttling", status: "throttled",
		provoke: func(r *isolationRig) {
			r.failJobsWith(sdkworker.RetryAfter(errors.New("HTTP 429"), 5*time.Second))
			r.enqueue(r.rand, "", delayed, longJobs(0.1, 0.2).interactive(), 30)
		},
		text: "a provider throttled the jobs", who: cause.Provider,
	}, {
		name: "tenant pause", status: "an operator has paused",
		provoke: func(r *isolationRig) {
			r.mustCall(&pb.PauseTenantRequest{Id: delayed})
			backlog(r)
		},
		text: "an operator paused the jobs", who: cause.Operator,
	}, {
		name: "operation pause", status: "for all tenants",
		provoke: func(r *isolationRig) {
			r.mustCall(&pb.PauseOperationRequest{Operation: "export"})
			backlog(r)
			r.steady("", []string{delayed}, shortJobs, 0.2, 60)
		},
		text: "an operator paused export for all tenants", who: cause.Operator,
	}, {
		name: "misspelled operation", fleet: workersOf(2, 4, "notify"),
		provoke: func(r *isolationRig) {
			r.steady("", []string{"idle-b0"}, shortJobs, 0.2, 60)
			trickle(r)
		},
		text: "no worker offered export, which may be misspelled", who: cause.Tenant,
	}}
}

func incidents() []delaySituation {
	return []delaySituation{{
		name: "no worker", fleet: workersOf(2, 4, "notify"),
		provoke: func(r *isolationRig) {
			backlog(r)
			r.enqueue(r.rand, "", "idle-b0", threeSeconds, 1)
		},
		text: "no worker offered export", who: cause.Platform,
		status: "No worker offers export",
	}, {
		name:  "missing labels",
		fleet: []workerSpec{{slots: 4}, {slots: 4, operations: []string{"notify"}, pinned: true}},
		provoke: func(r *isolationRig) {
			r.mustCall(&pb.UpdateCellRequest{
				Name: r.b, Labels: map[string]string{"residency": "eu"}, SetLabels: true,
			})
			pause(r.alive, 20*time.Second)
			backlog(r)
		},
		text: "no worker with the label residency=eu offered export", who: cause.Platform,
		status: "lack the label residency=eu",
	}, {
		name: "lost workers", fleet: workersOf(6, 4),
		provoke: unequalTenants(func(r *isolationRig, _ func(float64)) {
			for _, stop := range r.stops[1:] {
				stop()
			}
		}),
		text: "the jobs waited for a slot", who: cause.Platform,
		status: "and 4 others disconnected",
	}, {
		name: "general growth", fleet: workersOf(6, 4),
		provoke: unequalTenants(func(_ *isolationRig, addLoad func(float64)) { addLoad(2.5) }),
		text:    "the jobs waited for a slot", who: cause.Platform,
		status: "for a slot",
	}, {
		name: "a neighbor's flood", fleet: workersOf(12, 4),
		provoke: func(r *isolationRig) { r.floodFrom(r.b); trickle(r) },
		text:    "jobs of flood0 held the slots", who: cause.OtherTenants, status: "Jobs of flood0 hold",
	}, {
		name: "workers busy in another cell", fleet: workersOf(12, 4),
		provoke: func(r *isolationRig) { r.floodFrom(r.a); trickle(r) },
		text:    "a backlog in cell-a held the slots", who: cause.OtherTenants,
		status: "Jobs of flood0 hold",
	}, {
		name: "one of two jobs starts beside a flood", cells: 8, fleet: workersOf(2, 2),
		provoke: fewJobsBesideAFlood(0, 1), after: 25 * time.Second,
		text: "a backlog in cell-0 held the slots", who: cause.OtherTenants,
		status: "Jobs of flood0 hold",
	}, {
		name: "neither of two jobs starts beside a flood", cells: 8, fleet: workersOf(2, 2),
		provoke: fewJobsBesideAFlood(1, 0), after: 8 * time.Second,
		text: "a backlog in cell-0 held the slots", who: cause.OtherTenants,
		status: "Jobs of flood0 hold",
	}, {
		name: "more cells than slots beside a flood", cells: 8, fleet: workersOf(2, 2),
		provoke: fewJobsBesideAFlood(4, 0), after: 25 * time.Second,
		text: "a backlog in cell-0 held the slots", who: cause.OtherTenants,
		status: "Jobs of flood0 hold",
	}, {
		name: "a flood after the tenant's jobs lacked a worker", fleet: workersOf(2, 4, "export"),
		provoke: floodAfterStranding(delayed, "idle-b0"), after: 8 * time.Second,
		text: "jobs of flood0 held the slots", who: cause.OtherTenants, status: "Jobs of flood0 hold",
	}, {
		name: "a flood after others' jobs lacked a worker", fleet: workersOf(2, 4, "export"),
		provoke: floodAfterStranding("idle-b0", "flood0"), after: 8 * time.Second,
		text: "jobs of flood0 held the slots", who: cause.OtherTenants, status: "Jobs of flood0 hold",
	}}
}

// Every command and page that explains a delay prints an account from one of these responses.
// delay.txtar in e2e/commands checks what the commands print.
func TestEveryViewGivesTheSameAccountOfADelay(t *testing.T) {
	skipInSampleUnlessRace(t)
	t.Parallel()
	for _, s := range slices.Concat(ownDelays(), incidents()) {
		t.Run(s.name, func(t *testing.T) {
			if s.fleet == nil {
				s.fleet = workersOf(2, 4)
			}
			runIsolation(t, scenario{seed: 1, pooledCells: s.cells}, 2, s.fleet, func(r *isolationRig) {
				r.tenants("late", r.b, 1, func(req *pb.CreateTenantRequest) {
					req.RunningMax = s.cap
				})
				s.provoke(r)
				pause(r.alive, cmp.Or(s.after, 40*time.Second))
				s.check(r)
			})
		})
	}
}

// A job with a concurrency key waits in the target until its tenant's other class has arrived.
func TestEveryViewGivesTheSameAccountOfAMigration(t *testing.T) {
	t.Parallel()
	fleet := []workerSpec{{slots: 8, pinned: true}}
	runIsolation(t, scenario{seed: 1}, 2, fleet, func(r *isolationRig) {
		r.tenants("late", r.a, 1)
		r.mustCall(&pb.UpdateTenantRequest{
			Id: delayed, Placement: &pb.PlacementRules{},
			Terms: map[string]int64{"batch_objective_ppm": 950_000, "batch_objective_ms": 5000},
		})
		r.concurrencyKeys = []*pb.ConcurrencyKey{{Key: "account", Max: 1}}
		operator{r.forTenant(delayed)}.mustCall(&pb.SubmitBatchRequest{Jobs: []*pb.JobSpec{{
			Operation: "export", Class: pb.Class_CLASS_INTERACTIVE,
			ConcurrencyKeys: r.concurrencyKeys, Delay: durationpb.New(time.Hour),
		}}})
		r.mustCall(&pb.StartMigrationRequest{
			Tenant: delayed, Target: r.b,
			Options: &pb.MigrationOptions{Manual: true, CanaryTime: durationpb.New(time.Second)},
		})
		switchOver := func(class pb.Class) {
			r.retryCall("a class moves", &pb.ControlMigrationRequest{
				Tenant: delayed, Action: pb.MigrationAction_MIGRATION_ACTION_SWITCH, Class: class,
			})
		}

		switchOver(pb.Class_CLASS_BATCH)
		pause(r.alive, 2*time.Second)
		r.enqueue(r.rand, "", delayed, longJobs(2.9, 3.1), 1)
		pause(r.alive, 10*time.Second)
		switchOver(pb.Class_CLASS_INTERACTIVE)
		pause(r.alive, 5*time.Second)

		delaySituation{
			text: "a migration to another cell held the jobs up", who: cause.Platform,
			status: "missed the SLO", lane: cell.ClassBatch.Index(),
		}.check(r)
	})
}

func (s delaySituation) check(r *isolationRig) {
	same := func(view string, got cause.Account) {
		if got.Text() != s.text || got.Responsible() != s.who {
			r.Errorf("%s blames %s: %s", view, got.Responsible(), got.Text())
		}
	}
	says := func(view, text, want string) {
		if !strings.Contains(text, want) {
			r.Errorf("%s does not say %q: %.600s", view, want, text)
		}
	}
	admin := r.forTenant(delayed).withKey(r.keys.admin)

	m := must(call[*pb.GetTenantMeasuresResponse](admin, &pb.GetTenantMeasuresRequest{}))
	account := problem.DelayOfLane(m.GetLanes()[s.lane].GetObjective())
	same("tenant explain", account)
	says("the tenant's page", r.consolePage("tenant?tenant="+delayed), s.text)

	m = must(call[*pb.GetTenantMeasuresResponse](r.forTenant(delayed),
		&pb.GetTenantMeasuresRequest{}))
	told := problem.DelayOfLane(m.GetLanes()[s.lane].GetObjective()).Text()
	if told != account.ForTenant().Text() {
		r.Errorf("the tenant itself is told: %s", told)
	}

	list := must(call[*pb.ListObjectivesResponse](r.inCell(r.b),
		&pb.ListObjectivesRequest{Broken: true}))
	i := slices.IndexFunc(list.GetObjectives(), func(o *pb.ObjectiveStatus) bool {
		return o.GetTenant() == delayed
	})
	same("slo list", problem.DelayOfLane(append(list.GetObjectives()[max(0, i):], nil)[0]))

	if id := r.longestWaiting(); id != "" {
		why := must(call[*pb.ExplainJobResponse](admin, &pb.ExplainJobRequest{JobId: id}))
		same("job explain", problem.Delay(why.GetDelay()))

		page := r.consolePage("job?tenant=" + delayed + "&id=" + id)
		says("the job's page", page, s.text)
		if s.who != cause.Tenant && strings.Contains(page, "at the tenant's") {
			r.Error("the job's page counts the wait as one of the tenant's own limits")
		}
	} else if account.Cause != cause.Move {
		r.Error("no job is waiting")
	}

	o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
	same("top", problem.DelayOfParty(delayedParty(o)))
	isDelayed := func(p *pb.Party) bool { return p.GetTenant() == delayed }
	if s.who != cause.Tenant && slices.ContainsFunc(o.GetFloods(), isDelayed) {
		r.Error("the overview calls the tenant a flood")
	}

	status := o.GetWorkers().GetSummary()
	for _, p := range o.GetConditions() {
		status += " " + p.GetSummary() + " " + p.GetDetail()
	}
	says("status", status, s.status)

	report := must(call[*pb.GetIncidentResponse](r.client, &pb.GetIncidentRequest{Cell: r.b}))
	if s.who == cause.Platform || s.who == cause.OtherTenants {
		same("incident", problem.DelayOfIncident(report.GetIncident()))
	} else if len(o.GetIncidents()) > 0 {
		r.Errorf("status reports an incident: %s", o.GetIncidents()[0].GetSummary())
	}
}

func delayedParty(o *pb.GetOverviewResponse) *pb.Party {
	parties := slices.Clone(o.GetOwnDoing())
	for _, x := range o.GetIncidents() {
		parties = append(parties, x.GetParties()...)
	}

	for _, p := range parties {
		if p.GetTenant() == delayed {
			return p
		}
	}
	return nil
}

// longestWaiting returns the delayed tenant's oldest ready job, or "" if it has none.
func (r *isolationRig) longestWaiting() string {
	list := must(call[*pb.ListJobsResponse](r.forTenant(delayed), &pb.ListJobsRequest{
		States: []pb.JobState{pb.JobState_JOB_STATE_READY}, Operation: "export", PageSize: 500,
	}))
	if len(list.GetJobs()) == 0 {
		return ""
	}

	return slices.MinFunc(list.GetJobs(), func(a, b *pb.Job) int {
		return a.GetCreateTime().AsTime().Compare(b.GetCreateTime().AsTime())
	}).GetId()
}

// adminCalls sends the console's API calls with the admin's API key.
type adminCalls struct{ *world }

func (a adminCalls) Do(req *http.Request) (*http.Response, error) {
	req.Header.Set("Authorization", "Bearer "+a.keys.admin)
	return transport{net: a.net, alive: a.alive}.RoundTrip(req)
}

func (r *isolationRig) consolePage(path string) string {
	ctx := console.WithCaller(r.alive, console.Caller{
		Scopes: []string{"admin"}, HTTP: adminCalls{r.world}, URL: "https://" + gatewayName,
	})

	w := httptest.NewRecorder()
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, console.Prefix+path, nil)
	console.New(console.Config{}).ServeHTTP(w, req)
	_, body, _ := strings.Cut(w.Body.String(), "<main")
	return html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(body, ""))
}
