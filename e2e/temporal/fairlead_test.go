package temporal

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// fairleadWith returns a cluster with default settings and one replica per cell. The flood is in
// the first cell, and the other tenants alternate between the cells.
func fairleadWith(cells ...string) startFunc {
	replicas := map[string]int{}
	for _, name := range cells {
		replicas[name] = 1
	}
	placed := map[string]string{floodTenant: cells[0]}
	for i := range quietTenants {
		placed[tenantName(i)] = cells[(i+1)%len(cells)]
	}
	return func(tb testing.TB, handle handlerFunc) submitFunc {
		cluster := harness.StartCluster(tb, harness.ClusterConfig{
			Control: 1, Cells: replicas, Tenants: slices.Sorted(maps.Keys(placed)), Placed: placed,
		})
		clients := map[string]*client.Client{}
		for tenant := range placed {
			clients[tenant] = cluster.Client(tenant)
		}
		startFairleadWorkers(tb, cluster.ClientConfig("worker"), handle)
		return func(ctx context.Context, id int, j job) error {
			_, err := clients[j.tenant].Submit(ctx, client.Job{
				Operation: j.operation, Labels: map[string]string{"id": strconv.Itoa(id)},
			})
			return err
		}
	}
}

func startFairleadWorkers(tb testing.TB, cfg client.Config, handle handlerFunc) {
	handler := func(_ context.Context, task *worker.Task) (client.Payload, error) {
		id, err := strconv.Atoi(task.Labels["id"])
		if err == nil {
			handle(id)
		}
		return client.Payload{}, err
	}
	registry := worker.NewRegistry()
	for _, name := range operations {
		must(tb, registry.Add(name, handler))
	}
	var running sync.WaitGroup
	tb.Cleanup(running.Wait)
	ctx := tb.Context()
	for range workers {
		w, err := worker.New(worker.Config{
			Client: cfg, Slots: slotsPerWorker, DrainTimeout: -1,
			Logger: slog.New(slog.DiscardHandler),
		}, registry)
		must(tb, err)
		running.Go(func() {
			if err := w.Run(ctx); err != nil && ctx.Err() == nil {
				tb.Error(err)
			}
		})
	}
}
