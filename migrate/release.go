package migrate

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// After the rollback window, the source releases its copy. An abort, a reversal and a new attempt
// remove the target's copy in the same way: a tombstone first, then the data.

// WipeAt returns when a draining migration starts to remove the source's data.
func (r *Record) WipeAt(cfg Config) cell.Instant {
	return r.Entered.Add(r.Options.WipeDelay(cfg.WipeDelay))
}

// draining removes the source's data after a delay.
func (pl *planner) draining() {
	wipeAt := pl.r.WipeAt(pl.cfg)
	if !pl.lookedSince(pl.r.Target) {
		// If the target is lost, the source's copy is all that is left.
		pl.waitFor(0, fmt.Sprintf("%s to respond before the source's data is removed", pl.r.Target))
		return
	}

	done := pl.lookedSince(pl.r.Source)
	for _, c := range pl.r.Order {
		l, src, dst := pl.lane(c), pl.seen(pl.r.Source, c), pl.seen(pl.r.Target, c)
		if dst.Tracked {
			pl.untrack(pl.r.Target, c)
		}
		if dst.Tracked || !pl.ownerServes(c) {
			done = false
		}

		switch {
		case !src.Known:
		case src.Mode != cell.ModeTombstone:
			pl.do(SetMode{
				Cell: pl.r.Source, Class: c, Mode: cell.ModeTombstone, Epoch: l.Epoch,
				Share: pl.share(c),
			})
			done = false
		case src.holds() && pl.now >= wipeAt:
			pl.do(Wipe{Cell: pl.r.Source, Class: c})
			done = false
		case src.holds():
			done = false
		}
	}

	switch {
	case done:
		pl.propose(Event{Kind: EventEnd, Why: "the tenant's data was removed from the source"})
	case pl.now < wipeAt:
		pl.waitFor(wipeAt, "the delay before the source's data is removed")
	default:
		pl.waitFor(0, "the source's data to be removed")
	}
}

// sweep removes what is at the target of a class that is not served there, and reports whether
// nothing is left.
func (pl *planner) sweep(c cell.Class) bool {
	s := pl.seen(pl.r.Target, c)
	switch {
	case !s.leftover(): // a gate reports a lane that is in use
		return true
	case s.Mode == cell.ModeOpen:
		pl.do(SetMode{
			Cell: pl.r.Target, Class: c, Mode: cell.ModeFenced, Epoch: pl.tombstoneEpoch(c, s),
		})
		return false
	case s.Mode != cell.ModeTombstone:
		pl.do(SetMode{
			Cell: pl.r.Target, Class: c, Mode: cell.ModeTombstone, Epoch: pl.tombstoneEpoch(c, s),
		})
		return false
	default:
		pl.do(Wipe{Cell: pl.r.Target, Class: c})
		return false
	}
}

// tombstoneEpoch returns the epoch for a tombstone at the target. It is at least that of any late
// call from this migration, and above that of another migration. If no gateway was ever routed to
// the target, it is also at least the policy's epoch, so that a late policy push cannot open the
// lane. Otherwise the epoch identifies the lane's current location.
func (pl *planner) tombstoneEpoch(c cell.Class, s *LaneSeen) cell.Epoch {
	l := pl.lane(c)
	e := max(s.Epoch, l.Staged, l.Epoch)
	if l.Phase == AtSource {
		e = max(e, pl.o.Target.PolicyEpoch)
	}
	if !pl.setByAttempt(s) && e == s.Epoch {
		e++
	}
	return e
}
