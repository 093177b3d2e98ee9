package fairness

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sharing"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/dataplane/auction"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// This file runs the same tenants in one scheduler, and in several behind an auction. There is no
// log and no network, so any difference comes from the rules.

const (
	fleetStep        = 250 * time.Millisecond
	fleetWorkerSlots = 8
	// The floods begin after a quarter of fleetTime, and the second half is measured.
	fleetTime = 12 * time.Minute
)

var fleetOffer = auction.Offer{
	Operations: []cell.Operation{"digest", "notify", "work"}, Classes: [2]bool{true, true},
}

// fleetTenant has a steady load in slots, or floods if that is 0.
type fleetTenant struct {
	weight cell.Weight
	load   float64
	run    time.Duration
}

// fleetScene is a set of tenants on workers.
type fleetScene struct {
	workers int
	tenants []fleetTenant
}

// generateFleetScene returns six small tenants, and up to three floods or one tenant that hangs.
func generateFleetScene(seed uint64) fleetScene {
	random := rand.New(rand.NewPCG(seed, 1))
	scene := fleetScene{workers: 3 + random.IntN(4)}
	run := func() time.Duration { return time.Duration(1+random.IntN(8)) * time.Second }

	load := (0.1 + 0.2*random.Float64()) * float64(scene.workers*fleetWorkerSlots)
	for range 6 {
		scene.tenants = append(scene.tenants, fleetTenant{cell.WeightDefault, load / 6, run()})
	}

	if seed%3 == 0 {
		scene.tenants = append(scene.tenants, fleetTenant{weight: cell.WeightDefault, run: time.Hour})
		return scene
	}
	for range 1 + random.IntN(3) {
		weight := cell.WeightDefault * cell.Weight(1+random.IntN(2))
		scene.tenants = append(scene.tenants, fleetTenant{weight: weight, run: run()})
	}
	return scene
}

type fleetCell struct {
	*sched.Scheduler

	id      cell.ID
	offer   sched.OfferID
	version uint64
}

func (c *fleetCell) status() *sharing.Status {
	c.version++
	status := c.Sharing().Status()
	status.Leader, status.Version = 1, c.version
	return status
}

type fleetJob struct {
	id     cell.JobID
	tenant int
	run    time.Duration
	sent   cell.Instant
	ends   cell.Instant // 0 while it waits
}

// fleet is a scene in progress. Tenant i lives in cell i modulo the number of cells.
type fleet struct {
	t       *testing.T
	now     cell.Instant
	board   *auction.Board // nil with one cell
	cells   []*fleetCell
	jobs    map[cell.JobID]*fleetJob
	running [][]*fleetJob // by worker
	polls   int64
}

func (f *fleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) cellOf(tenant int) *fleetCell { return f.cells[tenant%len(f.cells)] }

func fleetTenantID(i int) cell.TenantID { return cell.TenantID(fmt.Sprint("tenant", i)) }

func newFleet(t *testing.T, scene fleetScene, cells int) *fleet {
	f := &fleet{
		t: t, now: cell.Instant(time.Hour), jobs: map[cell.JobID]*fleetJob{},
		running: make([][]*fleetJob, scene.workers),
	}

	var listed []auction.Cell
	slots := int64(scene.workers * fleetWorkerSlots)
	for i := range cells {
		s, err := sched.New(sched.DefaultConfig(), f.now)
		f.check(err)
		c := &fleetCell{Scheduler: s, id: cell.ID(fmt.Sprint("cell", i))}
		c.offer, err = s.Sharing().Open(fleetOffer.ID(), fleetOffer.Operations, fleetOffer.Classes, 0)
		f.check(err)
		s.Staff(c.offer, fleetOffer.Classes, slots, slots)
		s.Resize(slots, slots)
		f.cells, listed = append(f.cells, c), append(listed, auction.Cell{ID: c.id})
	}
	if cells > 1 {
		f.board = auction.New()
		f.board.SetCells(f.now, listed)
	}

	for i, tenant := range scene.tenants {
		f.check(f.cellOf(i).SetTenant(tenancy.TenantPolicy{
			Tenant: fleetTenantID(i), Weight: tenant.weight, Epoch: 1,
		}))
	}
	return f
}

func (f *fleet) submit(
	tenant int, class cell.Class, op cell.Operation, run time.Duration,
) *fleetJob {
	j := &fleetJob{tenant: tenant, run: run, sent: f.now}
	seq := uint64(len(f.jobs) + 1)
	binary.BigEndian.PutUint64(j.id[8:], seq)
	f.jobs[j.id] = j

	_, err := f.cellOf(tenant).Add(sched.Item{
		ID: j.id, Seq: seq, Created: f.now, Operation: op,
		Lane: cell.Lane{Tenant: fleetTenantID(tenant), Class: class},
	})
	f.check(err)
	return j
}

// advance lets a step pass, and finishes the jobs that are due.
func (f *fleet) advance() {
	f.now = f.now.Add(fleetStep)
	for _, c := range f.cells {
		c.Overruns(f.now, math.MaxInt)
	}

	for w := range f.running {
		f.running[w] = slices.DeleteFunc(f.running[w], func(j *fleetJob) bool {
			if j.ends > f.now {
				return false
			}
			c := f.cellOf(j.tenant)
			c.Finish(sched.Attempt{
				Job: j.id, Cost: cell.Cost(j.run.Microseconds()), Ran: j.run, Completed: true,
			})
			return c.Drop(j.id)
		})
	}
}

// grant has a cell lease up to most jobs to a worker, and in each class up to those it has won.
func (f *fleet) grant(c *fleetCell, worker int, most int64, won [2]int64) (granted int64) {
	for ; granted < most; granted++ {
		g, ok := c.Next(sched.Ask{
			Now: f.now, Offer: c.offer, Classes: fleetOffer.Classes,
			Barred: [2]bool{won[0] == 0, won[1] == 0},
			Worker: sched.Worker{Name: fmt.Sprint(worker), Slots: fleetWorkerSlots},
		})
		if !ok {
			break
		}

		won[g.Item.Lane.Class.Index()]--
		j := f.jobs[g.Item.ID]
		j.ends = f.now.Add(j.run - time.Duration(f.now)%fleetStep)
		f.running[worker] = append(f.running[worker], j)
	}
	return granted
}

func (f *fleet) dispatch() {
	if f.board == nil {
		for w := range f.running {
			free := int64(fleetWorkerSlots - len(f.running[w]))
			f.grant(f.cells[0], w, free, [2]int64{free, free})
		}
		return
	}

	// The first round reports the finished jobs, and the second has each cell's response to that.
	f.board.Tick(f.now)
	for range 2 {
		for _, c := range f.cells {
			if elsewhere := f.board.Elsewhere(f.now, c.id); elsewhere != nil {
				c.Sharing().Observe(elsewhere)
			}
			f.board.Observe(f.now, c.id, c.status())
		}
	}
	for w := range f.running {
		f.poll(w)
	}
}

// poll has the auction fill a worker's free slots.
func (f *fleet) poll(worker int) {
	f.polls++
	p := &auction.Poll{
		Offer: fleetOffer, Session: fmt.Sprint(worker), Sequence: 1 + (f.polls-1)/int64(len(f.running)),
		Slots: fleetWorkerSlots, JobsMax: fleetWorkerSlots, Leases: map[cell.ID]int64{},
	}
	for _, j := range f.running[worker] {
		p.Leases[f.cellOf(j.tenant).id]++
	}
	_, err := f.board.Open(f.now, p)
	f.check(err)

	for _, turn := range f.board.Next(f.now) {
		c := f.cells[slices.IndexFunc(f.cells, func(c *fleetCell) bool { return c.id == turn.Cell })]
		if turn.Elsewhere != nil {
			c.Sharing().Observe(turn.Elsewhere)
		}
		granted := f.grant(c, worker, turn.Free, turn.Won)
		f.board.Finish(f.now, turn, auction.Result{Granted: granted, Status: c.status()})
	}
	f.board.Respond(f.now, p.Session)
}

// play returns the mean slots of each tenant.
func (scene fleetScene) play(t *testing.T, cells int) []float64 {
	f, random := newFleet(t, scene, cells), rand.New(rand.NewPCG(1, 2))
	runTime := func(mean time.Duration) time.Duration {
		return time.Duration((0.5 + random.Float64()) * float64(mean)).Round(fleetStep)
	}

	const steps = int(fleetTime / fleetStep)
	held := make([]float64, len(scene.tenants))
	for step := range steps {
		f.advance()
		for i, tenant := range scene.tenants {
			jobs := 0
			if random.Float64() < tenant.load*float64(fleetStep)/float64(tenant.run) {
				jobs = 1
			} else if tenant.load == 0 && step == steps/4 {
				jobs = scene.workers * fleetWorkerSlots * int(4+fleetTime/tenant.run)
			}
			for range jobs {
				f.submit(i, cell.ClassBatch, "work", runTime(tenant.run))
			}
		}
		f.dispatch()

		for _, j := range slices.Concat(f.running...) {
			if step >= steps/2 {
				held[j.tenant] += 2 / float64(steps)
			}
		}
	}
	return held
}

func TestSharesAreTheSameInSeveralCells(t *testing.T) {
	for seed := range uint64(testenv.Size(3, 12)) {
		scene := generateFleetScene(seed)
		want := scene.play(t, 1)
		for _, cells := range []int{2, len(scene.tenants)} {
			got := scene.play(t, cells)
			t.Logf("seed %d: %.1f in one cell, and %.1f in %d", seed, want, got, cells)
			for i := range want {
				if math.Abs(got[i]-want[i]) > max(0.1, want[i]/10) {
					t.Errorf("seed %d: tenant %d holds %.1f slots in %d cells, and %.1f in one",
						seed, i, got[i], cells, want[i])
				}
			}
		}
	}
}
