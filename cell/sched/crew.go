package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Worker names who asks for a job. The zero value is a worker of whom nothing is known.
type Worker struct {
	Name  string
	Slots int64
}

// occupied returns how many slots so many of the worker's leases take.
func (w Worker) occupied(leases int64) int64 {
	if w == (Worker{}) {
		return leases
	}
	return min(leases, w.Slots)
}

// crew is the workers of an offer set that take jobs of the same classes.
type crew struct {
	offer       OfferID
	classes     uint8 // a bit for each by cell.Class.Index
	slots, room int64 // live slots, and those with what the workers may hold beyond them
	held        int64 // leases
	// longs is the slots that leases longer than each tier's take, and longsBy those leases by
	// worker. What a worker has prefetched takes none of another's slots: if it counted, one that
	// died with a full window would stop the operation on all others until its leases ran out.
	longs   [tiers]int64
	longsBy map[Worker][tiers]int64
	refuses uint8 // how many of the greatest lengths they are not given now
	// kept is how many slots are kept for each tier's jobs, shorts the leases of each class that are
	// no longer than a tier's, and latest whose job was granted last, by cell.Class.Index.
	kept   [tiers]int64
	shorts [2][tiers]int64
	latest int
	// vacated is how many places have come free and were not given to anybody since, the last of
	// them at vacatedAt.
	vacated   int64
	vacatedAt cell.Instant
}

// askedWithin is how long a place that came free counts as about to be filled: its worker asks for
// the next job within milliseconds, unless it is stopping.
const askedWithin = time.Second

// takes reports whether the workers take jobs of a class.
func (c *crew) takes(class int) bool { return c.classes>>class&1 == 1 }

// crewOf returns the workers of an offer set that take these classes; nil when the set is not open,
// or they take none.
func (s *Scheduler) crewOf(id OfferID, classes [2]bool) *crew {
	bits := uint8(0)
	for i, takes := range classes {
		if takes {
			bits |= 1 << i
		}
	}
	o := s.offers.sets[id]
	if o == nil || bits == 0 {
		return nil
	}
	c := &o.crews[bits-1]
	c.offer, c.classes = id, bits
	return c
}

// Staff says that workers of an offer set that take these classes have so many slots more than
// before, and so much room more, slots and what they may hold beyond them; fewer when negative.
// [Scheduler.Resize] has the totals, in which workers count too that have yet to say what they
// offer.
func (s *Scheduler) Staff(id OfferID, classes [2]bool, slots, room int64) {
	if c := s.crewOf(id, classes); c != nil {
		c.slots += slots
		c.room += room
		s.keep.stale = true
	}
}

// admits returns the greatest length of jobs that the workers are given now.
func (c *crew) admits() length { return long - length(c.refuses) }

// board counts a lease among those of a crew, which may be nil, and no more among those of the one
// before.
func (s *Scheduler) board(le *lease, c *crew) {
	if old := le.crew; old != nil {
		old.held--
		old.vacated++
		old.vacatedAt = s.now
		s.weigh(le, -1)
	}
	if le.crew = c; c != nil {
		c.held++
		c.vacated = max(0, c.vacated-1)
		s.weigh(le, 1)
	}
}

// weigh counts a lease among the short and the long ones of its crew, or not any more.
func (s *Scheduler) weigh(le *lease, by int64) {
	if le.crew == nil {
		return
	}
	for tier := int(le.length); tier < tiers; tier++ {
		le.crew.shorts[le.class()][tier] += by
	}
	if le.length == quick {
		return
	}
	c, w := le.crew, le.worker
	n := c.longsBy[w]
	for tier := range le.length {
		c.longs[tier] += w.occupied(n[tier]+by) - w.occupied(n[tier])
		n[tier] += by
	}
	if c.longsBy == nil {
		c.longsBy = map[Worker][tiers]int64{}
	}
	if c.longsBy[w] = n; n == [tiers]int64{} {
		delete(c.longsBy, w)
	}
	s.keep.stale = true
}

// vacant returns how many places have just come free that jobs of the class will fill without
// anybody's stopping for them, and until when they count as such.
func (s *Scheduler) vacant(class int) (int64, cell.Instant) {
	n, until := int64(0), cell.Instant(0)
	for sets := s.lending.ready[class]; sets != 0; sets &= sets - 1 {
		o := s.offers.sets[first(sets)]
		for i := range o.crews {
			c := &o.crews[i]
			end := c.vacatedAt.Add(askedWithin)
			if free := min(c.vacated, c.room-c.held); c.takes(class) && free > 0 && end > s.now {
				n += free
				until = sooner(until, end)
			}
		}
	}
	return n, until
}
