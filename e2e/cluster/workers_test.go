package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// startTwoCells starts a cluster whose workers are shared, with acme and globex in different cells.
func startTwoCells(t *testing.T) *harness.Cluster {
	return harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": pool, "globex": "cell-b"},
	})
}

// startMailer starts a worker for the prefix mail.*, and returns a function that stops it cleanly.
func startMailer(t *testing.T, c *harness.Cluster, h worker.HandlerFunc) (stop func()) {
	registry := worker.NewRegistry()
	if err := registry.Add("mail.*", h); err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Slots: 8, Logger: slog.New(slog.DiscardHandler),
	}, registry)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the worker failed: %v", err)
		}
	}
}

func submitRepeated(t *testing.T, c *client.Client, job client.Job, n int) (ids []string) {
	results, err := c.SubmitAll(t.Context(), slices.Repeat([]client.Job{job}, n))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		ids = append(ids, r.ID)
	}
	return ids
}

func awaitSuccesses(t *testing.T, c *client.Client, ids []string) {
	t.Helper()
	for _, id := range ids {
		j, err := c.Wait(t.Context(), id)
		if j.GetState() != fairleadv1.JobState_JOB_STATE_SUCCEEDED {
			t.Errorf("%s is %v: %s (%v)", id, j.GetState(), j.GetError(), err)
		}
	}
}

func TestCleanStopsBesideASlowCell(t *testing.T) { simulated.Run(t, testCleanStopsBesideASlowCell) }

func testCleanStopsBesideASlowCell(t *testing.T) {
	c := startTwoCells(t)
	globex := c.Client("globex")
	job := client.Job{Operation: "mail.send", Retry: client.RetryPolicy{AtMostOnce: true}}
	slow := c.MustLead("cell-b").Host

	var started sync.Map
	send := func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		if _, again := started.LoadOrStore(task.ID, true); again {
			t.Errorf("%s started twice", task.ID)
		}
		return client.Payload{}, client.Pause(ctx, time.Second)
	}

	// The stops fall before, within and after the worker's first turn with the cell.
	var ids []string
	for _, delay := range []time.Duration{150 * time.Millisecond, 400 * time.Millisecond} {
		slow.Delay(delay)
		for i := range 12 {
			ids = append(ids, submitRepeated(t, globex, job, 4)...)
			stop := startMailer(t, c, send)
			<-time.After(time.Duration(i)*delay/3 + time.Millisecond)
			stop()
		}
	}

	slow.Delay(0)
	defer startMailer(t, c, send)()
	awaitSuccesses(t, globex, ids)
}

func TestUnknownOperationWaitsAlone(t *testing.T) { simulated.Run(t, testUnknownOperationWaitsAlone) }

func testUnknownOperationWaitsAlone(t *testing.T) {
	c := startTwoCells(t)
	c.MustLead(pool).Host.Delay(time.Millisecond) // also skips the test in real time
	acme, globex := c.Client("acme"), c.Client("globex")

	var deployed atomic.Bool
	defer startMailer(t, c, func(_ context.Context, task *worker.Task) (client.Payload, error) {
		if task.Operation == "mail.new" && !deployed.Load() {
			return client.Payload{}, worker.Unable(errors.New("no such program"))
		}
		return client.Payload{}, nil
	})()

	unknown := client.Job{Operation: "mail.new", Retry: client.RetryPolicy{AtMostOnce: true}}
	ids := submitRepeated(t, acme, unknown, 40)

	var longest time.Duration
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); {
		began := <-time.After(time.Second)
		awaitSuccesses(t, globex, submitRepeated(t, globex, client.Job{Operation: "mail.send"}, 1))
		longest = max(longest, time.Since(began))
	}
	if longest > 100*time.Millisecond {
		t.Errorf("another tenant's instant job took %v", longest)
	}

	if j, err := acme.Get(t.Context(), ids[0]); err != nil || j.GetAttempt() > 20 {
		t.Errorf("a job was leased %d times in 30 seconds (%v)", j.GetAttempt(), err)
	}
	deployed.Store(true)
	awaitSuccesses(t, acme, ids)
}
