package temporal

import (
	"context"
	"strconv"
	"testing"
	"time"

	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/client"
	sdk "go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/server/common/dynamicconfig"
	server "go.temporal.io/server/temporal"
	"go.temporal.io/server/temporaltest"
)

const taskQueue = "jobs"

// startTemporal runs Temporal's server in this process, with SQLite in memory. A job is a
// standalone activity whose fairness key is its tenant.
func startTemporal(tb testing.TB, handle handlerFunc) submitFunc {
	// Fairness holds within a partition, so one partition is Temporal's best case.
	settings := server.WithDynamicConfigClient(dynamicconfig.StaticClient{
		dynamicconfig.MatchingEnableFairness.Key():              true,
		dynamicconfig.MatchingNumTaskqueueReadPartitions.Key():  1,
		dynamicconfig.MatchingNumTaskqueueWritePartitions.Key(): 1,
	})
	instance := temporaltest.NewServer(temporaltest.WithBaseServerOptions(settings))
	tb.Cleanup(instance.Stop)

	handler := func(_ context.Context, id int) error {
		handle(id)
		return nil
	}
	register := func(registry worker.Registry) {
		for _, name := range operations {
			registry.RegisterActivityWithOptions(handler, activity.RegisterOptions{Name: name})
		}
	}
	for range workers {
		instance.NewWorkerWithOptions(taskQueue, register, worker.Options{
			MaxConcurrentActivityExecutionSize: slotsPerWorker,
			DisableWorkflowWorker:              true,
		})
	}
	conn := instance.GetDefaultClient()
	return func(ctx context.Context, id int, j job) error {
		_, err := conn.ExecuteActivity(ctx, client.StartActivityOptions{
			ID:                  strconv.Itoa(id),
			TaskQueue:           taskQueue,
			StartToCloseTimeout: time.Hour,
			Priority:            sdk.Priority{FairnessKey: j.tenant},
		}, j.operation, id)
		return err
	}
}
