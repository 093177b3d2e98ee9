package sched

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sharing"
)

// OfferID identifies an open offer set: a set of operations that workers of one group offer.
type OfferID drr.SetID

// OffersMax limits the distinct offer sets among live workers. Open rejects further ones.
const OffersMax = 64

// offers holds the open offer sets and the known operations.
type offers struct {
	sets       [OffersMax]*offer
	live       uint64   // sets with workers
	grouped    uint64   // sets whose workers belong to a group
	groups     []uint64 // each group's sets, at its number - 1; grows on demand
	operations map[cell.Operation]*operation
	clock      uint64 // counts calls of Open, for LRU eviction

	// prefixed holds the sets with prefixes, and sweepAt is the number of known operations at which
	// forgetIdleMatches runs next.
	prefixed uint64
	sweepAt  int

	// opening holds the sets that queues are still entering, from which nothing is granted. closing
	// is the subset that replaces an evicted set which queues are still leaving.
	opening, closing uint64
	refiling         fifoQueue[*operation] // operations whose queues have yet to move
}

// offer is an open offer set. It outlives its last worker, with the tenants' accounts in it, until
// its ID is needed for another set.
type offer struct {
	key        string
	group      cell.WorkerGroup
	operations []*operation     // those that it names, and the known ones that its prefixes cover
	prefixes   []cell.Operation // sorted
	exclusions []cell.Operation // sorted
	workers    int
	last       uint64        // the clock at its last Open
	pools      [3]workerPool // its workers, by the classes that they accept
	// ranks records which rotations are open, by their highest rank.
	ranks [rankLimited]bool
	ahead bool // its aheadRotation is open

	shared sharedPool
}

// Open registers one worker and returns its offer set. The operations must be sorted and distinct,
// and may include prefixes. The set serves the tenants whose shuffle shard contains group or, if
// group is 0, the tenants without a shard. Groups do not apply under FIFO.
//
// Open returns a *cell.LimitError if OffersMax other sets have live workers. Workers that differ
// only in their group use separate sets. If hundreds of tenants are waiting for a new set, Next
// grants nothing from it until all have entered, so call again at the times that Wake returns.
func (s *Scheduler) Open(operations []cell.Operation, group cell.WorkerGroup) (OfferID, error) {
	return s.open(operations, group, 0)
}

func (s *Scheduler) open(
	operations []cell.Operation, group cell.WorkerGroup, pool sharing.PoolID,
) (OfferID, error) {
	if s.fifoTenant != nil {
		group = 0
	}
	s.offers.clock++
	key := fmt.Sprintf("%d%q%d", group, operations, pool)
	i, known := s.offers.find(key)
	if i < 0 {
		return 0, &cell.LimitError{
			Limit: "offer_sets_max", Scope: cell.ScopeCell, Value: OffersMax + 1, Bound: OffersMax,
			RetryAfter: 5 * time.Second,
			Remedy: "have workers offer the same operations, or use fewer distinct sets of " +
				"operations and fewer groups",
		}
	}
	if !known {
		s.evictOffer(i)
		s.openAt(i, key, operations, group)
	}
	o := s.offers.sets[i]
	o.workers++
	o.last = s.offers.clock
	s.offers.live |= 1 << i
	return OfferID(i), nil
}

// Opening reports whether an offer set grants nothing yet because queues are still entering it.
func (qy Query) Opening(id OfferID) bool { return qy.s.offers.opening>>id&1 == 1 }

// find returns the index of the offer set with the given key. For a new key it returns a free
// index, or else that of the least recently opened set without workers, or else -1.
func (o *offers) find(key string) (at int, known bool) {
	at = -1
	for i, x := range o.sets {
		switch {
		case x == nil:
			if at < 0 || o.sets[at] != nil {
				at = i
			}
		case x.key == key:
			return i, true
		case x.workers == 0 && (at < 0 || o.sets[at] != nil && x.last < o.sets[at].last):
			at = i
		}
	}
	return at, false
}

// Leave unregisters one worker of the offer set.
func (s *Scheduler) Leave(id OfferID) {
	o := s.offers.sets[id]
	if o == nil || o.workers == 0 {
		return
	}
	s.upkeep.observe() // while its offer still counts
	o.workers--
	if o.workers == 0 {
		s.offers.live &^= 1 << id
	}
}

// Change moves a worker from one offer set to another, as Leave and Open do. After an error, the
// worker is still in the old set.
func (s *Scheduler) Change(from OfferID, operations []cell.Operation, group cell.WorkerGroup) (OfferID, error) {
	s.Leave(from)
	to, err := s.Open(operations, group)
	if err != nil {
		s.offers.sets[from].workers++ // the set had other workers, or Open would have evicted it
	}
	return to, err
}

func (s *Scheduler) openAt(i int, key string, operations []cell.Operation, group cell.WorkerGroup) {
	must(s.turns.OpenSet(drr.SetID(i)))
	o := &offer{key: key, group: group}
	s.offers.sets[i] = o
	s.offers.assign(i, group)
	s.offers.opening |= 1 << i
	s.lending.begin(i)
	for _, name := range operations {
		if name.IsExclusion() {
			o.exclusions = append(o.exclusions, cell.Operation(strings.Clone(string(name))))
			continue
		}
		if name.IsPrefix() {
			o.prefixes = append(o.prefixes, cell.Operation(strings.Clone(string(name))))
			continue
		}
		op := s.operation(name)
		op.sets |= 1 << i
		o.operations = append(o.operations, op)
	}
	if len(o.prefixes) > 0 {
		s.offers.matchKnown(i)
	}

	if s.offers.closing>>i&1 == 0 {
		for _, op := range o.operations {
			s.upkeep.refileLater(op)
		}
	}
	s.upkeep.refileSome()
}

// evictOffer frees the index of an offer set without workers, for openAt.
func (s *Scheduler) evictOffer(i int) {
	o := s.offers.sets[i]
	if o == nil {
		return
	}
	s.offers.closing |= 1 << i
	s.shared.sets &^= 1 << i
	s.offers.prefixed &^= 1 << i
	for _, op := range o.operations {
		op.sets &^= 1 << i
		op.byPrefix &^= 1 << i
		s.upkeep.refileLater(op)
		s.forgetOperation(op)
	}
	s.offers.unassign(i, o.group)
}

// known returns an operation's record, or an unregistered one with only the name.
func (o *offers) known(name cell.Operation) *operation {
	if op := o.operations[name]; op != nil {
		return op
	}
	return &operation{name: name}
}

// present returns the current record of op, or nil. op itself may have been dropped since it was
// looked up.
func (o *offers) present(op *operation) *operation {
	if op.known {
		return op
	}
	return o.operations[op.name]
}

// latest is like present, but returns op instead of nil.
func (o *offers) latest(op *operation) *operation { return cmp.Or(o.present(op), op) }

// first returns the lowest set in a non-empty bitmap.
func first(sets uint64) drr.SetID { return drr.SetID(bits.TrailingZeros64(sets)) }

// SortOperations sorts and deduplicates operations, as Open requires.
func SortOperations(operations []cell.Operation) []cell.Operation {
	slices.Sort(operations)
	return slices.Compact(operations)
}

// any returns the first open offer set, or 0 if there is none.
func (o *offers) any() OfferID {
	for i, x := range o.sets {
		if x != nil {
			return OfferID(i)
		}
	}
	return 0
}
