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
	workers  int
	gateways int // 0 means one
	tenants  []fleetTenant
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

	id              cell.ID
	offer           sched.OfferID
	slots           int64
	leader, version uint64

	// See cells_faults_test.go.
	stored fleetStore
	down   bool
}

// staff sets the number of slots that the gateways list.
func (c *fleetCell) staff(slots int64) {
	if more := slots - c.slots; more != 0 {
		c.slots = slots
		c.Staff(c.offer, fleetOffer.Classes, more, more)
		c.Resize(slots, slots)
	}
}

func (c *fleetCell) status() *sharing.Status {
	c.version++
	status := c.Sharing().Status()
	status.Leader, status.Version = c.leader, c.version
	return status
}

type fleetJob struct {
	item   sched.Item
	tenant int
	run    time.Duration
	sent   cell.Instant
	ends   cell.Instant // 0 while it waits

	recorded bool // its cell has the outcome
}

// fleet is a scene in progress. Tenant i lives in cell i modulo the number of cells.
type fleet struct {
	t       testing.TB
	now     cell.Instant
	boards  []*auction.Board // by gateway; none with one cell
	cells   []*fleetCell
	jobs    map[cell.JobID]*fleetJob
	running [][]*fleetJob // by worker
	polls   int64

	pollsFirst bool // in this step, the workers poll before the statuses arrive
}

func (f *fleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) cellOf(tenant int) *fleetCell { return f.cells[tenant%len(f.cells)] }

func fleetTenantID(i int) cell.TenantID { return cell.TenantID(fmt.Sprint("tenant", i)) }

func newFleet(tb testing.TB, scene fleetScene, cells int) *fleet {
	tb.Helper()
	f := &fleet{
		t: tb, now: cell.Instant(time.Hour), jobs: map[cell.JobID]*fleetJob{},
		running: make([][]*fleetJob, scene.workers),
	}

	var listed []auction.Cell
	for i := range cells {
		c := &fleetCell{id: cell.ID(fmt.Sprint("cell", i))}
		f.cells, listed = append(f.cells, c), append(listed, auction.Cell{ID: c.id})
		f.elect(c)
	}
	for cells > 1 && len(f.boards) < max(1, scene.gateways) {
		board := auction.New()
		board.SetCells(f.now, listed)
		f.boards = append(f.boards, board)
	}

	for i, tenant := range scene.tenants {
		f.setTenant(i, tenancy.TenantPolicy{Tenant: fleetTenantID(i), Weight: tenant.weight, Epoch: 1})
	}
	return f
}

func (f *fleet) setTenant(tenant int, policy tenancy.TenantPolicy) {
	c := f.cellOf(tenant)
	c.stored.tenants = append(c.stored.tenants, policy)
	f.check(c.SetTenant(policy))
}

// submit adds a job. If its cell is down, the next leader accepts it.
func (f *fleet) submit(
	tenant int, class cell.Class, op cell.Operation, run time.Duration,
) *fleetJob {
	j := &fleetJob{tenant: tenant, run: run, sent: f.now, item: sched.Item{
		Seq: uint64(len(f.jobs) + 1), Created: f.now, Operation: op,
		Lane: cell.Lane{Tenant: fleetTenantID(tenant), Class: class},
	}}
	binary.BigEndian.PutUint64(j.item.ID[8:], j.item.Seq)
	f.jobs[j.item.ID] = j

	c := f.cellOf(tenant)
	c.stored.jobs = append(c.stored.jobs, j)
	if !c.down {
		_, err := c.Add(j.item)
		f.check(err)
	}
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
			c := f.cellOf(j.tenant)
			if j.ends <= f.now && !c.down {
				c.finish(j)
			}
			return j.ends <= f.now
		})
	}
}

func (c *fleetCell) finish(j *fleetJob) {
	c.Finish(sched.Attempt{
		Job: j.item.ID, Cost: j.cost(), Ran: j.run, Completed: true, Succeeded: true,
	})
	c.Drop(j.item.ID)
	j.recorded = true
}

func (j *fleetJob) cost() cell.Cost { return cell.Cost(j.run.Microseconds()) }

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
	if f.boards == nil {
		for w := range f.running {
			if free := int64(fleetWorkerSlots - len(f.running[w])); !f.cells[0].down {
				f.grant(f.cells[0], w, free, [2]int64{free, free})
			}
		}
		return
	}

	for _, board := range f.boards {
		board.Tick(f.now)
	}
	if f.pollsFirst {
		f.pollAll()
		f.pollsFirst = false
	}

	// The first round reports the finished jobs, and the second has each cell's response to that.
	for range 2 {
		for _, c := range f.cells {
			f.watch(c)
		}
	}
	f.pollAll()
}

// watch exchanges the figures of a cell and of every gateway.
func (f *fleet) watch(c *fleetCell) {
	for _, board := range f.boards {
		if c.down {
			board.Unreachable(f.now, c.id)
			continue
		}

		c.staff(f.listedSlots())
		if elsewhere := board.Elsewhere(f.now, c.id); elsewhere != nil {
			c.Sharing().Observe(elsewhere)
		}
		board.Observe(f.now, c.id, c.status())
	}
}

func (f *fleet) pollAll() {
	for w := range f.running {
		f.poll(w)
	}
}

// poll has a worker's gateway fill its free slots. The other gateways learn of that only later.
func (f *fleet) poll(worker int) {
	board := f.boards[worker%len(f.boards)]
	f.polls++
	p := &auction.Poll{
		Offer: fleetOffer, Session: fmt.Sprint(worker), Sequence: 1 + (f.polls-1)/int64(len(f.running)),
		Slots: fleetWorkerSlots, JobsMax: fleetWorkerSlots, Leases: map[cell.ID]int64{},
	}
	for _, j := range f.running[worker] {
		p.Leases[f.cellOf(j.tenant).id]++
	}
	_, err := board.Open(f.now, p)
	f.check(err)

	for _, turn := range board.Next(f.now) {
		c := f.cells[slices.IndexFunc(f.cells, func(c *fleetCell) bool { return c.id == turn.Cell })]
		if turn.Elsewhere != nil {
			c.Sharing().Observe(turn.Elsewhere)
		}
		granted := f.grant(c, worker, turn.Free, turn.Won)
		board.Finish(f.now, turn, auction.Result{Granted: granted, Status: c.status()})
	}
	board.Respond(f.now, p.Session)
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
