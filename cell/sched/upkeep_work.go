package sched

import "github.com/fairlead/fairlead/cell/sched/drr"

// workBudget counts the steps left at the current instant for work that grows with the number of
// tenants. The remaining work waits until time advances, which Wake requests. The limit is per
// instant and not per call, because the leader makes hundreds of calls for one log entry, all at
// the same instant and with the cell's lock held.
type workBudget struct {
	refiled    int // queues that enter or leave an offer set
	classified int // queues reclassified after their operation's rank changed
	filled     int // lanes that join a rotation of short jobs
	moved      int // key groups that earlier calls left to be woken or put to sleep
	attributed int // queues updated after their budget became tight, relaxed or retired
}

// newWorkBudget returns the steps allowed per instant. Each kind takes a fraction of a millisecond,
// and has its own limit so that none starves another.
func newWorkBudget() workBudget {
	return workBudget{refiled: 128, classified: 512, filled: 512, moved: 1024, attributed: 512}
}

// refileLater notes that an operation's offer sets have changed.
func (up *upkeep) refileLater(op *operation) {
	op.refiled = 0
	if !op.refiling {
		op.refiling = true
		up.offers.refiling.push(op)
	}
}

// refileSome continues opening offer sets. Queues first leave the sets that are being replaced, and
// then enter the new ones in the order in which they began to wait.
func (up *upkeep) refileSome() {
	x := &up.offers
	for x.opening != 0 {
		switch {
		case x.refiling.len() > 0:
			if !up.refileQueues(x.refiling.items[x.refiling.from]) {
				return
			}
			op := x.refiling.pop()
			op.refiling, op.refiled = false, 0
		case x.closing != 0:
			up.takeOver(first(x.closing))
		default:
			x.opening = 0
		}
	}
}

// refileQueues updates the operation's queues within the work budget, and reports whether it
// finished.
func (up *upkeep) refileQueues(op *operation) bool {
	for ; op.refiled < len(op.queues); op.refiled++ {
		if up.work.refiled == 0 {
			return false
		}
		up.work.refiled--
		q := op.queues[op.refiled]
		up.waitlists.sendBack(q)
		up.ranks.refile(q)
		up.stats.reattach(q)
	}
	return true
}

// takeOver assigns a set ID to its new offer set, once every queue has left the old one.
func (up *upkeep) takeOver(set drr.SetID) {
	for l := range rankLimited + 1 {
		up.turns.CloseSet(rotation(set, l))
	}
	up.turns.CloseSet(aheadRotation(set))
	must(up.turns.OpenSet(set))
	up.offers.closing &^= 1 << set
	up.headroom.invalidate() // no rank rotation could be opened in the meantime
	for _, op := range up.offers.sets[set].operations {
		up.refileLater(op)
	}
}
