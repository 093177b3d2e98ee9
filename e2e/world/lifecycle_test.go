package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	lifecycleSeeds = "1-5"
	lifecycleSteps = 8
	// restoreDelay keeps a job waiting until its cell has been backed up and lost.
	restoreDelay = 5 * time.Second
)

// lifecycleFeatures are the features that cannot excuse a rejected or repeated job.
var lifecycleFeatures = []feature{encryption, floatingWorkers, followers, slowDisks}

// One cluster lives through a generated plan of operations, each of which finds the remains of the
// earlier ones. Without overlapping faults, every job must run once and be billed exactly.
func TestLifecycle(t *testing.T) {
	seeds := "2" // it retires a cell, and restores a reused id
	if *seedsFlag != "" {
		seeds = *seedsFlag
	} else if testenv.Full() {
		seeds = lifecycleSeeds
	}

	var first sync.Once
	for _, seed := range parseRanges(t, seeds) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, newLifecycle(uint64(seed)), &first)
		})
	}
}

// newLifecycle draws the plan of a seed.
func newLifecycle(seed uint64) scenario {
	weighted := scenario{}.weighted([]*generator{
		action("reuse a tenant's id", always, 3, reuseTenantID),
		action("retire a cell", always, 2, retireCell),
		action("restore a cell", always, 2, restoreCell),
		action("move a tenant", always, 1, moveTenant),
		action("restart an agent", always, 1, restartAgent),
	})

	s := scenario{seed: seed, lifecycle: true, empty: true}
	r := rand.New(rand.NewPCG(seed, 0))
	for number := 1; number <= lifecycleSteps; number++ {
		s.steps = append(s.steps, plannedStep{number, 0, weighted[r.IntN(len(weighted))]})
	}
	return s
}

// runLifecycle is runWorld for a plan whose steps run one after another.
func runLifecycle(ctx context.Context, s scenario) *world {
	// Cost records are hourly, so the plan begins shortly before an hour ends.
	pause(ctx, time.Hour-time.Duration(s.seed*37%180)*time.Second)

	return runInstalled(ctx, s, func(o operator) {
		o.startLedgerWorkers()
		for i, id := range tenantIDs {
			o.createTenantIn(id, cellNames[i%len(cellNames)])
		}

		for _, p := range s.steps {
			next := newStep(o.world, p.number)
			next.cell = o.model.homeOf(next.tenant)
			if o.alive.Err() != nil {
				return
			}

			o.history.addf(next.name, "%s (%s is in %s)", p.generator.name, next.tenant, next.cell)
			p.generator.run(next)
			next.submitShortJobs()
			o.awaitJobs()
			if next.chance(40) { // a report copies the cells' records, which could hide their loss
				o.compareBill()
			}
		}
		o.compareBill()
		o.model.checkDisks()
	})
}

// otherCell picks a cell other than the step's.
func (s *step) otherCell() string {
	return cellNames[(slices.Index(cellNames, s.cell)+1+s.IntN(len(cellNames)-1))%len(cellNames)]
}

// reuseTenantID deletes a tenant, and gives its id to a new one, usually in another cell.
func reuseTenantID(s *step) {
	o := operator{s.client}
	o.mustCall(&pb.DeleteTenantRequest{Id: s.tenant})
	o.await("every deletion finishes", o.checkDeletions)
	o.createTenantIn(s.tenant, pick(s, s.cell, s.otherCell(), s.otherCell(), s.otherCell()))
}

// createTenantIn creates a tenant in a cell, without a rule that would keep it there.
func (o operator) createTenantIn(id, home string) {
	for _, name := range cellNames {
		if name != home {
			operator{o.quietly()}.mustCall(&pb.CordonCellRequest{Name: name})
			defer o.reopen(name)
		}
	}
	o.mustCall(&pb.CreateTenantRequest{Id: id})
}

func moveTenant(s *step) {
	o := operator{s.client}
	s.startLongJob()
	o.mustCall(&pb.StartMigrationRequest{
		Tenant: s.tenant, Target: s.otherCell(),
		Options: &pb.MigrationOptions{CanaryTime: durationpb.New(canaryTime)},
	})
	o.await("every migration finishes", o.advanceMigrations)
}

func restartAgent(s *step) {
	n := s.nodes[pick(s, controlName, s.cell, s.cell)]
	s.startLongJob()
	s.history.addf(s.name, "crash of %s", n.peer.Name)
	n.crash()
	n.start()
}

// retireCell evacuates and deletes a cell while one of its jobs runs, and then reuses its name.
func retireCell(s *step) {
	o := operator{s.client}
	s.startLongJob()
	o.mustCall(&pb.EvacuateCellRequest{Name: s.cell, RollbackWindow: durationpb.New(time.Second)})
	o.retryCall("an evacuated cell can be deleted", &pb.DeleteCellRequest{Name: s.cell})
	s.history.addf(s.name, "%s is deleted", s.cell)
	s.nodes[s.cell].crash()

	if s.chance(50) {
		o.awaitJobs()
		o.compareBill()
	}
	o.recreateCell(s.cell)
}

// restoreCell loses a cell just after its backup, restores it into another, and reuses its name.
func restoreCell(s *step) {
	o, target := operator{s.client}, s.otherCell()
	residents := slices.DeleteFunc(slices.Clone(tenantIDs), func(id string) bool {
		return s.model.homeOf(id) != s.cell
	})
	for _, id := range residents {
		s.submitToLedger(id, time.Second, restoreDelay)
	}
	o.mustCall(&pb.ListHourRecordsRequest{}) // a backup includes the cost records
	o.saveBackup(s.cell)

	loseCell(s)
	o.retryCall("a lost cell can be abandoned", &pb.AbandonCellRequest{Name: s.cell, KeepTenants: true})
	for _, id := range residents {
		if err := o.forTenant(id).restoreTenant(target); err != nil {
			o.fail("a lost cell's tenants can be restored", "%s into %s: %v", id, target, err)
		}
	}

	o.retryCall("an abandoned cell can be deleted", &pb.DeleteCellRequest{Name: s.cell})
	o.recreateCell(s.cell)
}

// recreateCell starts a new cell, with an empty disk, under a deleted cell's name.
func (o operator) recreateCell(name string) {
	if o.alive.Err() != nil {
		return
	}

	n := o.nodes[name]
	n.disk.erase()
	n.incarnation.Store(int64(o.model.replaceCell(cell.ID(name))))
	n.setLost(false)
	o.mustCall(o.newCell(name))
	n.start()

	o.await("a deleted cell's name can be reused", func() error {
		resp, err := call[*pb.GetCellResponse](o.quietly(), &pb.GetCellRequest{Name: name})
		if c := resp.GetCell(); c.GetPhase() != pb.CellPhase_CELL_PHASE_OPEN || c.GetLeader() == "" {
			return errors.Join(err, fmt.Errorf("the new cell is %v", c))
		}
		return nil
	})
}
