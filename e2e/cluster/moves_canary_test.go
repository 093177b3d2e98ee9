package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// wantReversal moves acme with the default options, and expects a gate to reverse the move.
func (p *population) wantReversal(gate string) {
	p.t.Helper()
	m := newMigrator(p.t, p.Cluster, "acme")
	m.within = 10 * time.Minute
	m.startFor("", dedicated)
	m.awaitState(pb.MigrationState_MIGRATION_STATE_CUT_OVER,
		pb.MigrationState_MIGRATION_STATE_ROLLED_BACK)
	p.wantOutput("migrate events acme", "-> reversing", "the gate "+gate)
}

func TestCanaryNoticesTooFewSlots(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		p := startMovableTenant(t)
		run := func(ctx context.Context) error { return client.Pause(ctx, 4*time.Second) }
		p.startHandler(pool, 12, run)
		p.startHandler(dedicated, 7, run)
		p.submitEvery(time.Second/3, echoJob(cell.ClassBatch))
		harness.Pause(t, 15*time.Second)

		p.wantReversal("wait")
	})
}

func TestCanaryNoticesBrokenWorkers(t *testing.T) {
	for _, interval := range []time.Duration{333 * time.Millisecond, 5 * time.Second} {
		t.Run(interval.String(), func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				p := startMovableTenant(t)
				p.startHandler(pool, 8, func(context.Context) error { return nil })
				p.startHandler(dedicated, 8, func(context.Context) error {
					return errors.New("broken")
				})
				for _, class := range cell.Classes() {
					p.submitEvery(interval, echoJob(class))
				}

				p.wantReversal("errors")
			})
		})
	}
}

func TestCanarySaysThatJobsWereTooFew(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		p := startMovableTenant(t)
		p.startHandler(dedicated, 8, func(context.Context) error { return nil })

		const warning = "too few jobs of batch to judge"
		p.wantOutput("migrate start acme --wait --to-cell "+dedicated, "WARN    "+warning)
		p.wantOutput("migrate events acme", warning)
	})
}

func TestEvacuationNamesUntestedWorkers(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		cfg := harness.ClusterConfig{Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1}}
		p := &population{Cluster: startFilledPool(t, cfg, 2), t: t}
		dryRun := "cell evacuate " + pool + " --dry-run"
		warns := func() bool { return strings.Contains(p.run(strings.Fields(dryRun)...), "untested") }

		p.startHandler("", 4, func(context.Context) error { return nil })
		if warns() {
			t.Error("the dry run calls shared workers untested")
		}

		p.run("cell", "update", "cell-b", "--label", "pool=b")
		if !warns() {
			t.Error("the dry run is silent about workers with other labels")
		}

		p.run("cell", "update", "cell-b", "--no-labels")
		p.startHandler("cell-b", 4, func(context.Context) error { return nil })
		harness.Eventually(t, moveTimeout, "the dry run warns of pinned workers", warns)
		p.wantOutput(dryRun, "migrate start TENANT --to-cell cell-b")
	})
}

func TestEvacuatedWhaleTakesASpare(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		p := startPopulation(t, harness.ClusterConfig{
			Cells:     map[string]int{pool: 1, "spare-1": 1, "spare-2": 1},
			Dedicated: []string{"spare-1", "spare-2"}, Tenants: []string{"acme"},
			Each: func(a *harness.Agent) { a.Env = append(a.Env, "FAIRLEAD_AGENT_WIPE_DELAY=1s") },
		})
		p.startHandler("", 8, func(context.Context) error { return nil })
		p.submitEvery(time.Second/5, echoJob(cell.ClassBatch))

		p.run("migrate", "start", "acme", "--to-cell", "spare-1", "--canary-time", "2s", "--wait")
		p.run("migrate", "complete", "acme", "--yes", "--wait")
		p.wantOutput("cell evacuate spare-1 --yes --wait", "spare-1 is evacuated")

		if spare := p.cell("spare-2"); spare.GetClaimedBy() != "acme" || spare.GetTenants() != 1 {
			t.Errorf("acme does not have the spare:\n%s", p.run("cell", "list"))
		}
	})
}
