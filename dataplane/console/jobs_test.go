package console

import (
	"context"
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestLogsAreShownOnlyOnceAudited(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	const secret = "4711081542"
	api.answer("GetJob", &pb.GetJobResponse{Job: &pb.Job{
		Id: "job_1", Attempts: []*pb.Attempt{{Number: 1, Log: secret, LogBytes: 10}},
	}})
	as := api.caller("acme", "read")
	for _, audit := range []error{nil, errors.New("the audit log is unavailable")} {
		for _, query := range []string{"", "?logs=1"} {
			for _, path := range paths() {
				var audited string
				as.RecordView = func(_ context.Context, _ cell.TenantID, what, job string) error {
					audited = what + " " + job
					return audit
				}
				_, body := serve(c, request(t, as, http.MethodGet, path+query))
				want := path == "job" && query != "" && audit == nil
				if shown := strings.Contains(body, secret); shown != want {
					t.Errorf("%s%s, audit's error %v: shown is %v", path, query, audit, shown)
				}
				if want && (audited != "Logs job_1" || strings.Contains(body, "live.js")) {
					t.Errorf("audited %q, or the page updates itself:\n%s", audited, body)
				}
			}
		}
	}
}

// A user who sends the form twice, or much later, starts the one operation that was shown.
func TestBulkActionIsTheOneShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := []pb.JobState{pb.JobState_JOB_STATE_FAILED}
		for _, test := range []struct {
			query string
			want  *pb.BulkSpec
		}{
			{
				"action=retry&scope=all&state=failed,delayed&error=x&time=finished&from=1h&job=a",
				&pb.BulkSpec{
					Action: pb.BulkAction_BULK_ACTION_RETRY,
					Filter: &pb.JobFilter{
						States: failed, ErrorContains: "x",
						EndedAfter: timestamppb.New(time.Now().Add(-time.Hour)),
					},
				},
			},
			{"action=run-now&scope=selected&operation=mail&job=a&job=b", &pb.BulkSpec{
				Action: pb.BulkAction_BULK_ACTION_RUN_NOW,
				Filter: &pb.JobFilter{
					States: []pb.JobState{pb.JobState_JOB_STATE_DELAYED},
					JobIds: []string{"a", "b"},
				},
			}},
		} {
			c, api, query, want := New(Config{}), &fakeAPI{}, test.query, test.want
			api.answer("CountMatches", &pb.CountMatchesResponse{Jobs: 2})
			as := api.caller("", "operate")
			_, body := serve(c, request(t, as, http.MethodGet, "do/jobs?"+query))
			post := regexp.MustCompile(`id="confirm" method="post" action="(.*?)"`).FindStringSubmatch(body)
			for range 2 {
				serve(c, request(t, as, http.MethodPost, html.UnescapeString(post[1])))
				time.Sleep(time.Minute)
			}
			var sent pb.StartClusterBulkRequest
			proto.Merge(&sent, api.changes[0])
			if !proto.Equal(sent.GetSpec(), want) || sent.GetId() == "" ||
				!proto.Equal(api.changes[0], api.changes[1]) {
				t.Errorf("%s: sent %v", query, api.changes)
			}
		}
	})
}

// A field with only a space must not select every job, or every tenant.
func TestBlankFilterIsNotDropped(t *testing.T) {
	const form = `id="confirm"`
	for _, field := range []string{"tenant", "state", "class", "label", "from", "to"} {
		c, api := New(Config{}), &fakeAPI{}
		api.answer("CountMatches", &pb.CountMatchesResponse{Jobs: 2})
		path := "do/jobs?action=cancel&scope=all&" + field + "="
		for value, offered := range map[string]bool{"": true, "+": false} {
			_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, path+value))
			if strings.Contains(body, form) != offered {
				t.Errorf("%s%s: the action is offered: %t", path, value, !offered)
			}
		}
	}
}

func TestPagesNameCellsThatDidNotAnswer(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	gaps := []*pb.SearchGap{{Cell: "east", Problem: "it is down"}}
	for method, answer := range map[string]proto.Message{
		"SearchJobs":       &pb.SearchJobsResponse{Gaps: gaps},
		"CountMatches":     &pb.CountMatchesResponse{Gaps: gaps},
		"SearchFailures":   &pb.SearchFailuresResponse{Gaps: gaps},
		"SearchSchedules":  &pb.SearchSchedulesResponse{Gaps: gaps},
		"SearchBatches":    &pb.SearchBatchesResponse{Gaps: gaps},
		"SearchBulks":      &pb.SearchBulksResponse{Gaps: gaps},
		"GetClusterBulk":   &pb.GetClusterBulkResponse{Gaps: gaps},
		"ListProblems":     &pb.ListProblemsResponse{MissingCells: []string{"east"}},
		"ListPlanMeasures": &pb.ListPlanMeasuresResponse{MissingCells: []string{"east"}},
	} {
		api.answer(method, answer)
	}
	for _, target := range []string{
		"", "jobs", "failures", "schedules", "batches", "bulks", "bulk?id=a",
		"plans", "find?q=abcd",
		"do/jobs?action=retry&scope=all", "problems",
	} {
		_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, target))
		if strings.Count(body, "lacks the data of east") != 1 {
			t.Errorf("%s:\n%s", target, body)
		}
	}
}

func TestSearchLeadsOnlyToACertainMatch(t *testing.T) {
	job := &pb.TenantJob{Tenant: "acme", Job: &pb.Job{Id: "job_1"}}
	tenants := func(ids ...string) *pb.ShowPlacementResponse {
		list := &pb.ShowPlacementResponse{}
		for _, id := range ids {
			list.Assignments = append(list.Assignments, &pb.Assignment{Tenant: id})
		}
		return list
	}
	one := []*pb.TenantJob{job}
	for name, c := range map[string]struct {
		jobs    *pb.SearchJobsResponse
		tenants *pb.ShowPlacementResponse
		want    string
	}{
		"one job":  {&pb.SearchJobsResponse{Jobs: one}, tenants(), jobURL("acme", "job_1")},
		"two jobs": {&pb.SearchJobsResponse{Jobs: append(one, job)}, tenants(), ""},
		"a cell is down": {
			&pb.SearchJobsResponse{Jobs: one, Gaps: []*pb.SearchGap{{}}}, tenants(), "",
		},
		"job and tenant": {&pb.SearchJobsResponse{Jobs: one}, tenants("hoo"), ""},
		"one prefix":     {nil, tenants("hooli", "hooli"), href("tenant", "tenant", "hooli")},
		"two prefixes":   {nil, tenants("hooli", "hoover"), ""},
		"the whole name": {nil, tenants("hoo", "hooli"), href("tenant", "tenant", "hoo")},
	} {
		api, w := &fakeAPI{}, httptest.NewRecorder()
		api.answer("SearchJobs", c.jobs)
		api.answer("ShowPlacement", c.tenants)
		api.answer("ExplainTenant", nil)
		New(Config{}).ServeHTTP(w,
			request(t, api.caller("", "operate"), http.MethodGet, "find?q=hoo"))
		if got := w.Header().Get("Location"); got != c.want || w.Code >= http.StatusBadRequest {
			t.Errorf("%s: status %d, to %q", name, w.Code, got)
		}
	}
}

func TestFinishedJobShowsItsContentOnceAudited(t *testing.T) {
	const payload, log = "4711081542", "0815471142"
	api := &fakeAPI{}
	api.answer("GetJob", &pb.GetJobResponse{Job: &pb.Job{
		Id: "job_1", FinishTime: timestamppb.Now(),
		Payload:  &pb.Payload{Body: &pb.Payload_Json{Json: payload}},
		Attempts: []*pb.Attempt{{Number: 1, Log: log, LogBytes: 10}},
	}})

	for _, test := range []struct {
		rejected     string
		payload, log bool
	}{{"", true, true}, {"Logs", true, false}, {"Payload", false, false}} {
		as := api.caller("acme", "read")
		as.RecordView = func(_ context.Context, _ cell.TenantID, what, _ string) error {
			if what == test.rejected {
				return errors.New("the audit log is unavailable")
			}
			return nil
		}

		status, body := serve(New(Config{}), request(t, as, http.MethodGet, "job"))
		if status != http.StatusOK {
			t.Errorf("rejected %q: got status %d, want 200", test.rejected, status)
		}
		if got := strings.Contains(body, payload); got != test.payload {
			t.Errorf("rejected %q: payload shown: got %v, want %v", test.rejected, got, test.payload)
		}
		if got := strings.Contains(body, log); got != test.log {
			t.Errorf("rejected %q: log shown: got %v, want %v", test.rejected, got, test.log)
		}
	}
}

func TestListShowsNoErrorOfASucceededJob(t *testing.T) {
	for state, want := range map[pb.JobState]string{
		pb.JobState_JOB_STATE_DELAYED: "status 429", pb.JobState_JOB_STATE_SUCCEEDED: "",
	} {
		list := []*pb.TenantJob{{Job: &pb.Job{State: state, Error: "status 429"}}}
		if got := jobRows(&visit{}, list, classSLOs{})[0].ErrorLine; got != want {
			t.Errorf("%v: got the error %q, want %q", state, got, want)
		}
	}
}

func TestFilterInTheAddress(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	for query, want := range map[string]int{
		"state=leased": http.StatusOK, "state=running": http.StatusOK,
		"state=asleep": http.StatusBadRequest, "error=%ff": http.StatusBadRequest,
	} {
		got, _ := serve(c, request(t, api.caller("", "operate"), http.MethodGet, "jobs?"+query))
		if got != want {
			t.Errorf("%s: got status %d, want %d", query, got, want)
		}
	}
}

func TestPagesSayWhetherTheyCountJobsOrAttempts(t *testing.T) {
	group := &pb.SearchFailuresResponse{Groups: []*pb.FailureGroup{{Operation: "mail", Jobs: 3}}}
	retried := &pb.GetJobResponse{Job: &pb.Job{
		Attempt: 3, RetryTime: timestamppb.Now(), Retry: &pb.RetryPolicy{AttemptsMax: 3},
	}}

	for _, test := range []struct {
		target, method string
		answer         proto.Message
		want, unwanted string
	}{
		{"job?tenant=acme", "GetJob", retried, "0 of 3 used by failures since", "0 failed"},
		{"failures", "SearchFailures", group, "3 jobs have failed", "unsuccessful attempts"},
		{
			"failures?state=" + stateFailing, "SearchFailures", group,
			"3 jobs had unsuccessful", "have failed",
		},
		{
			"failures?state=" + stateFailing, "SearchFailures", &pb.SearchFailuresResponse{},
			"is failing now", "No failed job",
		},
	} {
		api := &fakeAPI{}
		api.answer(test.method, test.answer)
		_, body := serve(New(Config{}), request(t, api.caller("", "operate"), http.MethodGet, test.target))
		if !strings.Contains(body, test.want) || strings.Contains(body, test.unwanted) {
			t.Errorf("%s: want %q and not %q:\n%s", test.target, test.want, test.unwanted, body)
		}
	}
}

func TestNewBulkOperationLeadsBackToItsList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api, w := New(Config{}), &fakeAPI{}, httptest.NewRecorder()
		running := &pb.ClusterBulk{
			Tenants: 1, Bulk: &pb.Bulk{State: pb.BulkState_BULK_STATE_RUNNING, Matched: 7},
		}
		api.answer("StartClusterBulk", &pb.StartClusterBulkResponse{Bulk: running})
		api.answer("GetClusterBulk", &pb.GetClusterBulkResponse{Bulk: running})
		as := api.caller("", "operate")

		c.ServeHTTP(w, request(t, as, http.MethodPost,
			"do/jobs?action=cancel&scope=selected&job=a&operation=mail&state=ready"))
		_, body := serve(c, request(t, as, http.MethodGet, w.Header().Get("Location")))

		back := html.EscapeString(href("jobs", "operation", "mail", "state", "ready"))
		if !strings.Contains(body, back) || strings.Contains(body, "0 of 7") {
			t.Errorf("want a link to %s, and no progress of 0:\n%s", back, body)
		}
	})
}

func TestTenantShowsAPauseOfAllTenantsOnlyWithJobs(t *testing.T) {
	tenant := &pb.Tenant{Pauses: []*pb.TenantPause{{Operation: "mail", AllTenants: true}}}
	for want, list := range []*pb.ListJobsResponse{{}, {Jobs: []*pb.Job{{}}}} {
		api := &fakeAPI{}
		api.answer("ListJobs", list)
		got := pauseNotes(t.Context(), &visit{Caller: api.caller("", "operate")}, tenant)
		if len(got) != want {
			t.Errorf("with %d jobs: got %q", want, got)
		}
	}
}

func TestRetriesAreCountedApartFromScheduledJobs(t *testing.T) {
	api := &fakeAPI{}
	api.answer("CountMatches", &pb.CountMatchesResponse{
		Jobs: 12, States: map[int32]int64{int32(pb.JobState_JOB_STATE_DELAYED): 12},
	})
	api.answer("SearchFailures",
		&pb.SearchFailuresResponse{Groups: []*pb.FailureGroup{{Jobs: 3}}, OtherJobs: 2})

	_, body := serve(New(Config{}), request(t, api.caller("", "operate"), http.MethodGet, "jobs"))
	if !strings.Contains(body, "5 retrying, 7 scheduled") {
		t.Error(body)
	}
}
