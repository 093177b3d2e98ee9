package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A tenant keeps a concurrency key busy with batch jobs that must start within 15 seconds.
// The default canary of the batch class is longer than that.
func TestKeyedJobsKeepTheirDeadlinesInAMove(t *testing.T) {
	for _, reason := range []string{"operator", "whale"} {
		t.Run(reason, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				p := startKeyedTenant(t)
				m := newMigrator(t, p.Cluster, "acme")
				submitKeyedJobs(t, p, 15*time.Second, 15*time.Second)
				m.startFor(reason, dedicated)
				submitKeyedJobs(t, p, 2*time.Minute, 15*time.Second)
				m.awaitState(pb.MigrationState_MIGRATION_STATE_CUT_OVER)

				wantAllSucceeded(t, p.Client("acme"))
				report := p.CLI(nil, "tenant", "contract", "acme")
				if strings.Contains(report, "Yours") {
					t.Errorf("the SLO report blames the tenant:\n%s", report)
				}
			})
		})
	}
}

// An operator leaves the tenant split for a minute. The jobs that arrive afterward find their key
// full, but only because of the backlog that the split has left.
func TestBacklogOfASplitIsNotTheTenantsFault(t *testing.T) {
	simulated.Run(t, testBacklogOfASplitIsNotTheTenantsFault)
}

func testBacklogOfASplitIsNotTheTenantsFault(t *testing.T) {
	p := startKeyedTenant(t)
	p.run("migrate", "start", "acme", "--to-cell", dedicated, "--manual")
	submitKeyedJobs(t, p, 30*time.Second, 0)
	newMigrator(t, p.Cluster, "acme").awaitState(pb.MigrationState_MIGRATION_STATE_READY)

	p.run("migrate", "switch", "acme")
	submitKeyedJobs(t, p, time.Minute, 0)
	p.run("migrate", "switch", "acme")
	submitKeyedJobs(t, p, 7*time.Minute, 0)

	wantAllSucceeded(t, p.Client("acme"))
	report := p.CLI(nil, "tenant", "contract", "acme")
	if strings.Contains(report, "Yours") || !strings.Contains(report, "migration") {
		t.Errorf("the SLO report does not blame the migration:\n%s", report)
	}
}

func startKeyedTenant(t *testing.T) *population {
	p := startMovableTenant(t)
	p.run("tenant", "update", "acme", "--slo", "batch=95%,5s")
	startEchoWorker(t, p.Cluster)
	return p
}

// submitKeyedJobs submits batch jobs under one key for the given time. A deadline of 0 means none.
func submitKeyedJobs(t *testing.T, p *population, length, deadline time.Duration) {
	t.Helper()
	const interval = sceneRun + sceneRun/5

	app := p.Client("acme")
	for end := time.Now().Add(length); time.Now().Before(end); harness.Pause(t, interval) {
		job := client.Job{
			Operation: "echo", Class: cell.ClassBatch, Payload: client.JSON(1),
			ConcurrencyKeys: []cell.ConcurrencyKey{{Key: "account", Max: 1}},
			DeadlineAfter:   deadline,
		}
		if _, err := app.Submit(t.Context(), job); err != nil {
			t.Fatal(err)
		}
	}
}

func wantAllSucceeded(t *testing.T, app *client.Client) {
	t.Helper()
	harness.Pause(t, 5*time.Second)

	others := map[pb.JobState]int{}
	for job, err := range app.List(t.Context(), client.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		if job.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
			others[job.GetState()]++
		}
	}
	if len(others) > 0 {
		t.Errorf("not every job has succeeded: %v", others)
	}
}
