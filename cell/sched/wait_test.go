package sched

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// waitModel drives a scheduler at random and computes waits naively: at each clock step it inspects
// every queued job, worker and lease.
type waitModel struct {
	*Scheduler

	t       *testing.T
	rng     *rand.Rand
	seq     uint64
	workers []*modelWorker
	leased  []modelLease
	records map[cell.JobID]*waitRecord
	seen    *cell.WaitParts
}

type modelWorker struct {
	ask         Ask
	operations  []cell.Operation
	group       cell.WorkerGroup
	slots, held int64
}

type modelLease struct {
	item     Item
	worker   *modelWorker
	reserved bool
}

// waitRecord is the expected wait of one job.
type waitRecord struct {
	item               Item
	ready              cell.Instant
	parts              cell.WaitParts
	all, own, reserved int64 // slot-microseconds
	others             map[cell.TenantID]int64
}

func oneOf[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }

// TestWaitsMatchModel compares every part of every wait with the model, to the nanosecond.
func TestWaitsMatchModel(t *testing.T) {
	workloads := testenv.Seeds[uint64](20, 500, 3000)
	var seen cell.WaitParts
	for seed := range workloads {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := &waitModel{t: t, rng: rand.New(rand.NewPCG(seed, 1)), seen: &seen}
			d.begin()
			for range 400 {
				oneOf(d.rng, d.add, d.add, d.next, d.next, d.next, d.end, d.advanceClock,
					d.advanceClock, d.change)()
			}
			d.finish()
		})
	}
	seen[cell.WaitBudget]++    // see TestBudgetWaitBlamesNoTenant
	seen[cell.WaitThrottled]++ // package leader has tests with a provider
	if p := slices.Index(seen[:], 0); p >= 0 {
		t.Errorf("no wait had the part %v", cell.WaitPart(p))
	}
}

func (d *waitModel) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

const modelTenants = 9 // more than there are columns

func tenantNumbered(n int) cell.TenantID { return cell.TenantID(fmt.Sprint("t", n)) }

func (d *waitModel) anyLane() cell.Lane {
	n := d.rng.IntN(oneOf(d.rng, 2, modelTenants))
	return cell.Lane{Tenant: tenantNumbered(n), Class: cell.Classes()[d.rng.IntN(2)]}
}

func (d *waitModel) begin() {
	cfg := DefaultConfig()
	cfg.Policy = oneOf(d.rng, PolicyFairlead, PolicyFairlead, PolicyFairlead, PolicyFIFO)
	cfg.Bulkheads[0].LendAfter = oneOf(d.rng, 0, time.Millisecond, 5*time.Second)
	cfg.Bulkheads[1].LendablePercent = oneOf[int64](d.rng, 0, 100)
	s, err := New(cfg, 1000*second)
	d.must(err)
	s.store.slabIndex.heapJobs = 1
	d.Scheduler, d.records = s, map[cell.JobID]*waitRecord{}
	d.setOrganization()
	for n := range modelTenants {
		d.setTenant(tenantNumbered(n))
	}
	d.addWorker()
}

func (d *waitModel) setOrganization() {
	d.must(d.SetOrganization(tenancy.OrganizationPolicy{
		Organization: "o", Weight: cell.WeightDefault, Limit: oneOf[cell.Rate](d.rng, 0, 2e5, 5e5),
	}))
}

func (d *waitModel) setTenant(name cell.TenantID) {
	p := tenancy.TenantPolicy{
		Tenant: name, Weight: cell.WeightDefault, Groups: oneOf[uint64](d.rng, 0, 0, 0, 0, 1, 3),
		Organization: oneOf[cell.OrganizationID](d.rng, "", "o"),
		RunningMax:   oneOf[int64](d.rng, 0, 0, 1, 2), Limit: oneOf[cell.Rate](d.rng, 0, 0, 2e5),
	}
	switch d.rng.IntN(6) {
	case 0:
		p.Starts = tenancy.StartRate{Jobs: 1, Per: 2 * time.Second}
	case 1:
		var err error
		p.Pauses, err = p.Pauses.With("pauses", tenancy.Pause{Operation: "x"})
		d.must(err)
	case 2, 3:
		p.Reservation = [2]cell.Rate{5000, 5000}
	}
	d.must(d.SetTenant(p))
}

func (d *waitModel) addWorker() {
	w := &modelWorker{
		operations: oneOf(d.rng, [][]cell.Operation{{"x"}, {"y"}, {"x", "y"}}...),
		group:      oneOf[cell.WorkerGroup](d.rng, 0, 0, 0, 1, 2), slots: 1 + d.rng.Int64N(4),
	}
	offer, err := d.Open(w.operations, w.group)
	d.must(err)
	w.ask = Ask{Offer: offer, Classes: [2]bool{d.rng.IntN(4) > 0, true}}
	d.workers = append(d.workers, w)
	d.addSlots(w, w.slots)
}

func (d *waitModel) addSlots(w *modelWorker, slots int64) {
	d.Staff(w.ask.Offer, w.ask.Classes, slots, slots)
	d.Resize(d.bulkheads.slots+slots, d.bulkheads.capacity+slots)
}

func (d *waitModel) change() {
	switch d.rng.IntN(8) {
	case 0:
		d.addWorker()
	case 1:
		if w := d.workers[0]; w.held == 0 && len(d.workers) > 1 {
			d.addSlots(w, -w.slots)
			d.Leave(w.ask.Offer)
			d.workers = d.workers[1:]
		}
	case 2:
		d.setOrganization()
	case 3, 4:
		d.suspend(d.anyLane(), d.rng.IntN(3) == 0)
	case 5:
		job := id(d.rng.Uint64N(d.seq + 1))
		d.Remove(job)
		delete(d.records, job)
	default:
		d.setTenant(d.anyLane().Tenant)
	}
}

func (d *waitModel) add() {
	d.seq++
	it := Item{
		ID: id(d.seq), Seq: d.seq, Lane: d.anyLane(),
		Operation: oneOf[cell.Operation](d.rng, "x", "y"), Created: d.now,
		Cost: oneOf[cell.Cost](d.rng, 0, 1e6),
	}
	for range oneOf(d.rng, 0, 0, 1, 2) {
		key := cell.ConcurrencyKey{Key: oneOf(d.rng, "k", "l", "m"), Max: 1 + d.rng.Int64N(2)}
		it.Keys = append(it.Keys, key)
	}
	d.offerJob(it)
}

func (d *waitModel) offerJob(it Item) {
	added, err := d.Add(it)
	d.must(err)
	if !added {
		return
	}
	before := oneOf(d.rng, 0, 0, 0, time.Minute)
	d.Backdate(it.ID, d.now.Add(-before), cell.WaitUnknown)
	d.records[it.ID] = &waitRecord{
		item: it, ready: d.now.Add(-before), parts: cell.WaitParts{cell.WaitUnknown: before},
		others: map[cell.TenantID]int64{},
	}
}

func (d *waitModel) next() {
	w := oneOf(d.rng, d.workers...)
	if w.held == w.slots {
		return
	}
	if g, ok := d.Next(w.ask); ok {
		w.held++
		d.leased = append(d.leased, modelLease{g.Item, w, g.Tier == tree.TierReserved})
		d.compare(g.Item.ID, g.Wait)
	}
}

func (d *waitModel) end() {
	if len(d.leased) == 0 {
		return
	}
	i := d.rng.IntN(len(d.leased))
	le := d.leased[i]
	if d.rng.IntN(5) == 0 {
		d.Stop(le.item.ID)
		d.offerJob(le.item)
		return
	}
	d.Settle(le.item.ID, oneOf[cell.Cost](d.rng, 1000, 2e6))
	d.Drop(le.item.ID)
	le.worker.held--
	d.leased = slices.Delete(d.leased, i, i+1)
}

func (d *waitModel) advanceClock() {
	d.Advance(d.now)
	step := time.Duration(1 + d.rng.Int64N(oneOf[int64](d.rng, 500, 1e7, 1e9)))
	micros := int64(d.now.Add(step)/1000 - d.now/1000)
	for _, p := range d.records {
		part := d.reasonFor(&p.item)
		p.parts[part] += step
		if part != waitSlots && part != cell.WaitHeldBack {
			continue
		}
		for _, le := range d.blockingLeases(&p.item) {
			p.all += micros
			switch tenant := le.item.Lane.Tenant; {
			case tenant == p.item.Lane.Tenant:
				p.own += micros
			case le.reserved:
				p.reserved += micros
			default:
				p.others[tenant] += micros
			}
		}
	}
	d.Advance(d.now.Add(step))
}

// workersOf returns the workers that can run a job, and those of them that have a slot for it.
func (d *waitModel) workersOf(it *Item) (all, free []*modelWorker) {
	for _, w := range d.workers {
		inShard := d.fifoTenant != nil || w.group.In(d.tree.Tenant(it.Lane.Tenant).Groups())
		if inShard && w.ask.Classes[it.Lane.Class.Index()] &&
			slices.Contains(w.operations, it.Operation) {
			all = append(all, w)
			if w.held < w.slots &&
				d.workerPoolOf(w.ask.Offer, w.ask.Classes).highestByHeadroom() == headroom.Bulk {
				free = append(free, w)
			}
		}
	}
	return all, free
}

// reasonFor derives a reason from Explain's inputs, without the wait accumulators.
func (d *waitModel) reasonFor(it *Item) cell.WaitPart {
	j := d.store.job(it.ID)
	if j.parked {
		return cell.WaitStopping
	}
	var why Why
	if !d.Query().explainQueue(&why, j) {
		d.Query().explainTenant(&why, j)
	}
	part, blocked := map[cause.Reason]cell.WaitPart{
		cause.Move: cell.WaitSuspended, cause.Paused: cell.WaitPaused,
		cause.ConcurrencyKey: cell.WaitKey, cause.RunningCap: cell.WaitRunningCap,
		cause.StartRate: cell.WaitStartRate, cause.ComputeLimit: cell.WaitLimit,
		cause.OrganizationLimit: cell.WaitOrganizationLimit,
	}[why.Reason]
	if !blocked {
		part = waitSlots
	}
	if j.group.queue.rank == rankLimited {
		part = min(part, cell.WaitHeldBack)
	}
	all, free := d.workersOf(it)
	if len(all) == 0 {
		return min(part, cell.WaitNoWorker)
	}
	slotReason := waitSlots
	for _, w := range free {
		class, set := it.Lane.Class.Index(), drr.SetID(w.ask.Offer)
		if d.mayTake(class, set) {
			return min(part, cell.WaitUnasked)
		}
		if back, _ := d.awaitsLending(class, set); back {
			slotReason = cell.WaitHeldBack
		}
	}
	return min(part, slotReason)
}

func (d *waitModel) blockingLeases(it *Item) []modelLease {
	var theirs, class []modelLease
	all, free := d.workersOf(it)
	for _, le := range d.leased {
		if slices.Contains(all, le.worker) {
			theirs = append(theirs, le)
		}
		if le.item.Lane.Class == it.Lane.Class {
			class = append(class, le)
		}
	}
	switch {
	case len(free) == 0 && len(theirs) > 0 && len(theirs) < len(d.leased):
		return theirs
	case int64(len(class)) < d.bulkheads.nominal[it.Lane.Class.Index()]:
		return d.leased
	}
	return class
}

func (d *waitModel) compare(job cell.JobID, got *cell.Wait) {
	p := d.records[job]
	delete(d.records, job)
	want, slots := p.parts, p.parts[waitSlots]
	own, reserved := portion(slots, p.own, p.all), portion(slots, p.reserved, p.all)
	if d.fifoTenant != nil {
		own = min(own, got.Parts[cell.WaitOwnJobs]) // known only while the tenant has a column
	}
	want[cell.WaitOwnJobs], want[cell.WaitReserved] = own, reserved
	want[cell.WaitNeighbours] = slots - own - reserved
	if got.Parts != want || got.Parts.Total() != d.now.Sub(p.ready) {
		d.t.Fatalf("%+v waited %v:\n got %v\nwant %v", p.item, d.now.Sub(p.ready), got.Parts, want)
	}
	for _, n := range got.Neighbours {
		most := portion(slots+want[cell.WaitHeldBack], p.others[n.Tenant], p.all)
		if n.Time > most {
			d.t.Fatalf("%+v is blamed for more than the %v that it caused", n, most)
		}
	}
	for i := range want {
		d.seen[i] += want[i]
	}
}

// finish compares the jobs that still wait, and checks for leaked state.
func (d *waitModel) finish() {
	d.must(d.Check())
	for job := range d.records {
		w, _ := d.Query().Waited(job)
		d.compare(job, &w)
		d.Remove(job)
	}
	for _, le := range d.leased {
		d.Drop(le.item.ID)
	}
	if len(d.stats.pools)+len(d.stats.holdings) > 0 {
		d.t.Fatalf("left behind: pools %v, holdings %v", d.stats.pools, d.stats.holdings)
	}
}
