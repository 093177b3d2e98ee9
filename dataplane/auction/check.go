package auction

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// Check verifies that the indexes and sums agree with the workers and their turns. It returns the
// violations, or nil. It walks the whole board, and changes no later decision.
func (b *Board) Check(now cell.Instant) error {
	var faults []error
	for _, p := range b.pools {
		faults = append(faults, p.checkIndex(), b.checkPool(now, p))
		for _, w := range p.workers {
			faults = append(faults, b.checkFiling(now, w), b.checkSkipped(now, w))
		}
	}
	return errors.Join(faults...)
}

// checkIndex verifies that the groups hold exactly the pool's workers that are filed, in order.
func (p *pool) checkIndex() error {
	var members int
	var vacant, slots int64
	for _, w := range p.workers {
		slots += w.listed
		members += len(w.members)
		if len(w.members) > 0 {
			vacant += max(0, w.traits.free)
		}
	}
	if slots != p.listed {
		return fmt.Errorf("the pool counts %d listed slots, not %d", p.listed, slots)
	}

	for _, v := range append([]*view{&p.index.strangers}, p.index.views...) {
		seen := map[traits]bool{}
		for at, g := range v.groups {
			misplaced := func(m *member) bool {
				return m.group != g || m.joined != m.worker.joined || m.worker.pool != p ||
					!g.members.InOrder(m)
			}
			listed := g.view == v && g.at == at && v.digests[at] == g.digest()
			if !listed || seen[g.traits] || len(g.members) == 0 ||
				slices.ContainsFunc(g.members, misplaced) {
				return fmt.Errorf("pool %d: the group %+v is inconsistent", p.id, g.traits)
			}
			seen[g.traits] = true
			members -= len(g.members)
		}
	}

	if members != 0 || vacant != p.index.vacant {
		return fmt.Errorf("pool %d: %d members are in no group, and %d free slots are counted as %d",
			p.id, members, vacant, p.index.vacant)
	}
	return nil
}

// checkFiling verifies that a worker is in the right groups, unless it is due to be filed again.
func (b *Board) checkFiling(now cell.Instant, w *worker) error {
	ix := &w.pool.index
	if (w.changed && slices.Contains(ix.changed, w)) || (ix.expiring.Has(w) && w.expires <= now) {
		return nil
	}

	want := map[*source]traits{}
	if _, room := w.capacity(now); room > 0 && b.inService(now, w) {
		holdings := w.appendHoldings(nil)
		want[nil] = w.traitsAsStranger(now, holdings)
		for _, h := range holdings {
			want[h.source] = want[nil].servingCell(h)
		}
	}
	if len(w.members) != len(want) {
		return fmt.Errorf("worker %s is in %d groups, not %d", w.Session, len(w.members), len(want))
	}

	awaitsRecount := slices.ContainsFunc(w.members, func(m *member) bool {
		v := m.group.view
		return v.source != nil && v.edition != v.source.edition
	})
	for _, m := range w.members {
		filed, current := m.group.traits, want[m.group.view.source]
		if awaitsRecount {
			filed.large, filed.heldLarge = current.large, current.heldLarge
		}
		if filed != current {
			return fmt.Errorf("worker %s is filed as %+v, not %+v", w.Session, filed, current)
		}
	}
	return nil
}

// checkSkipped verifies that ticks and rounds skip a worker only if they have nothing to do for it.
func (b *Board) checkSkipped(now cell.Instant, w *worker) error {
	if slots := b.slotsToList(now, w); now < w.reviewAt && slots != w.listed {
		return fmt.Errorf("worker %s stays listed with %d slots, not %d", w.Session, w.listed, slots)
	}

	due := func(s *source) bool {
		return s.downSince != 0 || (s.wasResponsive && w.mayCheck(now, s))
	}
	changed, doubts := b.doubters.all[w]
	if doubts && !changed && slices.ContainsFunc(w.doubted, due) {
		return fmt.Errorf("worker %s misses a check", w.Session)
	}
	return nil
}

// checkPool verifies that rounds visit a pool that has bids, and the sums of its turns.
func (b *Board) checkPool(now cell.Instant, p *pool) error {
	t := b.totals[p.id]
	if t == nil {
		return nil
	}
	if len(t.bids) > 0 && !slices.Contains(b.bidding, p) {
		return fmt.Errorf("pool %d has bids that no round visits", p.id)
	}

	var starting headroom.Use
	var inflow int64
	for _, w := range b.workers { // order-free: sums
		for _, turn := range w.turns {
			if turn.total != t {
				continue
			}
			inflow += turn.small
			if turn.reserves(now) {
				starting = starting.Plus(turn.taking)
			}
		}
	}

	if counted := t.flights.starting(now, nil); counted != starting || t.flights.inflow != inflow {
		return fmt.Errorf("pool %d: its turns take %+v with an inflow of %d, not %+v and %d",
			p.id, starting, inflow, counted, t.flights.inflow)
	}
	return nil
}
