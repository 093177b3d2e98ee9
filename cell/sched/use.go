package sched

import (
	"math"

	"github.com/fairlead/fairlead/cell"
)

// ClassUse is what one class may hold and holds.
type ClassUse struct {
	Nominal, Lendable, Used int64
	// Limit is how much it could hold now: its nominal at least, and what it could borrow.
	Limit int64
	// Lent is how much of its nominal the other class has at the moment.
	Lent int64
	// HeldBack is how much more it could hold if the other class did not hold back idle room by its lend_after, and Until when that ends if
	// the other class stays quiet; 0 while it is not.
	HeldBack int64
	Until    cell.Instant
}

// Use returns what a class may hold and holds. Where room is held back from some offer sets only, it counts as held back. It notes what
// waits at the moment, so it is a write like any other: not beside readers.
func (s *Scheduler) Use(c cell.Class) ClassUse {
	s.observe()
	i := c.Index()
	b := &s.bulkheads
	lent, until := true, cell.Instant(0)
	for sets := s.offers.live; sets != 0; sets &= sets - 1 {
		if l, at := s.lends(1-i, first(sets)); !l {
			if lent || at == 0 || until != 0 && at > until {
				until = at
			}
			lent = false
		}
	}
	free := b.room - b.used[1-i]
	u := ClassUse{
		Nominal: b.nominal[i], Lendable: b.lendable(i), Used: b.used[i],
		Limit: max(b.nominal[i], min(b.limit(i, lent), free)),
		Lent:  max(0, min(b.used[1-i]-b.nominal[1-i], b.nominal[i]-b.used[i])),
	}
	if most := max(b.nominal[i], min(b.limit(i, true), free)); most > u.Limit {
		u.HeldBack, u.Until = most-u.Limit, until
	}
	return u
}

// Place is where a waiting job stands.
type Place struct {
	// Position among the jobs of its lane that would run before it, 1 for the next: those that the same workers run, and that no key
	// blocks. Estimated says that it is about that: too many stand before it to count them.
	Position  int64
	Estimated bool
	// Tenants that wait for the same operation in the same class, this one included.
	Tenants int64
	// MayTake says that the bulkhead of the class would let it run, and that no slots are kept from
	// it.
	MayTake bool
}

// Place returns where a job stands that waits; false when it does not. What it takes does not grow with how many jobs wait.
func (s *Scheduler) Place(id cell.JobID) (Place, bool) {
	j := s.job(id)
	if j == nil || !j.waits() {
		return Place{}, false
	}
	s.observe()
	p := Place{Position: 1, Tenants: 1}
	op := s.offers.present(j.operation)
	l := j.owner.lanes[j.class.Index()]
	if j.strand != nil {
		l = j.strand.queue.lane
	}
	hand := uint64(0)
	if l != nil {
		hand = l.hand()
		n, estimated := s.ahead(l, j, op)
		p.Position, p.Estimated = p.Position+n, estimated
	}
	if op == nil || j.owner.aside(j.class.Index(), j.operation.name) {
		return p, true
	}
	for sets := op.sets & s.offers.live & s.offers.of(hand); sets != 0; sets &= sets - 1 {
		set := first(sets)
		p.MayTake = p.MayTake || s.mayTake(j.class.Index(), set) && !s.keptFrom(j, set)
		p.Tenants = max(p.Tenants, int64(s.turns.Waiting(j.class, set)))
	}
	return p, true
}

// headsSeen bounds the strands, and the queues, that Oldest and First look at in a lane: one may have as many as jobs.
const headsSeen = 128

// heads returns jobs that are the next of their strands: the best of the queue that no key blocks, the best of those that each key blocks, and some more
// where there are not many.
func (q *queue) heads() []*job {
	awake := q.awake.some(headsSeen)
	asleep := q.asleep[:min(len(q.asleep), headsSeen)]
	heads := make([]*job, 0, len(awake)+len(asleep))
	for _, st := range awake {
		heads = append(heads, st.head())
	}
	for _, w := range asleep {
		for _, st := range w.strands.some(headsSeen / len(asleep)) {
			heads = append(heads, st.head())
		}
	}
	return heads
}

// heads returns those of the lane's queues.
func (l *lane) heads() []*job {
	var heads []*job
	for _, q := range l.queues[:min(len(l.queues), headsSeen)] {
		if len(heads) < headsSeen {
			heads = append(heads, q.heads()...)
		} else if st := q.awake.first(); st != nil {
			heads = append(heads, st.head())
		}
	}
	return heads
}

// Oldest returns since when the job of a lane waits that has waited for the longest; false when none waits, and under FIFO, where lanes have no
// queues of their own. It looks at some headsSeen jobs, the next to run of each operation and set of keys first: of more it is about that.
func (s *Scheduler) Oldest(id cell.Lane) (cell.Instant, bool) {
	t := s.tenantOf(id.Tenant)
	if t == nil || t.lanes[id.Class.Index()] == nil {
		return 0, false
	}
	oldest := cell.Instant(math.MaxInt64)
	heads := t.lanes[id.Class.Index()].heads()
	for _, head := range heads {
		// Those behind it may have waited for longer: it stands first if it came first, though it was delayed.
		for _, j := range head.strand.jobs.some(1 + headsSeen/len(heads)) {
			oldest = min(oldest, j.since())
		}
	}
	return oldest, true
}

// First returns the job that runs next of those that wait in a lane, whatever workers offer: one that no key blocks, if there is any. It
// returns false when none waits, and under FIFO, where lanes have no queues of their own.
func (s *Scheduler) First(id cell.Lane) (cell.JobID, bool) {
	t := s.tenantOf(id.Tenant)
	if t == nil || t.lanes[id.Class.Index()] == nil {
		return cell.JobID{}, false
	}
	var best *job
	l := t.lanes[id.Class.Index()]
	for _, q := range l.walked() {
		best = q.better(best)
	}
	if best != nil {
		return best.ID, true
	}
	for _, j := range l.heads() {
		if best == nil || j.before(best) {
			best = j
		}
	}
	return best.ID, true
}
