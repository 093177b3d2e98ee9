package leader

import (
	"cmp"
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
)

// Coverage records which operations the live workers offer, at one moment.
type Coverage struct {
	sets [2]uint64 // the offer sets that have slots, by cell.Class.Index
	own  map[cell.TenantID][]*session
}

// Coverage returns the current coverage, in a time that is proportional to the number of workers.
func (q *Query) Coverage(now cell.Instant) *Coverage {
	c := &Coverage{own: map[cell.TenantID][]*session{}}
	for _, s := range q.sessions.byID { // order-free: sets
		switch {
		case s.gone(now):
		case s.private():
			c.own[s.id.Tenant] = append(c.own[s.id.Tenant], s)
		case s.offered:
			for i, takes := range s.classes {
				if takes {
					c.sets[i] |= 1 << s.offer
				}
			}
		}
	}
	return c
}

// hasOwnWorker reports whether one of a tenant's own workers can run an operation in a lane.
func (c *Coverage) hasOwnWorker(id cell.Lane, operation cell.Operation) bool {
	return slices.ContainsFunc(c.own[id.Tenant], func(s *session) bool {
		return cell.Offers(s.operations, operation) && s.classes[id.Class.Index()]
	})
}

// Unserved yields a lane's waiting jobs that no worker can run, by operation.
func (q *Query) Unserved(now cell.Instant, c *Coverage, id cell.Lane) iter.Seq[sched.Unserved] {
	return func(yield func(sched.Unserved) bool) {
		for u := range q.core.sched.Query().Unserved(now, id, c.sets[id.Class.Index()]) {
			if !c.hasOwnWorker(id, u.Operation) && !yield(u) {
				return
			}
		}
	}
}

// OnlyUnknownOperations reports whether a lane has operations that no worker offers, and all of them
// may be misspelled.
func (q *Query) OnlyUnknownOperations(id cell.Lane) bool {
	_, unknown := q.core.sched.Query().Unoffered(id)
	return unknown
}

// HasUnserved reports whether a tenant has waiting jobs that no worker can run.
func (q *Query) HasUnserved(now cell.Instant, c *Coverage, tenant cell.TenantID) bool {
	for _, class := range cell.Classes() {
		for range q.Unserved(now, c, cell.Lane{Tenant: tenant, Class: class}) {
			return true
		}
	}
	return false
}

// sampleOffers returns the slots of each set of operations, or nothing if there is only one set. It
// also returns the bits of all sets.
func (q *Query) sampleOffers(now cell.Instant) (offers []measure.Offer, open uint64) {
	var byID [sched.OffersMax]measure.Offer
	for _, s := range q.sessions.byID { // order-free: sums
		if !s.offered || s.private() {
			continue
		}

		o := &byID[s.offer]
		o.Bit = 1 << s.offer
		open |= o.Bit
		if !s.gone(now) {
			o.Slots += s.slots
		}
		if s.silent(now) {
			o.Silent += s.slots
		}
		if s.stalled(now) {
			o.Stalled += s.slots
		}
	}

	if open&(open-1) == 0 {
		return nil, open
	}

	for id, o := range byID {
		if o.Bit != 0 {
			o.Away = min(o.Slots, q.awayIn(o.Bit))
			o.Slots -= o.Away
			o.Overlaps = q.core.sched.Query().Overlaps(sched.OfferID(id)) & open
			offers = append(offers, o)
		}
	}
	return offers, open
}

// offersOf returns the offer sets of a lane's main operation. See [measure.LaneSample].
func (q *Query) offersOf(id cell.Lane, operations []measure.OperationJobs) uint64 {
	if sets, waits := q.core.sched.Query().WaitingSets(id); waits || len(operations) == 0 {
		return sets
	}
	most := slices.MaxFunc(operations, func(a, b measure.OperationJobs) int {
		return cmp.Compare(a.Jobs, b.Jobs)
	})
	return q.core.sched.Query().OfferSets(most.Operation)
}
