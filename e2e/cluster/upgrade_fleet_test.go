package cluster

import (
	"context"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Each release has a cell, a gateway and a floating worker, and the worker uses the other's gateway.
func TestFleetOfBothReleasesRunsEveryJob(t *testing.T) {
	harness.NeedCluster(t)
	released := harness.Released(t)
	t.Parallel() // after the build, which would starve another cluster
	placed := map[string]string{"acme": "cell-a", "globex": "cell-b"}
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Gateways: 2, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "globex"}, Placed: placed,
		Binaries: map[string]string{"control-1": released, "cell-a-1": released, "gateway-1": released},
	})

	const succeeded = fairleadv1.JobState_JOB_STATE_SUCCEEDED
	runJobs := func() {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		for tenant := range placed {
			app := c.Client(tenant)
			results, err := app.SubmitAll(ctx, slices.Repeat([]client.Job{{Operation: "echo"}}, 100))
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range results {
				if job, err := app.Wait(ctx, r.ID); err != nil || job.GetState() != succeeded {
					t.Fatalf("a job of %s is %+v, with the error %v", tenant, job, err)
				}
			}
		}
	}
	startWorker := func(binary, gateway string) *harness.Process {
		cfg := c.Agent(gateway).ClientConfig(c.ClientConfig("worker").Token)
		cmd := exec.CommandContext(t.Context(), binary, "worker", "--echo", "--operation", "echo")
		cmd.Env = []string{
			"FAIRLEAD_ADDR=" + cfg.Addr, "FAIRLEAD_TOKEN=" + string(cfg.Token),
			"FAIRLEAD_CA_FILE=" + c.CAFile(),
		}
		return harness.Start(t, "the worker of "+gateway, cmd)
	}

	first := startWorker(released, "gateway-2")
	runJobs()
	startWorker(harness.Binary(t), "gateway-1")
	runJobs()
	first.Terminate(drainTimeout)
	runJobs()
}
