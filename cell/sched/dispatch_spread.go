package sched

import "github.com/fairlead/fairlead/cell/sched/headroom"

// ShortOfFloor reports whether large tenants hold a greater part of a worker's slots than of its
// peers'. Their long jobs should then go to a peer, or the floor would gather on a few workers and
// be gone when those stop.
func (qy Query) ShortOfFloor(offer OfferID, classes [2]bool, w Worker) bool {
	c := qy.s.workerPoolOf(offer, classes)
	if c == nil || c.occupied.large == 0 || c.occupied.long == 0 {
		return false
	}
	return c.byWorker[w].large*c.slots > c.occupied.large*w.Slots
}

// isLongBulk reports whether a waiting job belongs to a flood, and would keep its slot for long.
func (dp *dispatcher) isLongBulk(j *job) bool {
	q := j.group.queue
	return q.rank >= headroom.Bulk && !dp.expectShort(j.owner, q.operation)
}
