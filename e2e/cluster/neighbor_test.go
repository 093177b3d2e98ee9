package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// One tenant floods the workers, and 19 others submit a job now and then. The limits are on time,
// so the test never uses the wall clock.
func TestQuietTenantsHardlyWait(t *testing.T) {
	testenv.NeedFull(t, "it floods two clusters")
	t.Parallel()
	const waitMax, betterMin = 50 * time.Millisecond, 5

	var fifo, ours time.Duration
	simulated.Test(t, func(t *testing.T) { fifo = quietWait(t, "fifo") })
	simulated.Test(t, func(t *testing.T) { ours = quietWait(t, "fairlead") })

	t.Logf("the quiet tenants' p95 wait is %v, and %v under FIFO", ours, fifo)
	if ours > waitMax || betterMin*ours > fifo {
		t.Errorf("want at most %v, and %d times better", waitMax, betterMin)
	}
}

// quietWait returns the p95 time from a quiet tenant's submission to its handler during a flood.
func quietWait(t *testing.T, policy string) time.Duration {
	const (
		quietTenants, rounds = 19, 3
		period               = 400 * time.Millisecond
		batchJobsMax         = 500
		flood, jobTime       = 2000, 10 * time.Millisecond
	)
	var quiet []string
	for i := range quietTenants {
		quiet = append(quiet, fmt.Sprint("quiet-", i))
	}
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1}, Tenants: append([]string{"noisy"}, quiet...),
		Each: func(a *harness.Agent) {
			if a.Cell == pool {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_POLICY="+policy)
			}
		},
	})

	waits := make(chan time.Duration, quietTenants*rounds)
	handlers := worker.NewRegistry()
	worker.Handle(handlers, operation, func(ctx context.Context, job *worker.Job[int64]) error {
		if job.Tenant != "noisy" {
			waits <- time.Since(time.UnixMilli(job.Args))
		}
		return client.Pause(ctx, jobTime)
	})
	runWorker(t, worker.Config{Client: c.ClientConfig("worker"), Slots: 8, Prefetch: 2}, handlers)
	harness.Pause(t, 2*time.Second) // the idle class lends its slots after a second

	for range flood / batchJobsMax {
		submitCopies(t, c.Conn("noisy"), operation, batchJobsMax)
	}
	for _, tenant := range slices.Repeat(quiet, rounds) {
		job := client.Job{Operation: operation, Payload: client.JSON(time.Now().UnixMilli())}
		_, err := c.Client(tenant).Submit(t.Context(), job)
		noError(t, err)
		harness.Pause(t, period/quietTenants)
	}

	harness.Eventually(t, time.Minute, "the quiet tenants' jobs start", func() bool {
		return len(waits) == cap(waits)
	})
	sorted := make([]time.Duration, cap(waits))
	for i := range sorted {
		sorted[i] = <-waits
	}
	slices.Sort(sorted)
	return sorted[len(sorted)*95/100]
}
