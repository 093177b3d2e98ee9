package world

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var scalingSeeds = flag.String("autoscale.scenes", "",
	"run TestGeneratedScenesSettle with these `seeds`")

// scalingScene is a load on one Deployment, whose workers follow the documented query.
type scalingScene struct {
	shape   string
	seed    uint64
	cells   int
	tenants int
	load    float64 // the slots that the jobs can keep busy
	run     float64 // of a job, in seconds
}

// need includes the square root of the load, which the scheduler holds for short jobs and new
// tenants. A flood takes the share of one more tenant.
func (s scalingScene) need() float64 {
	load := s.load
	if s.shape == "flood" || s.shape == "pinned" {
		load += s.load / float64(s.tenants)
	}
	return load + math.Sqrt(load)
}

func (s scalingScene) jobs() jobKind {
	return jobKind{"report", pb.Class_CLASS_INTERACTIVE, 0.8 * s.run, 1.2 * s.run}
}

// scalingShape generates and plays one kind of scene.
type scalingShape struct {
	name               string
	play               func(scalingScene, *scalingRig, *deployment)
	tenants, load, run span
	limited, whale     bool
}

type span struct{ least, most int }

var scalingShapes = []scalingShape{
	{"steady", scalingScene.steady, span{2, 8}, span{10, 18}, span{6, 12}, false, false},
	{"only customer", scalingScene.steady, span{1, 1}, span{10, 18}, span{6, 12}, false, false},
	{"bursts", scalingScene.bursts, span{2, 3}, span{20, 50}, span{240, 300}, false, false},
	{"flood", scalingScene.flood, span{5, 8}, span{12, 20}, span{8, 12}, false, false},
	{"pinned", scalingScene.pinned, span{5, 8}, span{12, 20}, span{8, 12}, false, true},
	{"rate", scalingScene.rate, span{2, 6}, span{5, 10}, span{8, 15}, true, false},
	{"long jobs", scalingScene.rate, span{4, 6}, span{12, 24}, span{90, 120}, true, false},
	{"connections", scalingScene.connections, span{2, 6}, span{4, 10}, span{10, 15}, true, false},
	{"keys", scalingScene.keys, span{2, 3}, span{6, 10}, span{10, 15}, true, false},
	{"tenant limits", scalingScene.capped, span{2, 3}, span{6, 10}, span{10, 15}, true, false},
}

func generateScalingScene(seed int) (scalingScene, scalingShape) {
	random, shape := rand.New(rand.NewPCG(uint64(seed), 7)), scalingShapes[seed%len(scalingShapes)]
	within := func(s span) float64 { return float64(s.least + random.IntN(s.most-s.least+1)) }

	s := scalingScene{
		shape: shape.name, seed: uint64(seed), cells: 2 + random.IntN(2),
		tenants: int(within(shape.tenants)), run: within(shape.run),
	}
	s.load = within(shape.load)
	if s.tenants <= 3 { // each gets whole jobs, keys or slots
		s.load = math.Ceil(s.load/float64(s.tenants)) * float64(s.tenants)
	}
	return s, shape
}

// Each scene settles within a quarter of its need, and of its own result in one cell. Add -v for
// the replicas over time.
func TestGeneratedScenesSettle(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	seeds := *scalingSeeds
	if seeds == "" {
		seeds = testenv.Seeds("2,4,5", "2,4,5,7,8", "0-19")
	}

	p := startPrometheus(t)
	for _, seed := range parseRanges(t, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, shape := generateScalingScene(seed)
			one, several := shape.playIn(t, p, s, 1), shape.playIn(t, p, s, s.cells)
			t.Logf("%+v needs %.1f slots: %+v in one cell, and %+v", s, s.need(), one, several)

			for _, got := range []scalingResult{one, several} {
				if math.Abs(got.slots-s.need()) > s.need()/4 {
					t.Error("want the slots within a quarter of the need")
				}
				if shape.limited && got.most > 2*s.load {
					t.Error("want at most twice the slots that the limits can fill")
				}
				if got.wait > 2*s.run {
					t.Error("want the steady jobs to wait for at most two run times")
				}
			}
			if math.Abs(several.slots-one.slots) > one.slots/4 {
				t.Error("want the slots within a quarter of those in one cell")
			}
		})
	}
}

// scalingResult has a Deployment's final and greatest slots, and the steady jobs' final p95 wait.
type scalingResult struct{ slots, most, wait float64 }

// playIn plays a scene with its customers in some cells.
func (shape scalingShape) playIn(
	t *testing.T, p *prometheus, s scalingScene, cells int,
) (got scalingResult) {
	t.Helper()
	s.cells = cells
	l := layout{cells: cells, gateways: 1, seed: s.seed}
	if shape.whale {
		l.cells++
	}

	runCells(t, l, func(r *cellsRig) {
		rig := &scalingRig{cellsRig: r, prometheus: p.in(fmt.Sprint(s.seed, "-", cells))}
		d := rig.deploy("report", 2)
		r.slots = 1 // so that loads are given in slots

		rig.follow(time.Minute) // until the query has a value
		shape.play(s, rig, d)
		got.slots = float64(len(d.pods) * d.spec.slots)
		got.most = float64(slices.Max(d.history) * d.spec.slots)
		got.wait = math.Round(r.p95("steady", r.now()-60))
	})
	return got
}

// customer creates the n-th customer. The first cell is left to a whale, if there is one.
func (s scalingScene) customer(
	r *scalingRig, n int, options ...func(*pb.CreateTenantRequest),
) string {
	in := r.in(r.layout.cells - s.cells + n%s.cells)
	return r.tenants(fmt.Sprint("customer", n, "-"), in, 1, options...)[0]
}

func (s scalingScene) customers(r *scalingRig) (ids []string) {
	for n := range s.tenants {
		ids = append(ids, s.customer(r, n))
	}
	return ids
}

// steady begins without workers. An autoscaler keeps its first peak for about ten minutes.
func (s scalingScene) steady(r *scalingRig, _ *deployment) {
	r.steady("steady", s.customers(r), s.jobs(), s.load, math.Inf(1))
	r.scene(s.shape, 12*time.Minute)
}

// bursts lets each tenant ask for some long reports at once.
func (s scalingScene) bursts(r *scalingRig, _ *deployment) {
	for _, id := range s.customers(r) {
		r.enqueue(r.rand, "burst", id, s.jobs(), int(s.load)/s.tenants)
	}
	r.scene(s.shape, 4*time.Minute)
}

// flood adds a tenant's backlog to a Deployment that has the slots that it needs. A flood keeps any
// further workers busy, so one that began with fewer would keep its overshoot.
func (s scalingScene) flood(r *scalingRig, d *deployment) {
	r.resize(d, d.target(s.need()))
	pause(r.alive, podStart)
	r.steady("steady", s.customers(r), s.jobs(), s.load, math.Inf(1))
	r.scene("at rest", 30*time.Second)

	flooder := s.customer(r, s.tenants)
	for range 5 {
		r.enqueue(r.rand, "flood", flooder, s.jobs(), 200)
	}
	r.scene(s.shape, 5*time.Minute)
}

// pinned is like flood, beside a whale that has its own cell with pinned workers.
func (s scalingScene) pinned(r *scalingRig, d *deployment) {
	const slots = 16
	r.hire(workerSpec{slots: slots, operations: d.spec.operations, pinned: true})
	whale := r.tenants("whale", r.a, 1)
	if s.tenants%2 == 0 {
		r.steady("whale", whale, s.jobs(), slots/2, math.Inf(1))
	} else { // it floods too, and the floating workers may not help it
		r.mustCall(&pb.UpdateCellRequest{
			Name: r.a, Labels: map[string]string{"pool": "whale"}, SetLabels: true,
		})
		r.flood("whale", whale, s.jobs(), slots*600)
	}
	s.flood(r, d)
}

// backlog starts from zero workers, with more jobs than a limit lets finish in the scene.
func (s scalingScene) backlog(r *scalingRig, submit func(jobs int)) {
	const seconds = 360
	submit(int(s.load*(1+1.2*seconds/s.run))/s.tenants + 1)
	r.scene(s.shape, seconds*time.Second)
}

// behind gives each of some tenants a backlog.
func (s scalingScene) behind(r *scalingRig, tenants []string) {
	s.backlog(r, func(jobs int) {
		for _, id := range tenants {
			r.enqueue(r.rand, "backlog", id, s.jobs(), jobs)
		}
	})
}

func (s scalingScene) budget(r *scalingRig, id, limit string) {
	r.mustCall(&pb.CreateBudgetRequest{
		Id: id, Limit: limit, Operations: map[string]int32{"report": 1},
	})
}

func (s scalingScene) rate(r *scalingRig, _ *deployment) {
	s.budget(r, "rate", fmt.Sprintf("%.0f/m", 60*s.load/s.run))
	s.behind(r, s.customers(r))
}

// connections sometimes adds a rate that is not the bottleneck.
func (s scalingScene) connections(r *scalingRig, _ *deployment) {
	s.budget(r, "connections", fmt.Sprint(s.load))
	if s.tenants%2 == 0 {
		s.budget(r, "rate", "100/s")
	}
	s.behind(r, s.customers(r))
}

func (s scalingScene) keys(r *scalingRig, _ *deployment) {
	keys := int(s.load) / s.tenants
	s.backlog(r, func(jobs int) {
		for _, id := range s.customers(r) {
			for key := range keys {
				r.concurrencyKeys = []*pb.ConcurrencyKey{{Key: fmt.Sprint("account-", key), Max: 1}}
				r.enqueue(r.rand, "backlog", id, s.jobs(), jobs/keys+1)
			}
		}
	})
}

// capped gives the tenants a running cap and a start rate in turn.
func (s scalingScene) capped(r *scalingRig, _ *deployment) {
	slots := int64(s.load) / int64(s.tenants)
	var tenants []string
	for n := range s.tenants {
		limit := func(t *pb.CreateTenantRequest) { t.RunningMax = slots }
		if n%2 == 1 {
			limit = func(t *pb.CreateTenantRequest) {
				t.Starts = &pb.StartRate{Jobs: slots, Per: durationpb.New(inSeconds(s.run))}
			}
		}
		tenants = append(tenants, s.customer(r, n, limit))
	}
	s.behind(r, tenants)
}
