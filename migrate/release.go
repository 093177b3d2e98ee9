package migrate

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// After the rollback window, the source releases its copy. An abort, a reversal and a new attempt
// remove the target's copy in the same way: a tombstone first, then the data.

// draining removes the source's data after a delay.
func (d *planner) draining() {
	wipeAt := d.r.Entered.Add(d.r.Options.WipeDelay(d.cfg.WipeDelay))
	if !d.lookedSince(d.r.Target) { // if the target is lost, the source's copy is all that is left
		d.waitFor(0, fmt.Sprintf("%s to respond before the source's data is removed", d.r.Target))
		return
	}
	done := d.lookedSince(d.r.Source)
	for _, c := range d.r.Order {
		l, src, dst := d.lane(c), d.seen(d.r.Source, c), d.seen(d.r.Target, c)
		if dst.Tracked {
			d.untrack(d.r.Target, c)
		}
		if dst.Tracked || !d.atHome(c) {
			done = false
		}
		switch {
		case !src.Known:
		case src.Mode != cell.ModeTombstone:
			d.do(SetMode{
				Cell: d.r.Source, Class: c, Mode: cell.ModeTombstone, Epoch: l.Epoch,
				Share: d.share(c),
			})
			done = false
		case src.holds() && d.now >= wipeAt:
			d.do(Wipe{Cell: d.r.Source, Class: c})
			done = false
		case src.holds():
			done = false
		}
	}
	switch {
	case done:
		d.propose(Event{Kind: EventEnd, Why: "the tenant's data was removed from the source"})
	case d.now < wipeAt:
		d.waitFor(wipeAt, "the delay before the source's data is removed")
	default:
		d.waitFor(0, "the source's data to be removed")
	}
}

// sweep removes what is at the target of a class that is not served there, and reports whether
// nothing is left.
func (d *planner) sweep(c cell.Class) bool {
	s := d.seen(d.r.Target, c)
	switch {
	case !s.leftover(): // a gate reports a lane that is in use
		return true
	case s.Mode == cell.ModeOpen:
		d.do(SetMode{Cell: d.r.Target, Class: c, Mode: cell.ModeFenced, Epoch: d.tombstoneEpoch(c, s)})
		return false
	case s.Mode != cell.ModeTombstone:
		d.do(SetMode{Cell: d.r.Target, Class: c, Mode: cell.ModeTombstone, Epoch: d.tombstoneEpoch(c, s)})
		return false
	default:
		d.do(Wipe{Cell: d.r.Target, Class: c})
		return false
	}
}

// tombstoneEpoch returns the epoch for a tombstone at the target. It is at least that of any late
// call from this migration, and above that of another migration. If no gateway was ever routed to
// the target, it is also at least the policy's epoch, so that a late policy push cannot open the
// lane. Otherwise the epoch identifies the lane's current location.
func (d *planner) tombstoneEpoch(c cell.Class, s *LaneSeen) cell.Epoch {
	l := d.lane(c)
	e := max(s.Epoch, l.Staged, l.Epoch)
	if l.Phase == AtSource {
		e = max(e, d.o.Target.PolicyEpoch)
	}
	if !d.ours(s) && e == s.Epoch {
		e++
	}
	return e
}
