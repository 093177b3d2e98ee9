package sched

import (
	"math/bits"

	"github.com/fairlead/fairlead/cell"
)

// assign adds a newly opened set to its worker group.
func (o *offers) assign(set int, group cell.WorkerGroup) {
	if group == 0 {
		return
	}
	for len(o.groups) < int(group) {
		o.groups = append(o.groups, 0)
	}
	o.groups[group-1] |= 1 << set
	o.grouped |= 1 << set
}

// unassign undoes assign.
func (o *offers) unassign(set int, group cell.WorkerGroup) {
	if group == 0 {
		return
	}
	o.groups[group-1] &^= 1 << set
	o.grouped &^= 1 << set
}

// of returns the offer sets that serve a shuffle shard. For no shard it returns all sets without a
// group. That includes bits of unopened sets, so callers must intersect the result with open ones.
func (o *offers) of(groups uint64) uint64 {
	if groups == 0 {
		return ^o.grouped
	}
	sets := uint64(0)
	for ; groups != 0; groups &= groups - 1 {
		if g := bits.TrailingZeros64(groups); g < len(o.groups) {
			sets |= o.groups[g]
		}
	}
	return sets
}

// shuffleShard returns the tenant's worker groups, or 0 for none, as under FIFO.
func (l *lane) shuffleShard() uint64 { return l.owner.node.Groups() }

// offersOf returns the offer sets that can run a queue's jobs: those in the tenant's shuffle shard
// that offer the operation. It returns none while the lane is suspended.
func (co *core) offersOf(q *queue) uint64 {
	if q.lane.suspended() {
		return 0
	}
	return q.sets
}

// having returns the offer sets that a queue belongs in.
func (o *offers) having(q *queue) uint64 {
	return q.operation.sets & o.of(q.lane.shuffleShard()) &^ o.closing
}

// setsFor returns the live offer sets that can run a queued job.
func (co *core) setsFor(j *job) uint64 {
	l := j.group.queue.lane
	if l.suspended() {
		return 0
	}
	return j.operation.sets & co.offers.of(l.shuffleShard()) & co.offers.live
}
