package leader

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// loadShape is a kind of generated scene.
type loadShape string

const (
	severalBacklogs loadShape = "several backlogs"
	nearDeadlines   loadShape = "deadlines"
	manyOperations  loadShape = "40 operations"
	fleetFromZero   loadShape = "a fleet from zero"
)

var loadShapes = []loadShape{severalBacklogs, nearDeadlines, manyOperations, fleetFromZero}

// shapedScene is a generated load for four to six workers with four slots each.
type shapedScene struct {
	*outlierScene

	random     *rand.Rand
	shape      loadShape
	operations []cell.Operation
}

func newShapedScene(t *testing.T, shape loadShape, seed uint64) *shapedScene {
	s := &shapedScene{
		outlierScene: newOutlierScene(t, seed), random: rand.New(rand.NewPCG(seed, 3)),
		shape: shape, operations: []cell.Operation{"op"},
	}
	s.unchecked, s.rng = true, rand.New(clockSource{&s.now})
	for i := 1; shape == manyOperations && i < 40; i++ {
		s.operations = append(s.operations, cell.Operation(fmt.Sprintf("op%02d", i)))
	}

	for i := range 4 + s.random.IntN(3) {
		k := s.worker(fmt.Sprint("w", i), 4, 0)
		k.offer, k.every = s.operations, 3*time.Second
	}
	return s
}

// addTenants returns acme and n-1 new tenants.
func (s *outlierScene) addTenants(n int) []cell.TenantID {
	tenants := []cell.TenantID{"acme"}
	for i := 1; i < n; i++ {
		tenants = append(tenants, cell.TenantID(fmt.Sprint("tenant-", i)))
		s.tenant(tenancy.TenantPolicy{Tenant: tenants[i], Weight: cell.WeightDefault})
	}
	s.pass(1)
	return tenants
}

// play submits backlogs that take all workers the given time, and runs them for that long beside a
// quiet tenant.
func (s *shapedScene) play(seconds int) {
	for _, k := range s.workers {
		var delay time.Duration
		if s.shape == fleetFromZero {
			delay = 3*time.Second + time.Duration(s.random.IntN(500))*time.Millisecond
		}
		s.after(delay, rankArrive, func() { k.start() })
	}

	tenants := s.addTenants(2 + s.random.IntN(7))
	var spec engine.Spec
	if s.shape == nearDeadlines {
		tenants = tenants[:1]
		spec.Deadline = s.now.Add(time.Duration(2*seconds) * time.Second)
	}

	mean := 1 + 3*s.random.Float64()
	for range int(float64(4*len(s.workers)*seconds) / mean) {
		run := time.Duration(mean * (0.5 + s.random.Float64()) * float64(time.Second))
		spec.Operation = s.operations[s.random.IntN(len(s.operations))]
		s.add(1, tenants[s.random.IntN(len(tenants))], run, spec)
	}

	for range seconds / 3 {
		s.pass(3)
		s.add(1, "globex", time.Second, engine.Spec{})
	}
}

// unsuccessful counts the jobs that have failed, have expired or are unfinished.
func (s *outlierScene) unsuccessful(plans []*plan) int {
	return len(plans) - s.count(plans, engine.Succeeded)
}

func (s *outlierScene) completedWork() (work time.Duration) {
	for _, p := range s.order {
		work += time.Duration(p.done) * p.run
	}
	return work
}

func TestSoundWorkersKeepTheirThroughputInEveryShape(t *testing.T) {
	for _, shape := range loadShapes {
		play := func(seed uint64, rule bool) time.Duration {
			s := newShapedScene(t, shape, seed)
			if !rule {
				s.neverSlow()
			}
			fails := s.generateFailures(seed, s.random)
			for _, k := range s.workers {
				k.rejects = fails
			}

			s.pass(20) // no outage begins earlier
			s.play(15 << (seed % 2))
			if s.reported {
				t.Errorf("%s, seed %d: a worker was reported", shape, seed)
			}
			return s.completedWork()
		}

		var work, plain time.Duration
		for i := range *outlierScenes {
			work += play(*outlierSeed+i, true)
			plain += play(*outlierSeed+i, false)
		}

		throughput := 100 * float64(work) / float64(plain)
		t.Logf("%s: the throughput is %.2f%%", shape, throughput)
		if throughput < 99 {
			t.Error("want 99% of the throughput without the rule")
		}
	}
}
