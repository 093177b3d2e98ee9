package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// BenchmarkSharedWorkers works off instant jobs in four cells, in turn with four shared workers and
// with one pinned worker for each cell. It reports the ratio of their median rates.
func BenchmarkSharedWorkers(b *testing.B) {
	harness.NeedCluster(b)
	const rounds = 5
	cells, placed := map[string]int{}, map[string]string{}
	for i := range 4 {
		name := fmt.Sprint("cell-", i)
		cells[name], placed[fmt.Sprint("tenant-", i)] = 1, name
	}
	cluster := harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: cells, Tenants: slices.Sorted(maps.Keys(placed)), Placed: placed,
	})

	var pinned, shared []float64
	for range rounds {
		pinned = append(pinned, instantRate(b, cluster, placed, true))
		shared = append(shared, instantRate(b, cluster, placed, false))
	}
	b.Logf("jobs/s: pinned %.0f, shared %.0f", pinned, shared)

	slices.Sort(pinned)
	slices.Sort(shared)
	b.ReportMetric(shared[rounds/2], "jobs/s")
	b.ReportMetric(shared[rounds/2]/pinned[rounds/2], "of-pinned")
}

// instantRate gives each tenant a backlog, and returns the rate at which new workers run them.
func instantRate(b *testing.B, cluster *harness.Cluster, placed map[string]string, pin bool) float64 {
	const batches, batchSize = 40, 500
	var left atomic.Int64
	for tenant := range placed {
		c, jobs := cluster.Client(tenant), slices.Repeat([]client.Job{{Operation: "noop"}}, batchSize)
		for range batches {
			if _, err := c.SubmitBatch(b.Context(), jobs); err != nil {
				b.Fatal(err)
			}
			left.Add(batchSize)
		}
	}

	ctx, stop := context.WithTimeout(b.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	registry := worker.NewRegistry()
	err := registry.Add("noop", func(context.Context, *worker.Task) (client.Payload, error) {
		if left.Add(-1) == 0 {
			stop()
		}
		return client.Payload{}, nil
	})
	if err != nil {
		b.Fatal(err)
	}

	jobs, began := left.Load(), time.Now()
	for _, name := range placed {
		cfg := worker.Config{
			Client: cluster.ClientConfig("worker"), Slots: 16, Logger: slog.New(slog.DiscardHandler),
		}
		if pin {
			cfg.Client.Cell = name
		}
		w, err := worker.New(cfg, registry)
		if err != nil {
			b.Fatal(err)
		}
		running.Go(func() { _ = w.Run(ctx) }) // a failure leaves jobs
	}

	<-ctx.Done()
	if n := left.Load(); n > 0 {
		b.Fatalf("%d jobs are left after a minute", n)
	}
	return float64(jobs) / time.Since(began).Seconds()
}
