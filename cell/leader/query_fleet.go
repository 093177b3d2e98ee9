package leader

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// PinnedSlots is the total of the platform workers that do not float and have the same offer.
type PinnedSlots struct {
	Operations []cell.Operation
	Classes    [2]bool
	Slots      int64
}

// PinnedSlots returns the slots of the live platform workers that will stay in this cell.
func (q *Query) PinnedSlots(now cell.Instant) []PinnedSlots {
	type key struct {
		offer   sched.OfferID
		classes [2]bool
	}
	sums := map[key]PinnedSlots{}
	for _, s := range q.sessions.byID { // order-free: sums
		if s.pinned() && !s.gone(now) && !s.silent(now) {
			k := key{s.offer, s.classes}
			sums[k] = PinnedSlots{s.operations, s.classes, sums[k].Slots + s.slots}
		}
	}

	return slices.SortedFunc(maps.Values(sums), func(a, b PinnedSlots) int {
		return cmp.Or(slices.Compare(a.Operations, b.Operations), cmp.Compare(a.Slots, b.Slots))
	})
}

// Unpinned reports whether all the slots of [Query.OwnSlots] are known to be floating workers'.
func (q *Query) Unpinned(now cell.Instant) bool {
	for _, s := range q.sessions.byID { // order-free: any session decides
		if !s.floating && !s.private() && s.slots > 0 && !s.gone(now) {
			return false
		}
	}
	return true
}

// LastPinnedPoll returns when a pinned worker last polled this leader, or 0 if none has. Unlike
// [Query.PinnedSlots], it reveals a worker that came and went between two measurements.
func (q *Query) LastPinnedPoll() cell.Instant { return q.sessions.pinnedPoll }

// FleetReport is the part of a cell's demand for workers that needs no statistics.
type FleetReport struct {
	Slots        int64   // that the cell's live platform workers have for its own jobs
	ReservedIdle int64   // see [sched.Scheduler.ReservedIdle]
	Slowed       int64   // the idle slots of floating workers that are slowed
	BatchShare   float64 // the batch class's nominal part of the slots
}

// FleetReport returns the current figures.
func (q *Query) FleetReport(now cell.Instant) FleetReport {
	classes := &q.core.cfg.Sched.Bulkheads
	interactive, batch := classes[0].NominalParts, classes[1].NominalParts
	r := FleetReport{
		ReservedIdle: q.core.sched.ReservedIdle(),
		BatchShare:   float64(batch) / float64(interactive+batch),
	}
	for _, s := range q.sessions.byID { // order-free: a sum
		if s.offered && !s.private() && !s.leaving && !s.gone(now) {
			r.Slots += s.slotsHere()
		}
	}

	r.Slots = max(0, r.Slots-q.SlotsElsewhere())
	_, r.Slowed = q.slowedSlots()
	return r
}
