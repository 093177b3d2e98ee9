package crash

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// preload submits n jobs in concurrent batches and returns their IDs.
func preload(t *testing.T, server *harness.Server, tenant string, n int) []string {
	t.Helper()
	const perCall, callers = 1000, 8
	c := server.Client(tenant)
	ids := make([]string, n)
	next := make(chan int)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for from := range next {
				jobs := make([]client.Job, min(perCall, n-from))
				for i := range jobs {
					jobs[i] = client.Job{
						Operation: operation, IdempotencyKey: fmt.Sprintf("preload-%d", from+i),
						Payload: client.JSON(map[string]any{
							"order": from + i, "customer": "c-99", "currency": "EUR",
						}),
					}
				}
				results, err := c.SubmitAll(t.Context(), jobs)
				if err != nil {
					t.Errorf("preloading: %v", err)
					continue
				}
				for i, r := range results {
					ids[from+i] = r.ID
				}
			}
		})
	}
	for from := 0; from < n; from += perCall {
		next <- from
	}
	close(next)
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return ids
}

// TestRestartTimeWithManyJobs kills a server that has 100,000 jobs, and bounds the time from the
// restart to the first answered request. The fastest of up to twelve starts counts. On a busy
// machine the bound grows with the time that accepting the jobs took.
func TestRestartTimeWithManyJobs(t *testing.T) {
	testenv.NeedFull(t, "it builds a large backlog")
	jobs := 100_000
	if !testenv.Full() {
		jobs = 10_000
	}
	server := harness.NewServer(t, harness.Config{Tenants: []string{"acme"}})
	server.Start()
	began := time.Now()
	ids := preload(t, server, "acme", jobs)
	readyMax := max(2*time.Second, 2*time.Since(began))
	t.Logf("%d jobs accepted in %v", jobs, time.Since(began))
	var took []time.Duration
	restart := func(times int) time.Duration {
		for range times {
			server.Kill()
			took = append(took, server.Start())
		}
		return slices.Min(took)
	}
	ready := restart(3)
	if ready > readyMax {
		ready = restart(9)
	}
	t.Logf("ready with %d jobs after %v, of %v", jobs, ready, took)
	if ready > readyMax {
		t.Errorf("ready after %v, above %v", ready, readyMax)
	}
	status, err := server.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := status.GetJobs().GetReady(); got != int64(jobs) {
		t.Errorf("found %d of %d jobs", got, jobs)
	}
	c := server.Client("acme")
	for i := 0; i < jobs; i += jobs / 10 {
		if _, err := c.Get(t.Context(), ids[i]); err != nil {
			t.Errorf("job %d: %v", i, err)
		}
	}
}
