package console

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

var htmlTag = regexp.MustCompile(`<[^>]*>`)

// textOf returns the text of an admin's page.
func textOf(t *testing.T, api *fakeAPI, target string) string {
	t.Helper()
	status, body := serve(New(Config{}),
		request(t, api.caller("", "admin"), http.MethodGet, target))
	if status != http.StatusOK {
		t.Fatalf("%s: status %d: %s", target, status, body)
	}
	return strings.Join(strings.Fields(htmlTag.ReplaceAllString(body, "")), " ")
}

func TestAFloodIsCalledContainedOnlyIfThatIsKnown(t *testing.T) {
	green := &pb.Verdict{State: pb.VerdictState_VERDICT_STATE_KEPT}
	problems := &pb.Health{Problems: []*pb.Problem{{Severity: problem.Warning}}}
	for name, c := range map[string]struct {
		overview  *pb.GetOverviewResponse
		contained bool
	}{
		"healthy":   {&pb.GetOverviewResponse{Verdict: green}, true},
		"a note":    {&pb.GetOverviewResponse{Verdict: green, Health: problems}, true},
		"a problem": {&pb.GetOverviewResponse{Health: problems}, false},
		"another tenant is late": {
			&pb.GetOverviewResponse{Verdict: green, Backlogs: []*pb.Party{{Tenant: "acme", Overdue: 1}}},
			false,
		},
	} {
		api := &fakeAPI{}
		c.overview.Floods = []*pb.Party{{Tenant: "hooli", Waiting: 1500}}
		c.overview.Tenants = &pb.TenantPage{Rows: []*pb.TenantLoad{{Tenant: "hooli", Backlog: 1500}}}
		api.answer("GetOverview", c.overview)
		text := textOf(t, api, "")
		if strings.Contains(text, "hooli is flooding; no other tenant is affected.") != c.contained ||
			!strings.Contains(text, "Largest backlog hooli") {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestAProblemIsStatedOncePerPage(t *testing.T) {
	api := &fakeAPI{}
	health := &pb.Health{Problems: []*pb.Problem{
		{Kind: problem.FailingJobs, Summary: "mail is failing.", Detail: "KeyError"},
		{Kind: problem.LateJobs, Summary: "acme is late."},
	}}
	api.answer("GetTenantHealth", &pb.GetTenantHealthResponse{Health: health})
	api.answer("GetOverview", &pb.GetOverviewResponse{
		Health: health, Verdict: &pb.Verdict{Headline: "mail is failing.", Lead: "KeyError"},
		Incidents:  []*pb.Incident{{}, {Summary: "acme is late."}},
		Conditions: health.GetProblems(),
	})
	for _, target := range []string{"", "tenant?tenant=acme"} {
		text := textOf(t, api, target)
		for _, want := range []string{"mail is failing.", "KeyError", "acme is late."} {
			if n := strings.Count(text, want); n != 1 {
				t.Errorf("the page %q has %q %d times", target, want, n)
			}
		}
	}
}

func TestAConditionLinksOnlyToAListThatHasIt(t *testing.T) {
	for name, c := range map[string]struct {
		kind     pb.ProblemKind
		severity pb.Severity
		listed   bool
	}{
		"a problem":           {problem.FailingJobs, problem.Warning, true},
		"a note":              {problem.FailingJobs, problem.Note, false},
		"a note of late jobs": {problem.LateJobs, problem.Note, true},
	} {
		api := &fakeAPI{}
		api.answer("GetOverview", &pb.GetOverviewResponse{
			Workers: &pb.WorkerSummary{},
			Conditions: []*pb.Problem{{
				Kind: c.kind, Severity: c.severity, Summary: "3 tenants are affected.", Tenants: 3,
				Subjects: []*pb.ProblemSubject{{Tenant: "acme"}, {Tenant: "globex"}},
			}},
		})
		if text := textOf(t, api, ""); strings.Contains(text, "List all") != c.listed {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestFiguresIgnoreTheMinuteThatHasJustBegun(t *testing.T) {
	series := &pb.GetSeriesResponse{Step: durationpb.New(time.Minute)}
	for minute := range int64(60) {
		series.Points = append(series.Points,
			&pb.SeriesPoint{StartTime: &timestamppb.Timestamp{Seconds: 60 * minute}})
	}
	full := series.Points[58]
	full.Seconds, full.Failed, full.Succeeded, series.Points[59].Seconds = 60, 30, 30, 0.2
	api := &fakeAPI{}
	api.answer("GetSeries", series)
	text := textOf(t, api, "?window=1h")
	if !strings.Contains(text, "Failed attempts 50 %") ||
		!strings.Contains(text, "Throughput 30 ") {
		t.Error(text)
	}
	if strings.Contains(text, "no data") {
		t.Errorf("the charts begin before the data: %s", text)
	}
}

func TestSlotLayersAddUpToAllSlots(t *testing.T) {
	slots, _ := fairnessCharts(&pb.SlotSeries{Points: []*pb.SlotPoint{{}, {
		Slots: 100, Used: 90, Held: 6,
		Tenants: map[string]float64{"hooli": 60, "acme": 10, "b": 1, "c": 1, "d": 1, "e": 1},
	}}}, []string{"hooli"})
	want := "other tenants 20, acme 10, hooli 60, held back 6, idle 4"
	if !strings.HasSuffix(slots.Label, want) || len(slots.Rows) != 1 {
		t.Errorf("%s, in %d steps", slots.Label, len(slots.Rows))
	}
}

func TestTheListByNameHasTenantsThatNoCellReports(t *testing.T) {
	api := &fakeAPI{}
	api.answer("ListTenants",
		&pb.ListTenantsResponse{Tenants: []*pb.Tenant{{Id: "acme"}, {Id: "new"}}})
	api.answer("GetOverview", &pb.GetOverviewResponse{
		Tenants: &pb.TenantPage{Rows: []*pb.TenantLoad{{Tenant: "acme", Backlog: 4711}}},
	})
	text := textOf(t, api, "tenants?order=tenant")
	if !strings.Contains(text, "4,711") || !strings.Contains(text, "new unknown – none yet") {
		t.Error(text)
	}
}

func TestEarlierSuccessesDoNotHideAnOutage(t *testing.T) {
	series := &pb.GetSeriesResponse{Step: durationpb.New(time.Minute)}
	for range 8 {
		series.Points = append(series.Points, &pb.SeriesPoint{Succeeded: 145})
	}
	series.Points = append(series.Points, &pb.SeriesPoint{Failed: 15}, &pb.SeriesPoint{Failed: 5})

	if got, want := failureStat(series).Value.Text, "100 %"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailureTileCountsThrottledAttemptsApart(t *testing.T) {
	s := failureStat(&pb.GetSeriesResponse{
		Step: durationpb.New(time.Minute), Points: []*pb.SeriesPoint{{Failed: 4, Throttled: 12}},
	})
	if want := "4 of 16 in 2 min; 12 throttled"; s.Note != want {
		t.Errorf("got %q, want %q", s.Note, want)
	}
}

func TestOverviewShowsWhatHangs(t *testing.T) {
	hung := []*pb.Party{{Tenant: "acme", Delay: &pb.DelayAccount{Reason: "own_volume"}}}
	api := &fakeAPI{}
	api.answer("GetOverview", &pb.GetOverviewResponse{
		Cells: []*pb.CellOverview{{Cell: "east", Slots: 12}}, Floods: hung, OwnDoing: hung,
	})
	api.answer("GetStatus", &pb.GetStatusResponse{Operations: []*pb.OperationStatus{
		{Operation: "mail", Ready: 40}, {Operation: "sms.send", Leased: 12},
	}})

	_, body := serve(New(Config{}), request(t, api.caller("", "operate"), http.MethodGet, ""))
	_, afterBusiest, _ := strings.Cut(body, ">sms.send<")
	if !strings.Contains(afterBusiest, ">mail<") || strings.Contains(body, "is flooding") {
		t.Error(body)
	}
}

func TestLargestBacklogsNeedNoFlood(t *testing.T) {
	ranked := largestBacklogs{tenants: &pb.TenantPage{Rows: []*pb.TenantLoad{
		{Tenant: "drained", Backlog: 900},
		{Tenant: "acme", Backlog: 569},
		{Tenant: "migrating", Cell: "east", Backlog: 400},
		{Tenant: "migrating", Cell: "west", Backlog: 300},
	}}}
	newer := &pb.TenantPage{Rows: []*pb.TenantLoad{{Tenant: "drained"}}}

	s := ranked.stat(&pb.GetOverviewResponse{Tenants: newer})
	if got, want := s.Value.Text+": "+s.Note, "migrating: 700 jobs; acme has 569"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestUnchangedRowsAreLeftOut(t *testing.T) {
	figures := &pb.ChangeFigures{Slots: new(2.0)}
	changes := &pb.Changes{Rows: []*pb.Change{
		{Name: "steady", Now: figures, Usual: figures}, {Name: "without history", Now: figures},
	}}
	if got := changeTableOf(changes, false); got != nil {
		t.Errorf("got %+v, want no table", got)
	}

	changes.Rows = append(changes.Rows, &pb.Change{Name: "host-1", State: "new", Now: figures})
	if got := changeTableOf(changes, false).Rows; len(got) != 1 || got[0].Summary != "new" {
		t.Errorf("got %+v, want only the row that changed", got)
	}
}

func TestAnIncompleteSearchDoesNotRuleOutFailures(t *testing.T) {
	for want, gaps := range map[string][]*pb.SearchGap{
		"None": nil, "Not fully known": {{Cell: "cell-b"}},
	} {
		api := &fakeAPI{}
		api.answer("SearchFailures", &pb.SearchFailuresResponse{Gaps: gaps})
		api.answer("GetOverview", &pb.GetOverviewResponse{Cells: []*pb.CellOverview{
			{Cell: "cell-a"}, {Cell: "cell-b", Problem: "there was no response"},
		}})

		if got := textOf(t, api, ""); !strings.Contains(got, "Failed jobs in the last hour "+want) {
			t.Errorf("got %q, want %q for the failed jobs", got, want)
		}
	}
}

func TestAForecastDoesNotUndercutAMeasuredWait(t *testing.T) {
	for _, forecast := range []bool{false, true} {
		api := &fakeAPI{}
		api.answer("GetIncident", &pb.GetIncidentResponse{
			Forecast: forecast,
			Remedies: []*pb.Remedy{{Helps: true, WaitLongest: durationpb.New(19 * time.Second)}},
			Incident: &pb.Incident{Parties: []*pb.Party{
				{Role: pb.PartyRole_PARTY_ROLE_HARMED, WaitLongest: durationpb.New(time.Minute)},
			}},
		})
		if text := textOf(t, api, "incident"); strings.Contains(text, "19 s") == forecast {
			t.Errorf("forecast %t: %s", forecast, text)
		}
	}
}

func TestAnIncidentWithinOneMinuteHasOneTime(t *testing.T) {
	start := time.Date(2030, 1, 4, 1, 11, 25, 0, time.UTC)
	for length, want := range map[time.Duration]string{
		25 * time.Second: "01:11 Over.", time.Minute: "01:11 to 01:12 Over.",
	} {
		api := &fakeAPI{}
		api.answer("GetOverview", &pb.GetOverviewResponse{Past: []*pb.Incident{{
			StartTime: timestamppb.New(start), EndTime: timestamppb.New(start.Add(length)),
			Summary: "Over.",
		}}})
		if text := textOf(t, api, ""); !strings.Contains(text, "Jan, "+want) {
			t.Errorf("want %q in: %s", want, text)
		}
	}
}

func TestTheOverviewSaysWhatItsFiguresCover(t *testing.T) {
	api := &fakeAPI{}
	api.answer("GetOverview", &pb.GetOverviewResponse{
		OwnDoing: []*pb.Party{{Tenant: "acme"}, {Tenant: "acme"}},
		Tenants:  &pb.TenantPage{TotalSize: 5, Rows: []*pb.TenantLoad{{Tenant: "acme"}}},
	})

	text := textOf(t, api, "")
	for _, want := range []string{"among 5 tenants, except acme Slots", "cover the last 5 min"} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in: %s", want, text)
		}
	}
}
