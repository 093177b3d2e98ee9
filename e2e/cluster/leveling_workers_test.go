package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// shortDay is a day of demand in the cluster of startReportCluster.
const shortDay = 24 * 2 * time.Second

// startReportCluster starts eight tenants in cell-a, whose shared worker cannot run reports.
func startReportCluster(t *testing.T, env ...string) *population {
	var tenants []string
	for i := range 8 {
		tenants = append(tenants, fmt.Sprint("shop-", i))
	}

	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1}, Standbys: 1, Tenants: tenants, Env: env,
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, fmt.Sprint("FAIRLEAD_AGENT_DEMAND_HOUR=", shortDay/24))
			}
		},
	})
	p.run("cluster", "autopilot", "on")
	p.startWorker(16)
	return p
}

// runReports starts a worker that is pinned to cell-a, and waits until it has run want reports.
func (p *population) runReports(want int) (stop func()) {
	p.t.Helper()
	ran, handlers := make(chan struct{}, want), worker.NewRegistry()
	worker.Handle(handlers, "report", func(context.Context, *worker.Job[int]) error {
		ran <- struct{}{}
		return nil
	})

	cfg := worker.Config{Client: p.ClientConfig("worker"), Logger: slog.New(slog.DiscardHandler)}
	cfg.Client.Cell = "cell-a"
	w, err := worker.New(cfg, handlers)
	if err != nil {
		p.t.Fatal(err)
	}

	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(p.t.Context())
	running.Go(func() { _ = w.Run(ctx) }) // a failure shows as missing reports
	stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(stop)

	for got := range want {
		select {
		case <-ran:
		case <-time.After(time.Minute):
			p.t.Fatalf("%d of %d reports ran:\n%s", got, want, p.run("placement", "show"))
		}
	}
	return stop
}

// One short run of a pinned worker keeps the cell's tenants there, through restarts and for any
// length of time, until an operator says that the worker is gone.
func TestLevelingRemembersAPinnedWorker(t *testing.T) {
	simulated.Run(t, testLevelingRemembersAPinnedWorker)
}

func testLevelingRemembersAPinnedWorker(t *testing.T) {
	p := startReportCluster(t)
	p.submit("shop-0", "report", 1)
	p.runReports(1)()
	harness.Pause(t, 20*time.Second)

	for _, a := range append(p.Agents(launch.RoleControl), p.Replicas("cell-a")...) {
		a.Process.Kill()
		a.Launch()
		a.Healthy()
	}
	harness.Pause(t, 20*time.Second)
	p.run("cell", "create", "cell-b", "--from-standby", "--replicas", "1")
	harness.Pause(t, 3*shortDay)

	for i := range 8 {
		p.submit(fmt.Sprint("shop-", i), "report", 1)
	}
	stop := p.runReports(8)

	const remedy = "cell update --pinned-workers=false cell-a"
	for _, command := range []string{"placement plan", "status", "cluster autopilot"} {
		p.wantOutput(command, remedy)
	}
	p.wantOutput("cell get cell-a", "may have pinned workers")

	harness.Pause(t, 10*time.Second)
	out, err := p.TryCLI(nil, strings.Fields(remedy)...)
	if !strings.Contains(fmt.Sprint(out, err), "still has pinned workers") {
		t.Errorf("beside a running pinned worker, %s returned %v:\n%s", remedy, err, out)
	}

	stop()
	harness.Pause(t, time.Minute)
	p.run(strings.Fields(remedy)...)
	p.await("the new cell has filled", func() bool { return p.cell("cell-b").GetTenants() >= 3 })
}

// A worker that has not connected yet may be pinned. Tenants whose jobs need it therefore stay, and
// other tenants fill the new cell.
func TestLevelingLeavesJobsThatAwaitAWorker(t *testing.T) {
	simulated.Run(t, testLevelingLeavesJobsThatAwaitAWorker)
}

func testLevelingLeavesJobsThatAwaitAWorker(t *testing.T) {
	p := startReportCluster(t)
	for i := range 6 {
		p.submit(fmt.Sprint("shop-", i), "report", 1)
	}

	p.run("cell", "create", "cell-b", "--from-standby", "--replicas", "1")
	p.await("the idle tenants have moved", func() bool { return p.cell("cell-b").GetTenants() >= 2 })
	harness.Pause(t, 2*shortDay)

	p.wantOutput("placement plan", "6 with jobs that no running worker offers")
	p.runReports(6)
}

// A cell can report that the jobs have run before the control plane next asks about its workers.
func TestLevelingWaitsForNewsOfAPinnedWorker(t *testing.T) {
	simulated.Run(t, testLevelingWaitsForNewsOfAPinnedWorker)
}

func testLevelingWaitsForNewsOfAPinnedWorker(t *testing.T) {
	p := startReportCluster(t, "FAIRLEAD_AGENT_FLEET_INTERVAL=1m")
	for i := range 8 {
		p.submit(fmt.Sprint("shop-", i), "report", 1)
	}
	p.run("cell", "create", "cell-b", "--from-standby", "--replicas", "1")
	harness.Pause(t, 2*shortDay)

	p.runReports(8)()
	harness.Pause(t, 2*shortDay)
	if n := p.cell("cell-b").GetTenants(); n != 0 {
		t.Errorf("%d tenants left their pinned worker", n)
	}
}
