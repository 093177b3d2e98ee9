package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
)

const (
	// missedFor is how long the slots of dead workers count as lost if nobody replaces them. After
	// that the cell is simply smaller.
	missedFor = 5 * time.Minute
	// lostAttemptMax limits the time counted for one lost attempt. The time is recorded at the
	// moment of the loss, which hours of run time would distort.
	lostAttemptMax = time.Minute
)

// outage is the latest loss of leases.
type outage struct {
	until cell.Instant
	slots int64 // the cell's slots before the loss
}

// countSlots adds one clock step to the slot time.
func (ws *waitStats) countSlots(elapsed time.Duration) {
	b, seconds := &ws.bulkheads, elapsed.Seconds()
	missed := min(elapsed, max(0, ws.outage.until.Sub(ws.now)))
	dead := float64(max(0, ws.outage.slots-b.slots)) * missed.Seconds()
	ws.slotTime.Live += float64(max(0, b.slots-ws.slotsAway()))*seconds + dead
	ws.slotTime.Lost += float64(ws.unasked())*seconds + dead

	// Prefetched leases use no slot.
	running := min(1, float64(b.slots)/float64(max(1, b.used[0]+b.used[1])))
	for i := range ws.slotTime.Classes {
		lent := b.lent(i)
		ws.slotTime.Classes[i].Used += float64(b.used[i]) * running * seconds
		ws.slotTime.Classes[i].Lent += float64(lent) * seconds
		ws.slotTime.Classes[1-i].Borrowed += float64(lent) * seconds
		if lent > 0 && ws.lending.ready[i] != 0 {
			ws.reclaiming[i] += elapsed
		} else {
			ws.reclaiming[i] = 0
		}
	}
}

// unasked returns how many slots are idle though a job could run in them.
func (ws *waitStats) unasked() int64 {
	idle, ready := int64(0), ws.lending.ready
	for sets := ready[0] | ready[1]; sets != 0; sets &= sets - 1 {
		set := first(sets)
		if ws.gatewaysDivide(set) {
			continue
		}

		pools := &ws.offers.sets[set].pools
		both := int64(0)
		for i := range ready {
			if ready[i]>>set&1 == 1 && ws.mayTake(i, set) {
				idle += pools[i].free()
				both = pools[bothClasses].free()
			}
		}
		idle += both
	}
	return min(idle, int64(ws.waiting))
}

// gatewaysDivide reports whether gateways divide an offer set's slots among several cells. They also
// hold some back, so a free slot is no sign that its worker has stopped asking for jobs.
func (ws *waitStats) gatewaysDivide(set drr.SetID) bool {
	return ws.shared.contested && ws.shared.sets>>set&1 == 1
}

// reclaimed returns how long a class waited for slots that it had lent, if the latest grant ended
// that wait. The wait ends when the class has its nominal share again or has nothing left to run.
func (ws *waitStats) reclaimed(c cell.Class) time.Duration {
	i, b := c.Index(), &ws.bulkheads
	took := ws.reclaiming[i]
	if took == 0 {
		return 0
	}
	if b.used[i] < b.nominal[i] && b.used[1-i] > b.nominal[1-i] {
		for sets := ws.lending.ready[i]; sets != 0; sets &= sets - 1 {
			if ws.turns.Waiting(c, first(sets)) > 0 {
				return 0
			}
		}
	}

	ws.reclaiming[i] = 0
	return took
}
