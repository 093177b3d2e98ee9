package server

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// TestRows floods a cell from one tenant for FAIRLEAD_ROOM, such as 30s. Another tenant submits
// occasionally and must never be rejected. Cells have a tenth of the default size, so that floods
// reach their limits in that time. The test logs its figures.
func TestRows(t *testing.T) {
	lasts, err := time.ParseDuration(os.Getenv("FAIRLEAD_ROOM"))
	if err != nil {
		t.Skip("FAIRLEAD_ROOM is no duration")
	}
	for _, c := range []struct {
		name    string
		payload int
		jobs    int64
		works   bool
		env     []string
	}{
		{
			"2,000,000 small jobs", 0, 2_000_000, false,
			[]string{"FAIRLEAD_DEV_LIMITS_BACKLOG_JOBS_MAX=200000"},
		},
		{
			"65,000 of 64 KiB", 64 << 10, 65_000, false,
			[]string{"FAIRLEAD_DEV_LIMITS_BACKLOG_BYTES_MAX=384MiB"},
		},
		{
			"keyed jobs that end", 0, 8_000_000, true,
			[]string{"FAIRLEAD_DEV_LIMITS_KEY_RECORDS_MAX=200000"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := harness.NewServer(t, harness.Config{
				Tenants: []string{"flood", "quiet"}, Env: c.env,
			})
			s.Start()
			ctx, stop := context.WithTimeout(t.Context(), lasts)
			defer stop()
			var wg sync.WaitGroup
			defer wg.Wait()
			if c.works {
				work(ctx, t, s, &wg)
			}
			var taken, refused atomic.Int64
			flood := hastyClient(t, s, "flood")
			for range 4 {
				wg.Go(func() {
					jobs := make([]client.Job, min(500, 1<<20/(c.payload+1)))
					for i := range jobs {
						jobs[i] = client.Job{
							Operation: "op", Class: cell.ClassBatch, Retention: time.Second,
						}
						if c.payload > 0 {
							jobs[i].Payload = client.Bytes("application/octet-stream",
								make([]byte, c.payload))
						}
					}
					for ctx.Err() == nil && taken.Load() < c.jobs {
						results, _ := flood.SubmitAll(ctx, jobs)
						for _, r := range results {
							if r.Err == nil {
								taken.Add(1)
							} else {
								refused.Add(1)
							}
						}
					}
				})
			}
			quiet := s.Client("quiet")
			var took []time.Duration
			for ctx.Err() == nil {
				began := time.Now()
				if _, err := quiet.Submit(t.Context(), client.Job{Operation: "op"}); err != nil {
					t.Errorf("after %d jobs of the flood, another tenant was rejected: %v",
						taken.Load(), err)
					break
				}
				took = append(took, time.Since(began))
				harness.Pause(t, 20*time.Millisecond)
			}
			slices.Sort(took)
			t.Logf("%d jobs accepted, %d rejected; %d quiet jobs, median %v, p99 %v; peak %d MiB",
				taken.Load(), refused.Load(),
				len(took), took[len(took)/2], took[len(took)*99/100], peak(t, s)/mib)
		})
	}
}

// work runs all tenants' jobs until ctx ends.
func work(ctx context.Context, t *testing.T, s *harness.Server, wg *sync.WaitGroup) {
	t.Helper()
	registry := worker.NewRegistry()
	if err := registry.Add("op", func(context.Context, *worker.Task) (client.Payload, error) {
		return client.Payload{}, nil
	}); err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(worker.Config{Client: s.ClientConfig("worker"), Slots: 500, Prefetch: 500},
		registry)
	if err != nil {
		t.Fatal(err)
	}
	wg.Go(func() {
		if err := w.Run(ctx); err != nil {
			t.Error(err)
		}
	})
}
