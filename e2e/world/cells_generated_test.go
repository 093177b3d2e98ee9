package world

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var cellsSeeds = flag.String("cells.seeds", "", "score the generated scenes of these `seeds`")

// workload describes bursts of small tenants beside floods, like the scenes of package sim. Real
// servers cost more than the simulator, so its ranges are narrower. Times are in seconds.
type workload struct {
	Slots, Workers, Tenants int
	Load                    float64 // the part of the slots that small tenants use
	Run, FloodRun           float64 // medians
	Burst                   int     // a small tenant submits 1 to Burst jobs together
	Weights                 []float64

	SameOperation, SameClass bool
	Sets                     bool // some workers run only the floods' operation
	BothClasses              bool // the first flood's tenant also floods the other class
}

// generatedWorkload runs on any layout.
type generatedWorkload interface{ run(r *cellsRig) figures }

func generateCells(seed uint64) (generatedWorkload, layout) {
	random := rand.New(rand.NewPCG(seed, 2))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, random.Float64()) }
	oneOf := func(values ...int) int { return values[random.IntN(len(values))] }

	w := &workload{
		Slots: oneOf(24, 48, 48, 96), Workers: oneOf(1, 2, 2, 3, 6, 12, 24, 48),
		Tenants: int(between(8, 64)), Load: between(0.05, 0.3),
		Run: between(0.5, 15), FloodRun: between(5, 60), Burst: oneOf(1, 1, 3, 5, 10),
		SameOperation: oneOf(0, 1) == 1, SameClass: oneOf(0, 1) == 1,
	}
	w.Workers = min(w.Workers, w.Slots)
	w.Sets = w.Workers >= 3 && oneOf(0, 1) == 1
	for range oneOf(1, 1, 2, 3) {
		w.Weights = append(w.Weights, float64(oneOf(1, 1, 2, 5)))
	}

	l := layout{
		cells: int(between(2, 33)), gateways: oneOf(1, 2, 3), spray: oneOf(0, 1) == 1,
		fleet: workersOf(w.Workers, w.Slots/w.Workers), seed: seed,
	}
	if w.Sets {
		copy(l.fleet, workersOf(w.Workers/3, w.Slots/w.Workers, "export"))
	}

	w.BothClasses = oneOf(0, 0, 1) == 1
	if w.BothClasses && oneOf(0, 1) == 1 {
		w.Tenants = max(w.Tenants, l.cells) // the policy of a cell without tenants does not count
		for range l.cells {
			l.batchShares = append(l.batchShares, int64(oneOf(100, 400, 400, 800)))
		}
	}
	return w, l
}

func (w *workload) run(r *cellsRig) figures {
	small := jobKind{"notify", pb.Class_CLASS_INTERACTIVE, w.Run / 2, w.Run * 2}
	flood := longJobs(w.FloodRun/2, w.FloodRun*2)
	if w.SameOperation {
		small.operation = flood.operation
	}
	if w.SameClass {
		flood.class = small.class
	}

	every := small.mean() * float64(1+w.Burst) / 2 / (w.Load * r.slots)
	lasts := min(600, max(120, 100*every, 4*w.FloodRun))
	begin := lasts / 3
	since := begin + 4*w.FloodRun

	quiet, random := r.spread("quiet", w.Tenants), rand.New(rand.NewPCG(r.seed, 1))
	r.tasks.Go(func() {
		for at := 1.0; r.sleepUntil(at); at += every * random.ExpFloat64() {
			r.enqueue(random, "quiet", quiet[random.IntN(len(quiet))], small, 1+random.IntN(w.Burst))
		}
	})

	r.sleepUntil(begin)
	var groups []string
	for i, weight := range w.Weights {
		group := fmt.Sprint("flood", i)
		groups = append(groups, group)
		tenant := r.tenants(group, r.in(i), 1, func(t *pb.CreateTenantRequest) { t.Weight = &weight })
		r.flood(group, tenant, flood, since+lasts-begin)
		if i == 0 && w.BothClasses {
			other := flood
			other.class = pb.Class_CLASS_INTERACTIVE + pb.Class_CLASS_BATCH - flood.class
			groups = append(groups, "other-class")
			r.flood("other-class", tenant, other, since+lasts-begin)
		}
	}
	return r.figures(since, since+lasts, groups...)
}

func TestCellsOnGeneratedScenes(t *testing.T) {
	scoreCells(t, generateCells, passMark{seeds: "3,7,9,10,13,14,15", passesMin: 5})
}

// passMark says how many of some fixed scenes must behave like one cell. They are scenes that take
// little CPU time and usually pass, so they guard against regressions but do not measure the rate.
type passMark struct {
	seeds     string
	passesMin int
}

// scoreCells judges no single scene, because goroutines make no two runs alike. With -cells.seeds,
// it only measures the rate.
func scoreCells(t *testing.T, generate func(uint64) (generatedWorkload, layout), mark passMark) {
	t.Helper()
	skipInSample(t)
	t.Parallel()
	if *cellsSeeds != "" {
		mark = passMark{seeds: *cellsSeeds}
	}

	// A brief run allows as many misses, but needs fewer passes, and ends when it has them.
	seeds, brief := parseRanges(t, mark.seeds), testenv.Brief() && *cellsSeeds == ""
	if waived := mark.passesMin / 2; brief {
		seeds, mark.passesMin = seeds[:len(seeds)-waived], mark.passesMin-waived
	}

	played, passed, misses := 0, 0, map[string]int{}
	for _, seed := range seeds {
		w, l := generate(uint64(seed))
		var one, many figures
		runCells(t, l.inOneCell(), func(r *cellsRig) { one = w.run(r) })
		runCells(t, l, func(r *cellsRig) {
			many = w.run(r)
			if r.crashes.Load() == 0 {
				r.checkNoReruns()
			}
		})

		shortfalls := slices.Compact(many.shortfalls(one))
		t.Logf("seed %d: got %v; one cell has %v", seed, many, one)
		for _, shortfall := range shortfalls {
			misses[shortfall]++
			t.Logf("  %s: %d cells, %d gateways, spray %v, policies %v, round trip %v, %d groups, %+v",
				shortfall, l.cells, l.gateways, l.spray, l.batchShares, l.roundTrip, l.groups, w)
		}
		played++
		if len(shortfalls) == 0 {
			passed++
		}
		if brief && passed == mark.passesMin {
			break
		}
	}
	t.Logf("%d of %d scenes behave like one cell; the others: %v", passed, played, misses)
	if passed < mark.passesMin {
		t.Errorf("want at least %d", mark.passesMin)
	}
}
