package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// pendingAfterRoutine matches the alerts that may still be pending when the test ends. The disk is
// shared with other programs. One undelivered request leaves its rule's window before the alert
// can fire, which alerts_test.yml checks.
const pendingAfterRoutine = "FairleadDiskFilling|FairleadDiskSlow|FairleadRequestsUndelivered"

// An upgrade, elections, a deploy of workers, a migration and a deletion log no error. They fire
// none of the shipped alerts, and leave none pending that would fire later.
func TestRoutineOperationsAreQuiet(t *testing.T) {
	needPrometheus(t)
	t.Parallel()
	var targets []string
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells:          map[string]int{"cell-a": 3, "cell-b": 1},
		BootstrapFlags: []string{"--upgrade=false"},
		Tenants:        []string{"acme", "globex"},
		Placed:         map[string]string{"acme": "cell-a"},
		Env:            fastWipeEnv(),
		Each: func(a *harness.Agent) {
			address := harness.FreeAddress(t)
			targets = append(targets, address)
			a.Env = append(a.Env, "FAIRLEAD_AGENT_METRICS_LISTEN="+address)
		},
	})
	prometheus := startPrometheus(t, targets)
	for _, tenant := range []string{"acme", "globex"} {
		// A slow machine must not breach the SLO.
		c.CLI(nil, "tenant", "update", tenant, "--slo", "interactive=99%,5m")
	}
	c.CLI(nil, "schedule", "create", "tick", "quick", "--tenant", "globex", "--every", "1s")

	stopOldWorker := startCellWorker(t, c, "cell-a")
	defer stopOldWorker()
	stopOtherWorker := startCellWorker(t, c, "cell-b")
	defer stopOtherWorker()
	submitSteadily(t, c.Client("acme"))
	prometheus.await(`sum(fairlead_jobs_started_total) > 0`)

	t.Log("a rolling restart and an upgrade")
	u := &upgrade{t: t, c: c}
	for _, a := range []*harness.Agent{c.MustLead("cell-a"), c.MustLead(""), c.Agent("gateway-1")} {
		stopped := a.Process
		u.run("", a.Name)
		wantNoErrorLogged(t, a.Name, stopped)
	}
	c.MustLead("")
	c.CLI(nil, "cluster", "upgrade", "--yes")

	t.Log("a transfer of leadership, and an election")
	u.lead("cell-a-1")
	killed := c.Agent("cell-a-1")
	killed.Process.Kill()
	wantNoErrorLogged(t, killed.Name, killed.Process)
	killed.Launch()
	killed.Healthy()
	c.MustLead("cell-a")

	t.Log("a deploy of workers")
	stopOldWorker()
	stopNewWorker := startCellWorker(t, c, "cell-a")
	defer stopNewWorker()

	t.Log("a migration and a deletion")
	target := "cell-a"
	if strings.Contains(c.CLI(nil, "tenant", "get", "globex", "-o", "json"), `"cell-a"`) {
		target = "cell-b"
	}
	c.CLI(nil, "migrate", "start", "globex", "--to-cell", target, "--wait",
		"--canary-time", "10ms", "--canary-jobs", "0")
	c.CLI(nil, "migrate", "complete", "globex", "--yes", "--wait")
	c.CLI(nil, "tenant", "delete", "globex", "--yes")

	for _, a := range c.Agents("") {
		wantNoErrorLogged(t, a.Name, a.Process)
	}
	// The rules are evaluated every second, so by then they have seen the last operation.
	prometheus.await(fmt.Sprintf(`min(timestamp(up)) > %d`, time.Now().Unix()+2))
	prometheus.none(`max_over_time(fairlead_logged_errors_total[1h]) > 0`)
	prometheus.none(`max_over_time(ALERTS{alertstate="firing"}[1h])`)
	pending := `ALERTS{alertname!~"` + pendingAfterRoutine + `"}`
	defer prometheus.none(pending) // names the alerts if the wait fails
	prometheus.await(`absent(` + pending + `)`)
}

func wantNoErrorLogged(t *testing.T, name string, p *harness.Process) {
	t.Helper()
	for line := range strings.Lines(p.Output()) {
		if strings.Contains(line, "ERROR") {
			t.Errorf("%s logged an error, want none: %s", name, line)
		}
	}
}

// startCellWorker runs a worker for the operation quick until stop drains it. Call stop before the
// test returns: the agents are killed then, and could not accept the last outcomes.
func startCellWorker(t *testing.T, c *harness.Cluster, cellName string) (stop func()) {
	t.Helper()
	registry := worker.NewRegistry()
	noError(t, registry.Add("quick", func(context.Context, *worker.Task) (client.Payload, error) {
		return client.Payload{}, nil
	}))

	cfg := worker.Config{
		Client: c.ClientConfig("worker"), Slots: 50, Logger: slog.New(slog.DiscardHandler),
	}
	cfg.Client.Cell = cellName
	w, err := worker.New(cfg, registry)
	noError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the worker of %s ended with %v, want no error", cellName, err)
		}
	})
}

// submitSteadily runs one job after another until the test ends, so that a change of leader finds
// log entries in flight.
func submitSteadily(t *testing.T, app *client.Client) {
	var submitting sync.WaitGroup
	t.Cleanup(submitting.Wait)
	submitting.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; {
			// Calls may fail while the only gateway restarts.
			if job, err := app.Submit(ctx, client.Job{Operation: "quick"}); err == nil {
				_, _ = app.Wait(ctx, job.ID)
			}
		}
	})
}
