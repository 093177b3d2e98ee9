package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// A sidelined job keeps its status and idempotency key through a migration and a crash. Three
// gateways together enforce a tenant's limit on calls in flight exactly.
func TestSidelineAndCallsInFlight(t *testing.T) { simulated.Run(t, testSidelineAndCallsInFlight) }

func testSidelineAndCallsInFlight(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Gateways: 3, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme"}, Dedicated: []string{"cell-b"},
	})
	cli := func(line string) { c.CLI(nil, strings.Fields(line)...) }
	cli("tenant update acme --submit-cost-rate 0.001 --overflow sideline --calls-in-flight-max 5")
	acme, job := c.Client("acme"), client.Job{Operation: "op", Cost: 1e9, Delay: time.Hour}
	var excess client.Submitted
	harness.Eventually(t, moveTimeout, "a sidelined job", func() bool {
		excess, _ = acme.Submit(t.Context(), job)
		return excess.Sidelined
	})
	defer idleWorker(t, c, "cell-b")()
	cli("migrate start acme --to-cell cell-b --canary-time 500ms --canary-jobs 0 " +
		"--wait --wait-timeout 2m")
	b := c.Agent("cell-b-1")
	b.Process.Kill()
	b.Launch()
	b.Healthy()
	job.IdempotencyKey = excess.IdempotencyKey
	if again, err := acme.Submit(t.Context(), job); again.ID != excess.ID || !again.Sidelined {
		t.Fatalf("%+v is repeated as %+v, %v", excess, again, err)
	}

	var gateways []fairleadv1connect.JobServiceClient
	for _, g := range c.Agents("gateway") {
		cfg := c.ClientConfig("acme")
		cfg.Addr = "https://" + g.API()
		jobs := dialJobs(t, cfg)
		harness.Eventually(t, moveTimeout, "the job through "+g.Name, func() bool {
			_, err := jobs.GetJob(t.Context(), &pb.GetJobRequest{JobId: excess.ID})
			return err == nil
		})
		gateways = append(gateways, jobs)
	}
	const calls, limit = 64, 5
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, calls)
	for i := range calls {
		go func() {
			_, err := gateways[i%len(gateways)].WaitJob(ctx, &pb.WaitJobRequest{JobId: excess.ID})
			ended <- err
		}()
	}
	for i := range calls {
		if i == calls-limit {
			cancel()
		}
		err := <-ended
		if (rejection.From(err).GetLimit() == "calls_in_flight_max") != (i < calls-limit) {
			t.Fatalf("call %d ended with %v", i+1, err)
		}
	}
}
