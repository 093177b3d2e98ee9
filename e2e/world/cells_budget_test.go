package world

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// budgetScene sends six mails of about 2 s in each second, which need 12 slots.
type budgetScene struct {
	limit string
	slots int // of the workers that send mails
	// flood makes another operation fill every slot that the mails leave.
	flood bool
	// limits is set if the budget, and not the slots, keeps the mails from going faster.
	limits bool
}

// In a shortage, slots are freed together. The jobs that take them exhaust even an ample budget for
// a moment, and an operator who was told of that would raise its limit in vain.
func TestAWaitGoesToABudgetOnlyIfThatIsTheBottleneck(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for name, scene := range map[string]budgetScene{
		"a higher rate":               {limit: "10/s", slots: 8},
		"a slightly low rate":         {limit: "3/s", slots: 8, limits: true},
		"a low rate by the minute":    {limit: "120/m", slots: 8, limits: true},
		"nearly a unit for each slot": {limit: "6", slots: 8, limits: true},
		"a low rate in a flood":       {limit: "2/s", slots: 16, flood: true, limits: true},
		"many units in a flood":       {limit: "8", slots: 16, flood: true, limits: true},
		"few units in a flood":        {limit: "3", slots: 16, flood: true, limits: true},
	} {
		for _, cells := range []int{1, 2} {
			t.Run(fmt.Sprint(name, "/", cells), func(t *testing.T) {
				t.Parallel()
				obstacles, causes := scene.play(t, cells)

				// One of two cells may be held up by its share of an ample budget for a while.
				if obstacles[scene.limits] < max(1, obstacles[!scene.limits]) {
					t.Errorf("the late jobs wait for the budget: %v", obstacles)
				}
				if causes[scene.limits] <= 3*causes[!scene.limits] {
					t.Errorf("the cause is the budget: %v", causes)
				}
			})
		}
	}
}

// budgetVotes counts the statements that name the budget, and those that do not.
type budgetVotes map[bool]int

// play returns what each second's overview said about the late mails.
func (s budgetScene) play(t *testing.T, cells int) (obstacles, causes budgetVotes) {
	// A rate by the minute begins with a burst, which does wait for slots.
	const settled = 20

	obstacles, causes = budgetVotes{}, budgetVotes{}
	fleet := slices.Concat(workersOf(s.slots/4, 4, "mail", "export"), workersOf(1, 4, "report"))
	mail := jobKind{"mail", pb.Class_CLASS_INTERACTIVE, 1.98, 2.02}
	export := jobKind{"export", pb.Class_CLASS_BATCH, 0.5, 2}

	runCells(t, layout{cells: cells, gateways: 1, fleet: fleet}, func(r *cellsRig) {
		r.mustCall(&pb.CreateBudgetRequest{
			Id: "mail", Limit: s.limit, Operations: map[string]int32{"mail": 1},
		})
		tenants := r.spread("tenant", 6)
		if s.flood {
			r.flood("", r.spread("exporter", cells), export, 60)
		}

		for second := range 60 {
			r.enqueue(r.rand, "", tenants[second%len(tenants)], mail, 6)
			pause(r.alive, time.Second)
			if second < settled {
				continue
			}

			o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
			for _, p := range o.GetConditions() {
				if p.GetObstacle() != nil && p.GetSubjects()[0].GetClass() == mail.class {
					obstacles[cause.Named(p.GetObstacle().GetReason()) == cause.Budget]++
				}
			}
			for _, p := range o.GetBacklogs() {
				found := cause.Named(p.GetCause())
				if p.GetClass() == mail.class && found != cause.Unknown {
					causes[found == cause.Budget || found == cause.Drained]++
				}
			}
		}
	})
	return obstacles, causes
}
