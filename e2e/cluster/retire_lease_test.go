package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// shortLease is the shortest lease, whose extensions time out after less than a second.
const shortLease = 5 * time.Second

// longJob is a job of t00 that runs on a shared worker until finish is closed.
type longJob struct {
	id            string
	starts, stops atomic.Int64
	finish        chan struct{}
}

func startLongJob(t *testing.T, c *harness.Cluster) *longJob {
	t.Helper()
	j, handlers := &longJob{finish: make(chan struct{})}, worker.NewRegistry()
	worker.Handle(handlers, "export", func(ctx context.Context, _ *worker.Job[string]) error {
		j.starts.Add(1)
		select {
		case <-j.finish:
		case <-ctx.Done():
			j.stops.Add(1)
		}
		return ctx.Err()
	})

	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Slots: 4, LeaseDuration: shortLease, DrainTimeout: -1,
	}, handlers)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) })
	t.Cleanup(running.Wait)

	job, err := c.Client("t00").Submit(t.Context(), client.Job{
		Operation: "export", Payload: client.JSON("all"),
		ConcurrencyKeys: []cell.ConcurrencyKey{{Key: "account", Max: 1}},
	})
	if err != nil {
		t.Fatal(err)
	}
	j.id = job.ID
	harness.Eventually(t, moveTimeout, "the job runs", func() bool { return j.starts.Load() > 0 })
	return j
}

func TestAJobOutlastsItsCell(t *testing.T) { simulated.Run(t, testAJobOutlastsItsCell) }

func testAJobOutlastsItsCell(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1, "spare": 1},
		Dedicated: []string{"spare"},
	}, 1)
	admin, job := c.ClientConfig("admin"), startLongJob(t, c)
	survives := func(event string) {
		t.Helper()
		harness.Pause(t, 3*shortLease)
		if starts, stops := job.starts.Load(), job.stops.Load(); starts != 1 || stops != 0 {
			t.Fatalf("after %s, the job has %d starts and %d stops", event, starts, stops)
		}
	}

	runAdmin(t, admin, "cell evacuate --yes --wait --rollback-window 1s "+pool, succeeded)
	runAdmin(t, admin, "cell delete --yes --wait "+pool, succeeded)
	retired := c.Replicas(pool)[0]
	(&healingCluster{Cluster: c, t: t}).destroy(retired)
	survives("the deletion")

	c.Replicas("spare")[0].Process.Kill()
	survives("the failure of an unrelated cell")

	runAdmin(t, admin, "cell create --replicas 1 "+pool, succeeded)
	survives("the reuse of the name")
	retired.Launch()
	c.MustLead(pool)
	survives("the start of the new cell")

	close(job.finish)
	survives("its end")
	got, err := c.Client("t00").Get(t.Context(), job.id)
	if err != nil || got.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("the job is %v: %v", got.GetState(), err)
	}
}
