package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A thousand tenants sign up during an import, and spread evenly. The importer gets the only spare
// cell, although another tenant holds far more slots. A cell that is added later fills. All settings
// but the length of an hour are the defaults.
func TestPopulation(t *testing.T) { simulated.Run(t, testPopulation) }

func testPopulation(t *testing.T) {
	const signUps, importRate, longJobs = 1000, 150, 30

	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1, "cell-b": 1, "spare": 1}, Dedicated: []string{"spare"},
		Standbys: 1, Tenants: []string{"importer", "renderer"},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_DEMAND_HOUR=5s")
			}
		},
	})
	p.run("cluster", "autopilot", "on")
	p.startWorker(64)
	p.submit("renderer", "long", longJobs)
	stopImport := p.keepSubmitting("importer", importRate)

	harness.Pause(t, 10*time.Second) // so that the import is in the recorded demand
	p.signUp(signUps)
	a, b := p.cell("cell-a").GetTenants(), p.cell("cell-b").GetTenants()
	if max(a, b) > 1.15*signUps/2 {
		t.Errorf("the cells have %d and %d tenants, want about as many in each", a, b)
	}

	shown := p.run("placement", "show")
	if strings.Count(shown, "\n") > 30 || !strings.Contains(shown, "SINCE\nimporter ") {
		t.Errorf("the placement is not one screen that leads with the importer:\n%s", shown)
	}

	p.await("a whale has moved", func() bool { return p.cell("spare").GetTenants() > 0 })
	if whale := p.cell("spare").GetClaimedBy(); whale != "importer" {
		t.Errorf("%q has the spare, want the importer", whale)
	}
	stopImport()

	p.run("cell", "create", "cell-c", "--from-standby", "--replicas", "1")
	p.await("the new cell has 80 % of the mean", func() bool {
		return 3*p.cell("cell-c").GetTenants() >= 0.8*signUps
	})
	t.Logf("after the sign-ups:\n%s\nin the end:\n%s", shown, p.run("cell", "list"))
}

// In a cluster's first hour, the commands show its traffic, overbooked workers, rejected sign-ups
// and an evacuation.
func TestPlacementViews(t *testing.T) { simulated.Run(t, testPlacementViews) }

func testPlacementViews(t *testing.T) {
	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1, "cell-b": 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": "cell-a", "globex": "cell-b"},
	})
	p.startWorker(16)
	p.submit("acme", "short", 500)
	p.submit("globex", "long", 8)

	harness.Pause(t, 30*time.Second)
	if a, b := p.cell("cell-a"), p.cell("cell-b"); a.GetUsedBy() != "jobs" ||
		a.GetUsed() < 10*b.GetUsed() || b.GetTraffic().GetBacklogJobs() != 8 {
		t.Errorf("many short jobs do not outweigh a few long ones:\n%s", p.run("cell", "list"))
	}

	// The interactive class has 10 of the 16 slots.
	for _, step := range []struct {
		command  string
		warnings int
	}{
		{"tenant update acme --reservation 9", 0},
		{"tenant update globex --reservation 9", 1},
		{"tenant update globex --weight 2", 0},
		{"tenant update globex --reservation 12", 1},
		{"tenant update globex --reservation 0", 0},
		{"organization create umbrella --reservation 2", 1},
		{"organization update umbrella --reservation 1", 0},
		{"tenant create hive --organization umbrella --reservation 1", 0},
	} {
		out := p.run(strings.Fields(step.command)...)
		if strings.Count(out, "cannot keep this reservation") != step.warnings {
			t.Errorf("%s: want %d warnings in:\n%s", step.command, step.warnings, out)
		}
	}

	p.run("cell", "cordon", "cell-a", "cell-b")
	p.wantOutput("status", "New tenants are rejected", "cell-a is cordoned; cell-b is cordoned")
	p.run("cell", "uncordon", "cell-b")
	if out := p.run("status"); strings.Contains(out, "New tenants") {
		t.Errorf("an open cell did not end the problem:\n%s", out)
	}

	p.run("tenant", "update", "acme", "--anywhere", "--reservation", "0")
	p.run("cell", "evacuate", "cell-a", "--yes")
	p.wantOutput("status", "Evacuation of cell-a", " moved, 0 held, ", " remaining")
	for _, command := range []string{"cell list", "cell get cell-a"} {
		p.wantOutput(command, "evacuating", " moved, 0 held, ", " remaining")
	}

	// None of the printed figures is a setting.
	p.run("apply", "-f", manifestFile(t, p.CLI(nil, "cell", "list", "-o", "yaml")), "--dry-run")
}

// population is a cluster whose cells share their workers.
type population struct {
	*harness.Cluster

	t       *testing.T
	cells   rpc.CellServiceClient
	tenants rpc.TenantServiceClient
	record  *sceneRecord // of the workers of startHandler; nil before the first
}

func startPopulation(t *testing.T, cfg harness.ClusterConfig) *population {
	cfg.Control = 1
	c := harness.StartCluster(t, cfg)
	conn := c.Conn("admin")
	return &population{
		Cluster: c, t: t,
		cells:   rpc.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...),
		tenants: rpc.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...),
	}
}

// run returns the standard output of a command, followed by its standard error.
func (p *population) run(args ...string) string {
	p.t.Helper()
	admin := p.ClientConfig("admin")
	stdout, stderr, err := harness.Execute(p.t, []string{
		"FAIRLEAD_ADDR=" + admin.Addr, "FAIRLEAD_CA_FILE=" + admin.CAFile,
		"FAIRLEAD_TOKEN=" + string(admin.Token),
	}, append(args, "-o", "table")...)
	if err != nil {
		p.t.Fatalf("%v: %v\n%s", args, err, stderr)
	}
	return stdout + stderr
}

func (p *population) wantOutput(command string, texts ...string) {
	p.t.Helper()
	out := p.run(strings.Fields(command)...)
	p.t.Logf("fairlead %s\n%s", command, out)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			p.t.Errorf("%s does not say %q", command, text)
		}
	}
}

func (p *population) cell(name string) *pb.Cell {
	p.t.Helper()
	resp, err := p.cells.GetCell(p.t.Context(), &pb.GetCellRequest{Name: name})
	if err != nil {
		p.t.Fatal(err)
	}
	return resp.GetCell()
}

// await waits for the autopilot, and shows its state if it does not get there.
func (p *population) await(what string, done func() bool) {
	p.t.Helper()
	for deadline := time.Now().Add(10 * time.Minute); !done(); harness.Pause(p.t, time.Second) {
		if time.Now().After(deadline) {
			p.t.Fatalf("still waiting until %s:\n%s\n%s\n%s", what,
				p.run("cell", "list"), p.run("cluster", "autopilot"), p.run("placement", "plan"))
		}
	}
}

// startWorker starts a shared worker. Its short jobs take no time, and its long ones a minute.
func (p *population) startWorker(slots int) {
	handlers := worker.NewRegistry()
	worker.Handle(handlers, "short", func(context.Context, *worker.Job[int]) error { return nil })
	worker.Handle(handlers, "long", func(ctx context.Context, _ *worker.Job[int]) error {
		return client.Pause(ctx, time.Minute)
	})

	w, err := worker.New(worker.Config{
		Client: p.ClientConfig("worker"), Slots: slots, DrainTimeout: -1,
		Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	if err != nil {
		p.t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(p.t.Context()) }) // a failure shows as missing traffic
	p.t.Cleanup(running.Wait)
}

func (p *population) submit(tenant, operation string, jobs int) {
	p.t.Helper()
	if _, err := p.Client(tenant).SubmitAll(p.t.Context(), sameJobs(operation, jobs)); err != nil {
		p.t.Fatal(err)
	}
}

func sameJobs(operation string, n int) []client.Job {
	return slices.Repeat([]client.Job{{Operation: operation, Payload: client.JSON(1)}}, n)
}

// keepSubmitting submits short jobs every second, until it is stopped.
func (p *population) keepSubmitting(tenant string, jobs int) (stop func()) {
	return p.repeat(tenant, sameJobs("short", jobs), time.Second)
}

// repeat submits the same jobs at an interval, until it is stopped.
func (p *population) repeat(tenant string, jobs []client.Job, every time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	submitter := p.Client(tenant)

	var running sync.WaitGroup
	running.Go(func() {
		for next := time.Now(); client.Pause(ctx, time.Until(next)) == nil; next = next.Add(every) {
			_, err := submitter.SubmitAll(ctx, jobs)
			if err != nil && ctx.Err() == nil {
				p.t.Errorf("%s cannot submit: %v", tenant, err)
			}
		}
	})
	p.t.Cleanup(running.Wait)
	return cancel
}

func (p *population) signUp(tenants int) {
	p.t.Helper()
	var calls errgroup.Group
	calls.SetLimit(8)
	for i := range tenants {
		calls.Go(func() error {
			req := &pb.CreateTenantRequest{Id: fmt.Sprintf("customer-%04d", i)}
			_, err := p.tenants.CreateTenant(p.t.Context(), req)
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		p.t.Fatalf("a sign-up failed: %v", err)
	}
}
