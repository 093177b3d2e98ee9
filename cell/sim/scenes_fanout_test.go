package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// fanOutScene has a job or two for each of many tenants in one class, as a plan's schedule submits.
// Once those fill every slot, acme submits jobs of the other class.
type fanOutScene struct {
	*scene

	owner   cell.Class // acme's
	waiting int        // the number of acme's jobs
	arrival float64    // theirs
}

func generateFanOut(seed uint64, borrower, owner cell.Class) fanOutScene {
	s := newScene(seed)
	s.shape = shape{
		Name: fmt.Sprint(seed), Slots: int(s.logUniform(5, 129)), Tenants: 40, Tail: "narrow",
		Load: oneOf(s, 0, 0, 0.05), FloodRun: s.logUniform(0.2, 60), Burst: 1,
	}
	s.Run, s.From, s.To = s.FloodRun, 20*s.FloodRun, 35*s.FloodRun
	if s.Load > 0 {
		s.addSmall()
	}

	perTenant := oneOf(s, 1, 1, 2)
	for i := range 20 * s.Slots {
		tenant := fmt.Sprint("night", i/perTenant)
		s.add(cohortFlood, tenant, "digest", s.From, s.runTime(s.FloodRun))
		s.traits[tenant].Class = borrower
	}

	f := fanOutScene{
		scene: s, owner: owner, arrival: s.From + 4*s.FloodRun,
		waiting: oneOf(s, 2, s.Slots/3+1, s.Slots, 5*s.Slots),
	}
	for range f.waiting {
		s.add(cohortMedium, "acme", "export", f.arrival, s.To)
	}
	s.traits["acme"].Class = owner
	s.addOthers()
	return f
}

// slotsDue returns the slots that acme must get: its class's share, apart from the held slots and
// the steady load. A large tenant also leaves the floor.
func (f fanOutScene) slotsDue() int {
	share := f.Slots * 2 / 5
	if f.owner == cell.ClassInteractive {
		share = f.Slots * 3 / 5
	}

	due := min(share-f.Slots/4-int(f.Load*float64(f.Slots)), f.Slots/4)
	isBurst := f.waiting <= f.Slots/3+1
	if isBurst && f.Load == 0 {
		due = share - 1
	}
	return min(f.waiting, max(1, due))
}

func TestClassGetsItsShareBackFromAFanOut(t *testing.T) {
	for i, owner := range cell.Classes() {
		for seed := range cmp.Or(*sceneCount, testenv.Size[uint64](6, 60)) {
			t.Run(fmt.Sprint(owner, "/", *sceneFirst+seed), func(t *testing.T) {
				f := generateFanOut(*sceneFirst+seed, cell.Classes()[1-i], owner)
				records := f.play(t, f.jobs, f.policy(t, sched.IsolationBalanced, 25))

				// By then, the jobs that were running at acme's arrival have finished.
				deadline := seconds(f.arrival + 3*f.FloodRun)
				started := slices.DeleteFunc(records, func(r Record) bool {
					return r.Job.Tenant != "acme" || r.Start > deadline
				})
				if len(started) < f.slotsDue() {
					t.Errorf("%d of %d jobs started on %d slots beside a load of %v, want %d",
						len(started), f.waiting, f.Slots, f.Load, f.slotsDue())
				}
			})
		}
	}
}
