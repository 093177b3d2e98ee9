package sched

import (
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
)

// waitPool represents the queues of a class that the same offer sets can run. Workers and bulkheads
// affect all of those queues alike.
type waitPool struct {
	accumulator   waitAccumulator
	class         int
	sets          uint64
	organizations map[cell.OrganizationID]*waitAccumulator
	// The wait part and the delaying leases of the current clock step.
	part  cell.WaitPart
	scope scope
	held  leaseCount
}

// poolsMax limits the work per clock step, because shuffle shards multiply pools. Further queues
// share the pool of anySets, whose time counts as waiting for busy slots as long as the class has
// any worker.
const (
	poolsMax        = 32
	anySets  uint64 = math.MaxUint64
)

func (s *Scheduler) waitPoolOf(class int, sets uint64) *waitPool {
	for _, p := range s.stats.pools {
		if p.class == class && p.sets == sets {
			return p
		}
	}
	if len(s.stats.pools) >= poolsMax && sets != 0 && sets != anySets {
		return s.waitPoolOf(class, anySets)
	}
	p := s.sparePools.get()
	p.class, p.sets, p.accumulator.pool = class, sets, p
	if p.organizations == nil {
		p.organizations = map[cell.OrganizationID]*waitAccumulator{}
	}
	s.stats.pools = append(s.stats.pools, p)
	return p
}

// dropPool recycles a pool without resetting its sums. The next user continues from them.
func (s *Scheduler) dropPool(p *waitPool) {
	at := slices.Index(s.stats.pools, p)
	s.stats.pools = slices.Delete(s.stats.pools, at, at+1)
	s.sparePools.put(p)
}

// elapse attributes the time from now to until to the scheduler's current state.
func (s *Scheduler) elapse(until cell.Instant) {
	if s.cfg.WaitsOff {
		return
	}
	w := &s.stats
	elapsed := until.Sub(s.now)
	w.stopping.base.time[cell.WaitStopping] += elapsed
	s.countSlots(elapsed)
	contended := false
	for _, p := range w.pools {
		s.classify(p)
		p.accumulator.base.time[p.part] += elapsed
		contended = contended || p.held.all > 0
	}
	if !contended {
		return
	}
	s.selectSeries(until)
	micros := int64(until/1000 - s.now/1000)
	for _, p := range w.pools {
		if p.held.all == 0 {
			continue
		}
		x := &p.accumulator.base
		x.scoped[p.scope] += micros
		x.all += micros * int64(p.held.all)
		x.reserved += micros * int64(p.held.reserved)
		for i := range w.series {
			x.series[i] += micros * int64(p.borrowedBy(w.series[i].node))
		}
	}
}

// classify determines why a pool's jobs wait, and which leases delay them.
func (s *Scheduler) classify(p *waitPool) {
	p.part, p.held = s.partOf(p), leaseCount{}
	if p.part != waitSlots && p.part != cell.WaitHeldBack {
		return
	}
	b, held := &s.bulkheads, s.stats.holdings.in(p)
	workers := held[scopeWorkers].all
	switch {
	case p.part == waitSlots && workers > 0 && workers < held[scopeCell].all && s.workersFull(p):
		p.scope = scopeWorkers
	case b.used[p.class] < b.nominal[p.class]:
		p.scope = scopeCell
	default:
		p.scope = scopeClass
	}
	p.held = held[p.scope]
}

func (s *Scheduler) partOf(p *waitPool) cell.WaitPart {
	part := cell.WaitNoWorker
	for sets := p.sets & s.offers.live; sets != 0; sets &= sets - 1 {
		set := first(sets)
		_, free := s.staffing(set, p.class)
		if s.presentSlots(set, p.class) > 0 && part == cell.WaitNoWorker {
			part = waitSlots
		}
		if !free || p.sets == anySets {
			continue
		}
		if s.mayTake(p.class, set) {
			return cell.WaitUnasked
		}
		if back, _ := s.heldBack(p.class, set); back {
			part = cell.WaitHeldBack
		}
	}
	return part
}

func (s *Scheduler) workersFull(p *waitPool) bool {
	for sets := p.sets & s.offers.live; sets != 0; sets &= sets - 1 {
		if _, free := s.staffing(first(sets), p.class); free {
			return false
		}
	}
	return true
}

// staffing reports whether an offer set has workers for a class, and whether they have a free slot.
func (s *Scheduler) staffing(set drr.SetID, class int) (staffed, free bool) {
	pools := &s.offers.sets[set].pools
	one, both := &pools[class], &pools[2]
	return one.slots+both.slots > 0, one.free()+both.free() > 0
}

// presentSlots returns an offer set's slots for a class that run a job or ask for one.
func (s *Scheduler) presentSlots(set drr.SetID, class int) int64 {
	pools := &s.offers.sets[set].pools
	one, both := &pools[class], &pools[2]
	return one.slots - one.absent + both.slots - both.absent
}

// free returns the pool's idle slots. Slots kept for short jobs count as busy, because a job that
// waits despite them is waiting for a long job to finish. Absent slots do not count either: every
// deploy leaves some behind, and they are no evidence that a worker has failed.
func (c *workerPool) free() int64 {
	if c.admits() < long {
		return 0
	}
	return max(0, c.slots-c.absent-c.held)
}
