package world

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// variedJobsMax limits the jobs that a varied scene runs, because each costs real time.
const variedJobsMax = 8000

// variedWorkload has what [workload] leaves out: short jobs, small fleets, many floods,
// organizations, caps, a reservation and dying workers. Times are in seconds.
type variedWorkload struct {
	Slots, Workers, Tenants int
	Load                    float64 // the part of the slots that small tenants use
	Run, FloodRun           float64 // medians
	Spread                  float64 // run times range from the median divided by it to the product
	Burst, Floods           int

	SameOperation, SameClass bool
	Ramp                     bool // the floods build up from a steady overload
	Organization             bool // all floods but the first belong to one
	Cap, Reserved            int  // slots: the first flood's cap, and another tenant's reservation
	Short                    bool // other tenants submit a trickle of 0.1 s jobs
	Cold                     bool // small tenants first appear after the floods
	Deaths                   bool // the oldest worker dies as the floods begin
	Killers                  bool // three jobs kill their workers from then on
}

func generateVariedCells(seed uint64) (generatedWorkload, layout) {
	random := rand.New(rand.NewPCG(seed, 3))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, random.Float64()) }
	oneOf := func(values ...int) int { return values[random.IntN(len(values))] }
	oneIn := func(n int) bool { return random.IntN(n) == 0 }

	w := &variedWorkload{}
	for w.Slots == 0 || w.jobs() > variedJobsMax {
		*w = variedWorkload{
			Slots: oneOf(12, 24, 48, 48, 96), Workers: oneOf(1, 2, 2, 3, 6, 12),
			Tenants: int(between(8, 64)), Load: between(0.05, 0.4),
			Run: between(0.1, 15), FloodRun: between(0.3, 60), Spread: float64(oneOf(2, 2, 8)),
			Burst: oneOf(1, 1, 3, 5, 10), Floods: oneOf(1, 1, 2, 3, 5, 12, 40),
			SameOperation: oneIn(2), SameClass: oneIn(2), Ramp: oneIn(4), Short: oneIn(2),
			Cold: oneIn(8),
		}
	}

	w.Organization = w.Floods > 2 && oneIn(2)
	if oneIn(6) {
		w.Cap = w.Slots / 6
	}
	if oneIn(6) {
		w.Reserved = w.Slots / 12
	}
	l := layout{
		cells: int(between(2, 33)), gateways: oneOf(1, 2, 3), spray: oneIn(2),
		fleet: workersOf(w.Workers, w.Slots/w.Workers), seed: seed,
	}

	w.Deaths, w.Killers = oneIn(6), w.Workers >= 6 && oneIn(4)
	if oneIn(4) {
		l.roundTrip = 60 * time.Millisecond
	}
	if w.Workers >= 6 && oneIn(4) {
		l.groups = 3
	}
	return w, l
}

func (w *variedWorkload) kinds() (small, flood jobKind) {
	small = jobKind{"notify", pb.Class_CLASS_INTERACTIVE, w.Run / w.Spread, w.Run * w.Spread}
	flood = longJobs(w.FloodRun/w.Spread, w.FloodRun*w.Spread)
	if w.SameOperation {
		small.operation = flood.operation
	}
	if w.SameClass {
		flood.class = small.class
	}
	return small, flood
}

// period returns the time between bursts, and the length of the measurement.
func (w *variedWorkload) period() (every, lasts float64) {
	small, flood := w.kinds()
	every = small.mean() * float64(1+w.Burst) / 2 / (w.Load * float64(w.Slots))
	return every, min(400, max(40, 150*every, 4*flood.mean()))
}

// jobs estimates the number of jobs that run.
func (w *variedWorkload) jobs() float64 {
	small, flood := w.kinds()
	_, lasts := w.period()
	return 1.5 * lasts * float64(w.Slots) * (w.Load/small.mean() + 1/flood.mean())
}

func (w *variedWorkload) run(r *cellsRig) figures {
	small, flood := w.kinds()
	every, lasts := w.period()
	begin := lasts / 3
	since := begin + 5 + 2*flood.high
	until := since + lasts

	first := 1.0
	if w.Cold {
		first = since
	}
	quiet, random := r.spread("quiet", w.Tenants), rand.New(rand.NewPCG(r.seed, 1))
	r.tasks.Go(func() {
		for at := first; r.sleepUntil(at); at += every * random.ExpFloat64() {
			r.enqueue(random, "quiet", quiet[random.IntN(len(quiet))], small, 1+random.IntN(w.Burst))
		}
	})

	if w.Short {
		short := jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 0.09, 0.11}
		r.steady("short", r.spread("short", 10), short, 0.1/r.slots, until)
	}
	if w.Reserved > 0 {
		w.reserve(r, lasts/8)
	}

	groups := w.flood(r, begin, until)
	if w.Deaths {
		r.killWorkers(1)
	}
	if w.Killers {
		r.enqueue(r.rand, "killer", r.tenants("killer", r.in(1), 1)[0], longJobs(1, 2), 3)
	}

	f := r.figures(since, until, groups...)
	f.otherWaits = []float64{r.p95("short", since), r.p95("reserved", since)}
	return f
}

// reserve has a tenant use its whole reservation at regular intervals.
func (w *variedWorkload) reserve(r *cellsRig, every float64) {
	gold := r.tenants("gold", r.in(1), 1, func(t *pb.CreateTenantRequest) {
		t.ReservationBatch = float64(w.Reserved)
	})
	random := rand.New(rand.NewPCG(r.seed, 4))
	r.tasks.Go(func() {
		for at := 1.0; r.sleepUntil(at); at += every {
			r.enqueue(random, "reserved", gold[0], longJobs(every/5, every/4), w.Reserved)
		}
	})
}

// flood keeps every flood's backlog filled from begin, and returns the groups whose shares count.
func (w *variedWorkload) flood(r *cellsRig, begin, until float64) (groups []string) {
	_, kind := w.kinds()
	tenants := make([]string, w.Floods)
	for i := range tenants {
		name := r.withSameShard(fmt.Sprint("flood", i, "-"), r.in(i))
		tenants[i] = r.tenants(name, r.in(i), 1, func(t *pb.CreateTenantRequest) {
			switch {
			case i == 0:
				t.RunningMax = int64(w.Cap)
			case w.Organization:
				t.Organization = organizationIDs[0]
			}
		})[0]
	}

	r.sleepUntil(begin)
	for i, id := range tenants {
		group, part := "others", 1.5/float64(max(1, w.Floods-1))
		if i == 0 {
			group, part = "first", 1.5
		}
		if w.Floods > 2 && i == 0 && !w.Organization {
			part = 3 / float64(w.Floods)
		}

		if !w.Ramp {
			r.enqueue(r.rand, group, id, kind, int(2.5*r.slots))
		}
		r.steady(group, []string{id}, kind, part, until)
	}
	return []string{"first", "others"}
}

func TestCellsOnVariedScenes(t *testing.T) {
	scoreCells(t, generateVariedCells, passMark{seeds: "2-4,6,13,14,16", passesMin: 4})
}
