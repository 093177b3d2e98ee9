package sdk

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A server accepts every option of a job, a job batch and a schedule. Each SDK's part reads the
// declarations, so that a new option fails until it has a sample.
func TestEveryOptionIsAccepted(t *testing.T) {
	testenv.NeedFull(t, "it starts a server for each SDK")
	t.Parallel()
	inEachLanguage(t, func(t *testing.T, language string) {
		receiver := httptest.NewServer(http.NotFoundHandler())
		defer receiver.Close()

		r := newRig(t, language)
		r.createBudget("5/s")
		r.closedBatch("closed", "unserved")
		first, err := r.witness.Submit(t.Context(),
			client.Job{Operation: "unserved", Class: cell.ClassBatch})
		must(t, err)

		addr, token := r.server.Addr(), r.key("acme")
		switch language {
		case "go":
			sendGoOptions(r, first.ID, receiver.URL)
		case "typescript":
			output(t, command(t, "node", "drivers/options.mjs", addr, token, first.ID, receiver.URL))
		default:
			output(t, python(t, "drivers/options.py", addr, token, first.ID, receiver.URL, language))
		}
	})
}

// covering returns the samples, which together must set every field that is not set elsewhere.
func covering[T any](r *rig, samples []T, elsewhere ...string) []T {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		sets := func(sample T) bool { return !reflect.ValueOf(sample).FieldByIndex(field.Index).IsZero() }
		if !slices.ContainsFunc(samples, sets) && !slices.Contains(elsewhere, field.Name) {
			r.Errorf("no sample of %T sets %s", samples[0], field.Name)
		}
	}
	return samples
}

func sendGoOptions(r *rig, jobID, url string) {
	later, webhook := time.Now().Add(time.Hour), job{Webhook: testWebhook(url)}.native().Callback

	batches := []client.Batch{
		{ID: "open", Class: cell.ClassBatch, Retention: time.Hour, Callback: webhook},
	}
	for _, b := range covering(r, batches) {
		_, err := r.witness.CreateBatch(r.Context(), b)
		must(r, err)
	}

	jobs := []client.Job{
		{IdempotencyKey: "k", Rank: fairleadv1.Rank_RANK_TEST, Priority: time.Second},
		{NotBefore: later, DeadlineAfter: 2 * time.Hour, ExecutionTimeout: time.Hour},
		{Deadline: later, Retention: time.Hour, Preemptible: true, Payload: client.JSON(1)},
		{Retry: client.RetryPolicy{AttemptsMax: 3, DelayMin: time.Second, DelayMax: time.Minute}},
		{Retry: client.RetryPolicy{AtMostOnce: true}, Labels: map[string]string{"a": "b"}},
		{ConcurrencyKeys: []cell.ConcurrencyKey{{Key: "db", Max: 1}}, KeepLog: true},
		{Cost: 5, Resources: map[string]float64{"tokens": 8}, Budgets: map[string]int32{"crm": 1}},
		{BatchID: "open", Callback: webhook},
		{After: client.After{Jobs: []string{jobID}, Batches: []string{"closed"}, RunOnFailure: true}},
		{Sequence: "s", Traceparent: "00-11111111111111111111111111111111-1111111111111111-01"},
		{UniqueKey: "u", UniquePolicy: client.UniqueReplace, Delay: time.Hour, DelayMax: 2 * time.Hour},
	}
	// Only a running job has a BatchParent; see retriedParentAddsOneChild.
	for _, j := range covering(r, jobs, "Operation", "Class", "BatchParent") {
		j.Operation, j.Class = "unserved", cell.ClassBatch
		_, err := r.witness.Submit(r.Context(), j)
		must(r, err)
	}

	unserved := client.Job{Operation: "unserved"}
	schedules := []client.Schedule{
		{ID: "once", Job: unserved, At: later, Paused: true},
		{
			ID: "daily", Job: unserved, Cron: "@daily", TimeZone: "Europe/Berlin",
			Start: later, End: later.AddDate(0, 0, 2), Overlap: fairleadv1.Overlap_OVERLAP_QUEUE,
			CatchUp: fairleadv1.CatchUp_CATCH_UP_ALL, CatchUpWindow: time.Hour, Spread: time.Second,
		},
	}
	for _, s := range covering(r, schedules) {
		_, err := r.witness.CreateSchedule(r.Context(), s)
		must(r, err)
	}
}
