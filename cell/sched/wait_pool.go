package sched

import (
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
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
	taken leaseCount
}

// poolsMax limits the work per clock step, because shuffle shards multiply pools. Further queues
// share the pool of anySets, whose time counts as waiting for busy slots as long as the class has
// any worker.
const (
	poolsMax        = 32
	anySets  uint64 = math.MaxUint64
)

func (ws *waitStats) waitPoolOf(class int, sets uint64) *waitPool {
	for _, p := range ws.pools {
		if p.class == class && p.sets == sets {
			return p
		}
	}

	if len(ws.pools) >= poolsMax && sets != 0 && sets != anySets {
		return ws.waitPoolOf(class, anySets)
	}

	p := ws.sparePools.get()
	p.class, p.sets, p.accumulator.pool = class, sets, p
	if p.organizations == nil {
		p.organizations = map[cell.OrganizationID]*waitAccumulator{}
	}

	ws.pools = append(ws.pools, p)
	return p
}

// dropPool recycles a pool without resetting its sums. The next user continues from them.
func (ws *waitStats) dropPool(p *waitPool) {
	at := slices.Index(ws.pools, p)
	ws.pools = slices.Delete(ws.pools, at, at+1)
	ws.sparePools.put(p)
}

// elapse attributes the time from now to until to the scheduler's current state.
func (ws *waitStats) elapse(until cell.Instant) {
	if ws.cfg.WaitsOff {
		return
	}

	elapsed := until.Sub(ws.now)
	ws.stopping.base.time[cell.WaitStopping] += elapsed
	ws.countSlots(elapsed)
	contended := false
	for _, p := range ws.pools {
		ws.classify(p)
		p.accumulator.base.time[p.part] += elapsed
		contended = contended || p.taken.all > 0
	}

	if !contended {
		return
	}

	ws.selectSeries(until)
	micros := int64(until/1000 - ws.now/1000)
	for _, p := range ws.pools {
		if p.taken.all == 0 {
			continue
		}

		sums := &p.accumulator.base
		sums.scoped[p.scope] += micros
		sums.all += micros * int64(p.taken.all)
		sums.reserved += micros * int64(p.taken.reserved)

		for i := range ws.series {
			sums.series[i] += micros * int64(p.borrowedBy(ws.series[i].node))
		}
	}
}

// classify determines why a pool's jobs wait, and which leases delay them.
func (ws *waitStats) classify(p *waitPool) {
	p.part, p.taken = ws.partOf(p), leaseCount{}
	if p.part != waitSlots && p.part != cell.WaitHeldBack {
		return
	}
	b, taken := &ws.bulkheads, ws.holdings.in(p)
	workers := taken[scopeWorkers].all
	switch {
	case p.part == waitSlots && workers > 0 && workers < taken[scopeCell].all && ws.workersFull(p):
		p.scope = scopeWorkers
	case b.taken(p.class) < b.nominal[p.class]:
		p.scope = scopeCell
	default:
		p.scope = scopeClass
	}
	p.taken = taken[p.scope]

	away := ws.slotsAwayIn(p.sets)
	if p.scope == scopeClass {
		away = min(away, b.away[p.class])
	}
	p.taken.all += int32(away)
}

func (ws *waitStats) partOf(p *waitPool) cell.WaitPart {
	part := cell.WaitNoWorker
	for sets := p.sets & ws.offers.live; sets != 0; sets &= sets - 1 {
		set := first(sets)
		_, free := ws.staffing(set, p.class)
		if ws.presentSlots(set, p.class) > 0 && part == cell.WaitNoWorker {
			part = waitSlots
		}
		if !free || p.sets == anySets {
			continue
		}
		if ws.mayTake(p.class, set) && !ws.gatewaysDivide(set) {
			return cell.WaitUnasked
		}
		if back, _ := ws.awaitsLending(p.class, set); back {
			part = cell.WaitHeldBack
		}
	}
	return part
}

func (ws *waitStats) workersFull(p *waitPool) bool {
	for sets := p.sets & ws.offers.live; sets != 0; sets &= sets - 1 {
		if _, free := ws.staffing(first(sets), p.class); free {
			return false
		}
	}
	return true
}

// presentSlots returns an offer set's slots for a class that run a job or ask for one.
func (ws *waitStats) presentSlots(set drr.SetID, class int) int64 {
	pools := &ws.offers.sets[set].pools
	one, both := &pools[class], &pools[bothClasses]
	return one.slots - one.absent + both.slots - both.absent
}

// free returns the pool's idle slots. Slots held for short jobs count as busy, because a job that
// waits despite them is waiting for a long job to finish. Absent slots do not count either: every
// deploy leaves some behind, and they are no evidence that a worker has failed.
func (pool *workerPool) free() int64 {
	if pool.highestByHeadroom() < headroom.Bulk {
		return 0
	}
	return max(0, pool.slots-pool.absent-pool.taken())
}
