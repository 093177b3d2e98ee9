package sdk

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/webhook"
)

// closedBatch creates a batch of one job, which is delayed until the batch is closed.
func (r *rig) closedBatch(id, operation string) {
	r.Helper()
	_, err := r.witness.CreateBatch(r.Context(), client.Batch{ID: id, Class: cell.ClassBatch})
	must(r, err)
	s, err := r.witness.Submit(r.Context(), client.Job{
		Operation: operation, Class: cell.ClassBatch, BatchID: id, Delay: time.Hour,
		Retry: client.RetryPolicy{AttemptsMax: 2, DelayMin: time.Millisecond},
	})
	must(r, err)
	_, err = r.witness.CloseBatch(r.Context(), id, client.Followers{})
	must(r, err)
	_, err = r.witness.RunNow(r.Context(), s.ID)
	must(r, err)
}

func retriedParentAddsOneChild(r *rig, _ *featureWorker) {
	r.closedBatch("crawl", "parent")
	b, err := r.witness.WaitBatch(r.Context(), "crawl")
	must(r, err)
	equal(r, "the state of "+b.String(), b.GetState(), fairleadv1.BatchState_BATCH_STATE_SUCCEEDED)
	equal(r, "its jobs", b.GetCounts().GetTotal(), 2)
}

func batchIsCancelledAndDeleted(r *rig, _ *featureWorker) {
	r.closedBatch("doomed", "unoffered")
	events := r.do(request{Do: "end_group"})
	equal(r, "the events", len(events), 1)
	equal(r, "the state", events[0], event{State: "cancelled"})
	_, err := r.witness.GetBatch(r.Context(), "doomed")
	equal(r, "it is gone", errors.Is(err, client.ErrNotFound), true)
}

func delayedJobRunsNow(r *rig, _ *featureWorker) {
	id := r.submitDirectly(job{Operation: "attempt", Delay: 3600})
	accepted(r, 0, r.do(request{Do: "run_now", IDs: []string{id}}))
	r.reaches(id, "succeeded")
}

func testWebhook(url string) []string {
	return []string{url, "a-raw-secret-0123456789", "whsec_MDEyMzQ1Njc4OWFiY2RlZg==", "Bearer abc"}
}

func webhookIsVerified(r *rig, _ *featureWorker) {
	posts := make(chan post, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		p := post{Headers: map[string]string{}, Body: string(body)}
		for name := range req.Header {
			p.Headers[name] = req.Header.Get(name)
		}
		select {
		case posts <- p:
		default:
		}
	}))
	defer receiver.Close()
	hook := testWebhook(receiver.URL)
	id := r.submit(job{
		Operation: "attempt", Labels: map[string]string{"city": "東京"}, Webhook: hook,
	})[0]
	var p post
	select {
	case p = <-posts:
	case <-time.After(patience):
		r.Fatal("no webhook arrived")
	}
	equal(r, "the authorization", p.Headers["Authorization"], hook[3])
	verify := func(p post, secrets ...string) event {
		p.Secrets = secrets
		return r.do(request{Do: "verify", Post: &p})[0]
	}
	equal(r, "with the first secret", verify(p, hook[1]), event{ID: id})
	equal(r, "with the second", verify(p, webhook.NewSecret(), hook[2]), event{ID: id})
	changed := p
	changed.Body = strings.Replace(p.Body, "succeeded", "cancelled", 1)
	equal(r, "a changed body", verify(changed, hook[1], hook[2]), event{State: "invalid"})

	old := http.Header{}
	webhook.Sign(old, []byte(hook[1]), "job_1",
		time.Now().Add(-2*webhook.Tolerance), []byte(p.Body))
	for name := range old {
		p.Headers[name] = old.Get(name)
	}
	equal(r, "an old request", verify(p, hook[1]), event{State: "invalid"})
}
