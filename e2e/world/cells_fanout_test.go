package world

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// fanOut is a job for each of many tenants, after which acme submits a burst in the other class.
type fanOut struct {
	borrower, owner pb.Class

	run       float64 // the longest run time of the fan-out's jobs
	steady    bool    // the pool has everyday traffic
	scheduled bool    // a plan's schedule submits the jobs
	// The fan-out's tenants are in this many cells, beginning with the first. acme is in ownerCell.
	cells, ownerCell int
}

func TestCellsReturnAClassItsShareDuringAFanOut(t *testing.T) {
	t.Parallel()
	classes := [2]pb.Class{pb.Class_CLASS_BATCH, pb.Class_CLASS_INTERACTIVE}

	for seed := range testenv.Seeds[uint64](1, 8, 16) {
		random := rand.New(rand.NewPCG(seed, 7))
		f := fanOut{
			borrower: classes[seed%2], owner: classes[1-seed%2],
			scheduled: seed&2 != 0, steady: seed&4 != 0, run: []float64{1, 1, 4}[seed%3],
			cells: []int{7, 1, 8}[random.IntN(3)], ownerCell: 7 * random.IntN(2),
		}
		l := layout{
			cells: 8, gateways: 1 + random.IntN(2), fleet: workersOf(2, 7+random.IntN(3)), seed: seed,
		}

		for _, l := range []layout{l.inOneCell(), l} {
			t.Run(fmt.Sprint(seed, "/", l.cells, " cells"), func(t *testing.T) {
				t.Parallel()
				runCells(t, l, f.play)
			})
		}
	}
}

func (f fanOut) play(r *cellsRig) {
	r.mustCall(&pb.CreatePlanRequest{Id: planID})
	onPlan := func(req *pb.CreateTenantRequest) { req.Plan = planID }
	var tenants []string
	for n := range f.cells {
		inCell := 16 * int(r.slots) / f.cells
		tenants = append(tenants, r.tenants(fmt.Sprint("night", n, "-"), r.in(n), inCell, onPlan)...)
	}
	acme := r.tenants("acme", r.in(f.ownerCell), 1)[0]

	// The jobs of an untried operation could take any slot.
	r.enqueue(r.rand, "before", acme, jobKind{"notify", f.owner, 3, 4}, 1)
	r.sleepUntil(r.now() + 5)

	if f.steady {
		r.steady("quiet", r.spread("quiet", 8), shortJobs, 0.05, r.now()+60)
		r.sleepUntil(r.now() + 10)
	}
	f.submit(r, tenants)

	r.sleepUntil(r.now() + 2*f.run)
	r.enqueue(r.rand, "acme", acme, jobKind{"notify", f.owner, 60, 61}, 4)
	r.sleepUntil(r.now() + 6*f.run)

	wait := r.p95("acme", 0)
	r.Logf("acme waits %.1f s in %+v", wait, f)
	if wait > 2*f.run {
		r.Errorf("want at most %.0f s", 2*f.run)
	}
}

// submit returns once the fan-out has begun.
func (f fanOut) submit(r *cellsRig, tenants []string) {
	kind := jobKind{"export", f.borrower, f.run / 2, f.run}
	if !f.scheduled {
		for _, id := range tenants {
			r.enqueue(r.rand, "night", id, kind, 1)
		}
		return
	}

	// The schedule's jobs take their run time from this one.
	r.mu.Lock()
	labels := map[string]string{"n": fmt.Sprint(len(r.jobs))}
	r.jobs = append(r.jobs, &timedJob{group: "night", run: f.run})
	r.mu.Unlock()

	r.mustCall(&pb.CreatePlanScheduleRequest{Plan: planID, Id: planScheduleID, Spec: &pb.ScheduleSpec{
		Cron: "@every 5s", Job: &pb.JobSpec{Operation: kind.operation, Class: kind.class, Labels: labels},
	}})
	r.sleepUntil(r.now() + 10)
}

// The everyday jobs pass the fan-out only once it is limited, which the flood must not prevent.
func TestCellsLimitAFanOutBesideAFlood(t *testing.T) {
	skipInSampleUnlessRace(t)
	t.Parallel()

	l := layout{cells: 2, gateways: 1, fleet: workersOf(2, 15, "notify", "export", "digest")}
	for _, l := range []layout{l.inOneCell(), l} {
		t.Run(fmt.Sprint(l.cells, " cells"), func(t *testing.T) {
			t.Parallel()
			runCells(t, l, playFanOutBesideAFlood)
		})
	}
}

func playFanOutBesideAFlood(r *cellsRig) {
	const batch, interactive = pb.Class_CLASS_BATCH, pb.Class_CLASS_INTERACTIVE
	night := r.tenants("night", r.in(0), 20*int(r.slots))
	acme := r.tenants("acme", r.in(1), 1)[0]

	everyday := jobKind{"notify", batch, 0.1, 0.3}
	r.steady("quiet", r.tenants("quiet", r.in(0), 20), everyday, 0.01, r.now()+45)
	r.enqueue(r.rand, "acme", acme, jobKind{"export", interactive, 2, 4}, 400)
	r.sleepUntil(r.now() + 20)

	for _, id := range night {
		r.enqueue(r.rand, "night", id, jobKind{"digest", batch, 0.5, 1}, 1)
	}
	r.sleepUntil(r.now() + 35)

	wait := r.p95("quiet", 0)
	r.Logf("everyday jobs wait %.1f s", wait)
	if wait > 10 {
		r.Errorf("want at most 10 s")
	}
}
