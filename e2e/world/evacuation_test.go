package world

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A cell's tenants move together while agents crash and the network fails. The operator only repeats
// the evacuation, and can then delete the cell. The model checks the jobs throughout.
func TestEvacuationUnderFaults(t *testing.T) {
	seeds := "1"
	if *seedsFlag != "" {
		seeds = *seedsFlag
	} else if testenv.Full() {
		seeds = "1-6"
	}

	for _, seed := range parseRanges(t, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := scenario{seed: uint64(seed), plain: true, empty: true}
				for i := range 20 {
					s.idleTenants = append(s.idleTenants, fmt.Sprint("idle-", i))
				}

				w := runInstalled(t.Context(), s, operator.retireCellUnderFaults)
				if v := w.violation.Load(); v != nil {
					t.Errorf("%s: %s\n%v", v.invariant, v.detail, w.history)
				}
			})
		})
	}
}

func (o operator) retireCellUnderFaults() {
	source := cellNames[0]
	o.fillFirstCell()
	o.startWorkers()

	var users sync.WaitGroup
	for i, id := range tenantIDs {
		s := newStep(o.world, -i)
		users.Go(func() {
			for !o.stepsDone.Load() && pause(o.alive, 300*time.Millisecond) {
				job := &pb.JobSpec{Operation: plainOperation, Class: s.class()}
				o.forTenant(id).quietly().try(&pb.SubmitRequest{Job: job})
			}
		})
	}

	o.mustCall(&pb.EvacuateCellRequest{Name: source, RollbackWindow: durationpb.New(time.Second)})
	temporary := faultGenerators()[:4]
	for number := 1; number <= 5; number++ {
		s := newStep(o.world, number)
		pause(o.alive, time.Duration(s.IntN(500))*time.Millisecond)
		pick(s, temporary...).run(s)
	}
	o.stepsDone.Store(true)
	users.Wait()

	// A move that its health gates reversed is repeated after ten minutes.
	o.awaitFor(goalTimeout+10*time.Minute, "an evacuated cell can be deleted", func() error {
		_, repeating := o.quietly().call(&pb.EvacuateCellRequest{Name: source})
		if _, err := o.quietly().call(&pb.DeleteCellRequest{Name: source}); err != nil {
			return errors.Join(err, repeating)
		}
		return nil
	})
	o.await("every job finishes", func() error {
		if j, ok := o.model.unfinishedJob(); ok {
			return fmt.Errorf("%v of %v is %v", j.id, j.lane, j.state)
		}
		return nil
	})
	for _, id := range tenantIDs {
		o.auditTenant(&pb.Tenant{Id: id})
	}
}

// fillFirstCell creates the model's tenants in the first cell, beside some idle ones.
func (o operator) fillFirstCell() {
	for _, name := range cellNames[1:] {
		o.mustCall(&pb.CordonCellRequest{Name: name})
		defer o.reopen(name)
	}

	for _, id := range slices.Concat(tenantIDs, o.idleTenants) {
		o.mustCall(&pb.CreateTenantRequest{Id: id})
	}
}
