package world

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// reservedScene has a fan-out of long batch jobs on 16 slots, of which vip reserves two.
type reservedScene struct {
	cells, gateways int

	together bool // the jobs arrive at once, instead of one cell after another
	burst    bool // acme then waits in the other class
}

func TestCellsKeepAReservationDuringAFanOut(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]reservedScene{
		"beside a burst":  {cells: 2, gateways: 1, together: true, burst: true},
		"at two gateways": {cells: 2, gateways: 2, together: true},
		"cell by cell":    {cells: 4, gateways: 1},
	} {
		l := layout{cells: s.cells, gateways: s.gateways, fleet: workersOf(2, 8), seed: 1}
		for _, l := range []layout{l.inOneCell(), l} {
			t.Run(fmt.Sprint(name, "/", l.cells, " cells"), func(t *testing.T) {
				t.Parallel()
				runCells(t, l, s.play)
			})
		}
	}
}

func (s reservedScene) play(r *cellsRig) {
	reserves := func(t *pb.CreateTenantRequest) { t.ReservationBatch = 2 }
	vip, acme := r.tenants("vip", r.in(0), 1, reserves)[0], r.tenants("acme", r.in(1), 1)[0]
	var night []string
	for n := range s.cells {
		night = append(night, r.tenants(fmt.Sprint("night", n, "-"), r.in(n), 56/s.cells)...)
	}
	r.sleepUntil(r.now() + 5)

	var producers sync.WaitGroup
	for i, id := range night {
		random := rand.New(rand.NewPCG(r.seed, uint64(i)))
		producers.Go(func() { r.enqueue(random, "night", id, longJobs(60, 61), 1) })
		if !s.together {
			r.sleepUntil(r.now() + 0.01)
		}
	}
	producers.Wait()
	r.sleepUntil(r.now() + 1)

	if s.burst {
		r.enqueue(r.rand, "acme", acme, longJobs(60, 61).interactive(), 5)
		r.sleepUntil(r.now() + 1)
	}

	r.enqueue(r.rand, "vip", vip, longJobs(3, 4), 20)
	got := r.figures(r.now()+1, r.now()+10, "vip", "night")
	if got.shares[0] < 1.9 || got.shares[1] < 12.9 {
		r.Errorf("vip and the fan-out hold %.1f slots, want 2 and at least 13", got.shares)
	}
}
