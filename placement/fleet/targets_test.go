package fleet_test

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestSteadyDemandMovesFewWorkers(t *testing.T) {
	testenv.NeedFull(t, "it simulates 1,000 workers for over an hour")
	for name, c := range map[string]struct {
		load   float64
		floods int
	}{"80 % busy": {0.8, 0}, "saturated": {0.6, 10}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const cells, workers = 50, 1000
			meanDemand := c.load * workers * workerSlots / cells
			s := newSimulation(1, cells, workers, 2*time.Second, 4*time.Second)
			for i, x := range s.cells { // the largest cell has ten times the demand of the smallest
				x.quiet.demand = meanDemand * (1 + float64(i%10)) / 5.5
				if i < c.floods {
					x.large.demand = 400
				}
			}
			s.run(20 * time.Minute)
			s.moves = 0
			s.quietP95()
			busy := s.run(time.Hour)
			p95 := s.quietP95()
			t.Logf("%d of %d workers moved in an hour; %.0f %% busy, quiet p95 %v",
				s.moves, workers, 100*busy, p95)
			if s.moves >= workers/100 || p95 > slo {
				t.Errorf("want fewer than %d moves and a p95 of at most %v", workers/100, slo)
			}
		})
	}
}

func TestWorkerCrashesBarelyAffectOtherCells(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 30 * time.Second, 5 * time.Minute} {
		s := newSimulation(1, 3, 120, 500*time.Millisecond, time.Second)
		s.restartDelay = delay
		for _, c := range s.cells {
			c.quiet.demand, c.large.demand = 20, 500
		}
		others := func(d time.Duration) int {
			s.cells[1].finished, s.cells[2].finished = 0, 0
			s.run(d)
			return s.cells[1].finished + s.cells[2].finished
		}
		s.run(3 * time.Minute)
		before := others(time.Minute)
		s.cells[0].crashesWorkers = true
		worst := before
		for range 20 {
			worst = min(worst, others(time.Minute))
		}
		t.Logf("restart after %v: the other cells keep %d %% in their worst minute",
			delay, 100*worst/before)
		if worst < before*85/100 {
			t.Error("the other cells lost more than 15 % of their throughput")
		}

		s.cells[0].crashesWorkers = false
		s.run(15 * time.Minute)
		if got := s.fleet.Status().Cells[cell.ID("cell-00")].Floating; got < 120 {
			t.Errorf("the cell has only %d slots after its tenant was fixed", got)
		}
	}
}
