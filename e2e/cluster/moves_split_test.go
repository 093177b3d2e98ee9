package cluster

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// acme uses about 80 % of a limit in one class, and submits a trickle of jobs in the other.
func TestWaitUnderAHalvedLimitIsTheMovesFault(t *testing.T) {
	for name, c := range map[string]struct {
		command     []string
		busy, quiet cell.Class
	}{
		"running cap": {
			[]string{"tenant", "update", "acme", "--running-max=2"},
			cell.ClassInteractive, cell.ClassBatch,
		},
		"budget mail": {
			[]string{"budget", "create", "mail", "--operation=echo", "--shared-limit=40/10s per tenant"},
			cell.ClassBatch, cell.ClassInteractive,
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				p := startKeyedTenant(t)
				p.run(c.command...)
				p.submitEvery(380*time.Millisecond, echoJob(c.busy))
				p.submitEvery(3*time.Second/2, echoJob(c.quiet))
				harness.Pause(t, 15*time.Second)

				p.wantOutput("migrate plan acme --to-cell "+dedicated,
					name, "--canary-time", "Effect on the tenant: each class has half")
				p.wantOutput("migrate start acme --to-cell "+dedicated,
					"Warning: ", name, "--canary-time")
				m := newMigrator(t, p.Cluster, "acme")
				harness.Pause(t, 50*time.Second)
				if isSplit(m.current()) {
					t.Error("the first canary outlasts its 30 s")
				}

				harness.Pause(t, 2*time.Minute)
				m.cutOver()
				report := p.CLI(nil, "tenant", "contract", "acme")
				if strings.Contains(report, "Yours") || !strings.Contains(report, "A migration") {
					t.Errorf("the SLO report does not blame the migration:\n%s", report)
				}
			})
		})
	}
}

func TestWhaleIsReversedOnlyFromABadTarget(t *testing.T) {
	for name, c := range map[string]struct {
		reason  string
		outcome error // of the target's jobs
		want    pb.MigrationState
	}{
		"smaller":     {"whale", nil, pb.MigrationState_MIGRATION_STATE_CUT_OVER},
		"failing":     {"whale", errors.New("broken"), pb.MigrationState_MIGRATION_STATE_ROLLED_BACK},
		"an operator": {"", errors.New("broken"), pb.MigrationState_MIGRATION_STATE_ROLLED_BACK},
	} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				p := startMovableTenant(t)
				p.startHandler(pool, 12, func(ctx context.Context) error {
					return client.Pause(ctx, sceneRun)
				})
				p.startHandler(dedicated, 7, func(ctx context.Context) error {
					return errors.Join(client.Pause(ctx, sceneRun), c.outcome)
				})
				startChecker(p.record)
				p.submitEvery(5*time.Second, echoJob(cell.ClassBatch))
				p.submit("acme", "echo", 1000)
				p.submit("acme", "echo", 500)

				m := newMigrator(t, p.Cluster, "acme")
				m.within = 10 * time.Minute
				m.startFor(c.reason, dedicated)
				got := m.awaitState(pb.MigrationState_MIGRATION_STATE_CUT_OVER,
					pb.MigrationState_MIGRATION_STATE_ROLLED_BACK)
				if got.GetState() != c.want {
					t.Errorf("got %v, want %v", got, c.want)
				}
			})
		})
	}
}

func TestWhaleIsSplitOnlyForOtherWorkers(t *testing.T) {
	for name, pinnedTo := range map[string]string{"shared": "", "pinned": dedicated} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				p := startMovableTenant(t)
				p.startHandler(pinnedTo, 4, func(context.Context) error { return nil })
				startChecker(p.record)
				harness.Pause(t, 15*time.Second)

				m := newMigrator(t, p.Cluster, "acme")
				m.startFor("whale", dedicated)
				m.awaitState(pb.MigrationState_MIGRATION_STATE_RAMPING)
				harness.Pause(t, 10*time.Second)
				if split := isSplit(m.current()); split != (pinnedTo != "") {
					t.Errorf("split after 10 s: %t", split)
				}
			})
		})
	}
}

// acme uses 80 % of a shared rate, with jobs that expire if they wait for two seconds.
func TestSharedRateFollowsAnEvacuation(t *testing.T) {
	simulated.Run(t, testSharedRateFollowsAnEvacuation)
}

func testSharedRateFollowsAnEvacuation(t *testing.T) {
	p := startPopulation(t, harness.ClusterConfig{
		Cells:   map[string]int{pool: 1, "cell-b": 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
	})
	p.run("tenant", "update", "acme", "--anywhere")
	p.run("budget", "create", "mail", "--operation=echo", "--shared-limit=150/m")
	p.startHandler("", 8, func(context.Context) error { return nil })
	startChecker(p.record)
	harness.Pause(t, 5*time.Second)

	app, job := p.Client("acme"), echoJob(cell.ClassBatch)
	submitFor := func(seconds int) {
		for range 2 * seconds {
			if _, err := app.Submit(t.Context(), job); err != nil {
				t.Fatal(err)
			}
			harness.Pause(t, time.Second/2)
		}
	}

	submitFor(80)
	p.run("cell", "evacuate", pool, "--yes")
	job.DeadlineAfter = 2 * time.Second
	submitFor(80)

	newMigrator(t, p.Cluster, "acme").wantBriefSplit()
	wantAllSucceeded(t, app)
}

// startMovableTenant starts a cluster without workers, in which acme can move to a dedicated cell.
func startMovableTenant(t *testing.T) *population {
	return startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"acme"},
	})
}

func echoJob(class cell.Class) client.Job {
	return client.Job{Operation: "echo", Class: class, Payload: client.JSON(1)}
}

// submitWithKey submits a job of acme under a concurrency key of one, and returns its ID.
func (p *population) submitWithKey(operation string, class cell.Class) string {
	p.t.Helper()
	job, err := p.Client("acme").Submit(p.t.Context(), client.Job{
		Operation: operation, Class: class, Payload: client.JSON(1),
		ConcurrencyKeys: []cell.ConcurrencyKey{{Key: "account", Max: 1}},
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return job.ID
}

// submitEvery submits a job of acme repeatedly, until the test ends.
func (p *population) submitEvery(interval time.Duration, job client.Job) {
	ctx, app := p.t.Context(), p.Client("acme")

	var submitter sync.WaitGroup
	submitter.Go(func() {
		for client.Pause(ctx, interval) == nil {
			if _, err := app.Submit(ctx, job); err != nil && ctx.Err() == nil {
				p.t.Errorf("acme cannot submit: %v", err)
			}
		}
	})
	p.t.Cleanup(submitter.Wait)
}

// startHandler starts a worker for the operation echo. It is pinned, unless cellName is empty.
func (p *population) startHandler(cellName string, slots int, run func(context.Context) error) {
	handlers := worker.NewRegistry()
	worker.Handle(handlers, "echo", func(ctx context.Context, _ *worker.Job[int]) error {
		return run(ctx)
	})

	if p.record == nil {
		p.record = newSceneRecord(p.t, p.Cluster)
	}
	p.record.runWorker(worker.Config{Cell: cellName, Slots: slots, DrainTimeout: -1}, handlers, "echo")
}
