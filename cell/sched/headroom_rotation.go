package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// While a worker's slots are held, it receives jobs from a separate rotation. Removing backlogs
// from the main rotation instead would cost them their position.

// rotation returns the ID of the rotation for an offer set's jobs of rank up to l.
func rotation(set drr.SetID, l headroom.Rank) drr.SetID {
	if l == rankLimited {
		return set
	}
	return set + OffersMax*drr.SetID(l+1)
}

// openRank opens an offer set's rotation up to a rank, which later calls fill incrementally. It
// lasts as long as the set. Most cells never need one.
func (s *Scheduler) openRank(set drr.SetID, l headroom.Rank) {
	o := s.offers.sets[set]
	if o.ranks[l] || s.offers.closing>>set&1 == 1 {
		return
	}
	o.ranks[l] = true
	s.openRotation(set, rotation(set, l))
}

// aheadRotation returns the ID of the rotation for an offer set's lanes that go ahead of floods.
func aheadRotation(set drr.SetID) drr.SetID { return set + OffersMax*drr.SetID(rankLimited+1) }

// turnAhead picks a lane that goes ahead of the offer set's floods, and its job of rank up to
// admits. The job is nil if there is none.
//
// The other rotations charge a job's whole run time at its start. The second job of a burst would
// wait there until every flood had used as much, however far its tenant is below its share.
func (s *Scheduler) turnAhead(
	c cell.Class, set drr.SetID, admits headroom.Rank,
) (tree.Pick[*tenant], *job) {
	if s.headroom.waiting[set].Held == 0 || s.turns.Waiting(c, set) < 2 {
		return tree.Pick[*tenant]{}, nil
	}

	o := s.offers.sets[set]
	if !o.ahead {
		o.ahead = true
		s.openRotation(set, aheadRotation(set))
	}

	pick, ok := s.turns.Next(s.now, c, aheadRotation(set))
	if !ok {
		return pick, nil
	}
	return pick, s.nextOf(pick.Lane.Value.lanes[c.Index()], set, admits)
}

// openRotation opens one of an offer set's further rotations, and begins to fill it.
func (s *Scheduler) openRotation(set, id drr.SetID) {
	must(s.turns.OpenSet(id))
	o := s.offers.sets[set]
	left := [2]int{len(s.runnable.lanes[0]), len(s.runnable.lanes[1])}
	s.headroom.filling.push(filling{o, set, left})
	s.fillRotations()
}

// filling is a rank rotation that the first left lanes of runnable have yet to join.
type filling struct {
	offer *offer
	set   drr.SetID
	left  [2]int
}

// fillRotations adds lanes to newly opened rotations within the work budget. Like catchUp, it iterates
// backwards.
func (s *Scheduler) fillRotations() {
	k, n := &s.headroom, &s.work.filled
	for k.filling.len() > 0 && *n > 0 {
		x := &k.filling.items[k.filling.from]
		gone := s.offers.sets[x.set] != x.offer
		for i := range x.left {
			lanes := s.runnable.lanes[i]
			for x.left[i] = min(x.left[i], len(lanes)); x.left[i] > 0 && *n > 0 && !gone; *n-- {
				x.left[i]--
				s.refresh(lanes[x.left[i]], x.set)
			}
		}
		if gone || x.left == [2]int{} {
			k.filling.pop()
		}
	}
}

// refresh keeps a lane in an offer set's rank rotations exactly while it has a runnable job of
// such a rank.
func (s *Scheduler) refresh(l *lane, set drr.SetID) {
	o := s.offers.sets[set]
	switch {
	case !o.ahead:
	case l.access.Ahead && l.active>>set&1 == 1:
		s.turns.Activate(l.node(), aheadRotation(set))
	default:
		s.turns.Deactivate(l.node(), aheadRotation(set))
	}

	for i, open := range o.ranks {
		switch {
		case !open:
		case l.active>>set&1 == 1 && l.best(set, o.operations, headroom.Rank(i)) != nil:
			s.turns.Activate(l.node(), rotation(set, headroom.Rank(i)))
		default:
			s.turns.Deactivate(l.node(), rotation(set, headroom.Rank(i)))
		}
	}
}
