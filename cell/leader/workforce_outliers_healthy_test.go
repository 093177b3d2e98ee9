package leader

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

var (
	outlierScenes = flag.Uint64("outliers.scenes", 10, "the number of generated scenes of each kind")
	outlierSeed   = flag.Uint64("outliers.seed", 0, "the seed of the first such scene")
)

// clockSource derives random numbers from the time, so that an extra wake-up of the leader does not
// change all later backoffs.
type clockSource struct{ now *cell.Instant }

func (c clockSource) Uint64() uint64 { return rand.NewPCG(uint64(*c.now), 1).Uint64() }

// playSoundWorkers runs three minutes of jobs that fail alike on all of some unequal workers. It
// returns the scene and its completed work.
func playSoundWorkers(t *testing.T, seed uint64, rule bool) (*outlierScene, time.Duration) {
	const seconds = 180
	random := rand.New(rand.NewPCG(seed, 2))
	slots := make([]int, 2+random.IntN(6))
	for i := range slots {
		slots[i] = 1 << random.IntN(4)
	}
	s := newOutlierScene(t, seed, slots...)
	s.unchecked, s.rng = true, rand.New(clockSource{&s.now})
	if !rule {
		s.neverSlow()
	}

	fails, capacity := s.generateFailures(seed, random), 0.0
	for _, k := range s.workers {
		k.slowness, k.rejects = 0.5+2*random.Float64(), fails
		capacity += float64(k.slots) / k.slowness
	}

	// acme has a backlog in three scenes of four.
	mean := 1 + 4*random.Float64()
	add := func(jobs float64, tenant cell.TenantID) {
		for range int(jobs + random.Float64()) {
			run := time.Duration(mean * (0.5 + random.Float64()) * float64(time.Second))
			s.add(1, tenant, run, engine.Spec{Operation: s.workers[0].offer[random.IntN(5)/4]})
		}
	}
	if seed%4 != 0 {
		add(seconds*capacity/mean, "acme")
	}
	for range seconds {
		add(0.4*capacity/mean, "acme")
		add(0.2*capacity/mean, "globex")
		add(0.05*capacity/mean, "hooli")
		s.pass(1)
	}

	return s, s.completedWork()
}

// generateFailures returns flaky jobs, and one of five kinds of trouble that is no worker's fault.
func (s *outlierScene) generateFailures(seed uint64, random *rand.Rand) func(*attempt) bool {
	flaky, bad := 0.3*random.Float64(), 0.3+0.7*random.Float64()
	from := s.now.Add(time.Duration(20+random.IntN(60)) * time.Second)
	until := from.Add(time.Duration(1+random.IntN(20)) * time.Second)

	return func(a *attempt) bool {
		p := a.plan
		number := uint64(p.id[14])<<8 | uint64(p.id[15])
		draw := func(n uint64) float64 { return rand.New(rand.NewPCG(seed, n)).Float64() }
		attempt, during := draw(number<<20+uint64(p.failed)), from <= s.now && s.now < until

		troubles := [...]bool{
			attempt < 2*flaky,
			p.tenant == "acme" && draw(number) < bad,      // scattered bad jobs
			p.tenant == "acme" && draw(number/30) < bad/2, // runs of them
			during && a.leased.Spec.Operation == "op",     // a provider's outage
			during, // a deploy that breaks all workers
		}
		return attempt < flaky || troubles[seed%uint64(len(troubles))]
	}
}

// Any change, even a microsecond of commit latency, moves a single scene's throughput by a few
// percent. The limit on throughput therefore applies to the sum, and that on idled slots to each.
func TestSoundWorkersAreNotSlowed(t *testing.T) {
	var sum, plainSum time.Duration
	var idledMax float64
	for i := range *outlierScenes {
		seed := *outlierSeed + i
		s, work := playSoundWorkers(t, seed, true)
		_, plain := playSoundWorkers(t, seed, false)
		sum, plainSum = sum+work, plainSum+plain

		idled := 100 * float64(s.idledTicks) / float64(s.slotTicks)
		idledMax = max(idledMax, idled)
		if s.reported || idled > 1 {
			t.Errorf("seed %d idles %.2f%% of its slots; a worker was reported: %v",
				seed, idled, s.reported)
		}
	}

	throughput := 100 * float64(sum) / float64(plainSum)
	t.Logf("the throughput is %.2f%%, and a scene idles at most %.2f%% of its slots",
		throughput, idledMax)
	if throughput < 99 {
		t.Error("want 99% of the throughput without the rule")
	}
}
