package cellserver_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func (w *testCell) count(who context.Context, f *fairleadv1.JobFilter) (n int64) {
	w.t.Helper()
	for token := ""; ; {
		resp, err := w.Jobs().CountJobs(who, &fairleadv1.CountJobsRequest{
			Filter: f, PageToken: token,
		})
		if err != nil {
			w.t.Fatal(err)
		}
		n += resp.GetJobs()
		token = resp.GetNextPageToken()
		if token == "" {
			return n
		}
	}
}

// cancelAll cancels call by call, and calls between after each.
func (w *testCell) cancelAll(
	who context.Context, f *fairleadv1.JobFilter, between func(),
) (n int64) {
	w.t.Helper()
	for token := ""; ; between() {
		resp, err := w.Jobs().CancelJobs(who, &fairleadv1.CancelJobsRequest{
			Filter: f, PageToken: token,
		})
		if err != nil {
			w.t.Fatal(err)
		}
		n += resp.GetCancelled()
		token = resp.GetNextPageToken()
		if token == "" {
			return n
		}
	}
}

// The lanes' counters, which answer a filter of states alone, agree with a walk.
func TestCountByState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ready = fairleadv1.JobState_JOB_STATE_READY
		const cancelled = fairleadv1.JobState_JOB_STATE_CANCELLED
		w := startCell(t, nil)
		for i := range 11 {
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op", Class: fairleadv1.Class(1 + i%2)})
			if i == 3 {
				w.cancelAll(w.acme, &fairleadv1.JobFilter{Operation: "op"}, func() {})
			}
		}
		for _, states := range [][]fairleadv1.JobState{{ready}, {cancelled, ready, cancelled}} {
			for class := range fairleadv1.Class(3) {
				f := &fairleadv1.JobFilter{States: states, Class: class}
				got := w.count(w.acme, f)
				f.Operation = "op"
				if want := w.count(w.acme, f); got != want || want == 0 {
					t.Errorf("%v of class %v: %d, want %d", states, class, got, want)
				}
			}
		}
	})
}

// Every matching job in both lanes is cancelled, but no job of another tenant and none submitted
// after the first call.
func TestCancelJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		want := int64(0)
		for i := range 60 {
			spec := &fairleadv1.JobSpec{
				Operation: []string{"export", "op"}[i%2], Class: fairleadv1.Class(1 + i/2%2),
				Labels: map[string]string{"batch": fmt.Sprint(i % 3), "x": ""},
			}
			w.submit(w.acme, spec)
			w.submit(w.globex, spec)
			if i%2 == 0 && i%3 == 1 {
				want++
			}
		}
		time.Sleep(time.Minute)
		young := w.submit(w.acme, &fairleadv1.JobSpec{
			Operation: "export", Labels: map[string]string{"batch": "1"},
		})
		f := &fairleadv1.JobFilter{
			States: []fairleadv1.JobState{fairleadv1.JobState_JOB_STATE_READY}, Operation: "export",
			Labels: map[string]string{"batch": "1"}, OlderThan: durationpb.New(30 * time.Second),
		}
		if n := w.count(w.acme, f); n != want {
			t.Errorf("%d match, want %d", n, want)
		}
		f.NewerThan = durationpb.New(30 * time.Second)
		if n := w.count(w.acme, f); n != 0 {
			t.Errorf("%d are both younger and older", n)
		}
		f.NewerThan = nil
		var late []string
		n := w.cancelAll(w.acme, f, func() {
			for _, c := range cell.Classes() {
				late = append(late, w.submit(w.acme, &fairleadv1.JobSpec{
					Operation: "export", Class: wire.Class(c), Labels: f.GetLabels(),
				}))
			}
			time.Sleep(time.Minute) // they are old enough by now, too
		})
		if n != want || w.count(w.acme, f) != int64(1+len(late)) {
			t.Errorf("%d were cancelled, of %d, and %d are left", n, want, w.count(w.acme, f))
		}
		for _, id := range append(late, young) {
			w.wantState(w.acme, id, engine.Ready)
		}
		if n := w.count(w.globex, &fairleadv1.JobFilter{States: f.GetStates()}); n != 60 {
			t.Errorf("%d of the other tenant's jobs are left", n)
		}
		if n := w.cancelAll(w.acme, f, func() {}); n != int64(1+len(late)) {
			t.Errorf("again: %d", n)
		}
		if n := w.cancelAll(w.acme, nil, func() {}); n != 60-want {
			t.Errorf("all the others: %d of %d", n, 60-want)
		}
	})
}

// One walk retries a job only once. At a backlog limit it reports the limit and resumes from there.
func TestRetryJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		fail := func(n int) {
			t.Helper()
			for range n {
				l := w.leaseOne(w.worker, "s", "op")
				w.report(w.worker, &fairleadv1.ReportRequest{
					Session: "s",
					Outcomes: []*fairleadv1.Outcome{
						failed(l, &fairleadv1.Failure{Error: "no", Fatal: true}),
					},
				})
			}
		}
		for range 10 {
			w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		}
		fail(10)
		cancelled := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op"})
		_, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: cancelled})
		if err != nil {
			t.Fatal(err)
		}
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", BacklogJobsMax: 4})
		retried, refused, token := int64(0), 0, ""
		for range 20 {
			resp, err := w.Jobs().RetryJobs(w.acme, &fairleadv1.RetryJobsRequest{PageToken: token})
			if err != nil {
				t.Fatal(err)
			}
			retried += resp.GetRetried()
			if r := resp.GetRejection(); r != nil {
				refused++
				if r.GetLimit() != "backlog_jobs_max" || r.GetRetryAfter() == nil ||
					resp.GetNextPageToken() == "" || resp.GetRetried() != 4 {
					t.Errorf("refused with %v", resp)
				}
				fail(4) // frees capacity; these jobs have now failed twice
			}
			token = resp.GetNextPageToken()
			if token == "" {
				break
			}
		}
		if retried != 10 || refused != 2 || token != "" {
			t.Errorf("%d jobs were retried, and the backlog was full %d times", retried, refused)
		}
		w.wantState(w.acme, cancelled, engine.Cancelled)
	})
}

func TestBulkRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		labels := map[string]string{}
		for i := range 17 {
			labels[fmt.Sprint(i)] = ""
		}
		for field, req := range map[string]*fairleadv1.CancelJobsRequest{
			"filter.states": {
				Filter: &fairleadv1.JobFilter{
					States: []fairleadv1.JobState{fairleadv1.JobState_JOB_STATE_FAILED},
				},
			},
			"filter.states[0]":  {Filter: &fairleadv1.JobFilter{States: []fairleadv1.JobState{99}}},
			"filter.class":      {Filter: &fairleadv1.JobFilter{Class: 9}},
			"filter.operation":  {Filter: &fairleadv1.JobFilter{Operation: "a b"}},
			"filter.labels":     {Filter: &fairleadv1.JobFilter{Labels: labels}},
			"filter.older_than": {Filter: &fairleadv1.JobFilter{OlderThan: durationpb.New(-1)}},
			"page_token":        {PageToken: "x"},
		} {
			_, err := w.Jobs().CancelJobs(w.acme, req)
			wantRejection(t, field, err, connect.CodeInvalidArgument, "BAD_FIELD", field)
		}
		_, err := w.Jobs().CancelJobs(t.Context(), &fairleadv1.CancelJobsRequest{})
		if connect.CodeOf(err) != connect.CodeUnauthenticated {
			t.Errorf("without a caller: %v", err)
		}
	})
}
