package migrate

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Step 1, shadow: the target builds a copy of each lane and follows its changes, while the source
// keeps serving. The step ends when the copy is current and both cells agree on its digest.

// admitted removes the data of earlier attempts, then continues with an epoch higher than any that
// the cells have seen.
func (d *planner) admitted() {
	clean := true
	for _, c := range d.r.Order {
		if d.r.Attempt == 1 && d.seen(d.r.Target, c).leftover() {
			d.giveUp(HoldBroken, fmt.Sprintf("%s has leftover data of %s, which is removed first",
				d.r.Target, c))
			return
		}
		if !d.sweep(c) {
			clean = false
		}
		if d.r.Attempt > 1 && d.seen(d.r.Source, c).Tracked {
			d.untrack(d.r.Source, c)
			clean = false
		}
	}
	if until := d.retryAt(); d.now < until {
		d.waitFor(until, "the next attempt")
		return
	}
	if !clean {
		d.waitFor(0, "the data of an earlier attempt to be removed")
		return
	}
	e := Event{Kind: EventPass}
	for i := range e.Floor {
		e.Floor[i] = max(d.o.Source.Lanes[i].Epoch, d.o.Target.Lanes[i].Epoch)
	}
	d.pass(d.gates(), e)
}

// retryAt returns when the next attempt may begin. The first retry is immediate, and later ones
// back off.
func (d *planner) retryAt() cell.Instant {
	if d.r.Retries < 2 {
		return 0
	}
	return d.r.Entered.Add(d.cfg.FenceDelay << min(d.r.Retries-2, doublingsMax))
}

// doublingsMax bounds how often a delay is doubled.
const doublingsMax = 6

// provisioned stages the target's lanes, tracks the source's, and tests both logs.
func (d *planner) provisioned() {
	for _, c := range d.r.Order {
		l, src, dst := d.lane(c), d.seen(d.r.Source, c), d.seen(d.r.Target, c)
		switch {
		case d.fills(c, dst):
		case dst.Known && (dst.Epoch >= l.Staged || dst.holds() || dst.Mode != cell.ModeTombstone &&
			dst.Mode != cell.ModeOpen):
			d.giveUp(HoldBroken, fmt.Sprintf("%s cannot be staged at %s", c, d.r.Target))
			return
		default:
			d.do(Stage{Class: c, Epoch: l.Staged})
			if src.Tracked { // possibly for another attempt or migration
				d.do(Track{Cell: d.r.Source, Class: c})
			}
		}
		if !src.Tracked {
			d.do(Track{Cell: d.r.Source, Class: c})
		}
	}
	for _, id := range []cell.ID{d.r.Source, d.r.Target} {
		if d.o.Cell(d.r, id).Proved != d.r.Attempt {
			d.do(Prove{Cell: id})
		}
	}
	d.pass(d.gates(), Event{Kind: EventPass})
}

func (d *planner) catchingUp() {
	gates := d.gates()
	since := max(d.r.Entered, d.r.Resumed, d.o.Stall.advanced)
	if failed(gates, GateLag) && d.now.Sub(since) >= d.cfg.GateTimeout && d.r.Held == "" {
		d.hold(HoldLag, fmt.Sprintf("the copy has not caught up in %s: %s",
			d.cfg.GateTimeout, failing(gates)))
		return
	}
	d.pass(gates, Event{Kind: EventPass})
}

// shadowing compares the copy with the source at the same change, if the lane is idle long enough.
func (d *planner) shadowing() {
	for _, c := range d.r.Order {
		if x := d.comparison(c); x.differs() {
			d.giveUp(HoldDigest, x.text(c, d.r.Source, d.r.Target))
			return
		}
		d.digestUnlessCommon(c)
	}
	d.pass(d.gates(), Event{Kind: EventPass})
}

// common reports whether both digests are known at the same change.
func common(src, dst *LaneSeen) bool {
	return dst.Cursor.Seeded == SeededAll && digested(src, src.Change) && digested(dst, src.Change) &&
		dst.Cursor.Change == src.Change
}

func (d *planner) digestUnlessCommon(c cell.Class) {
	src, dst := d.seen(d.r.Source, c), d.seen(d.r.Target, c)
	if common(src, dst) {
		return
	}
	if !digested(src, src.Change) {
		d.do(Digest{Cell: d.r.Source, Class: c})
	}
	if !digested(dst, dst.Cursor.Change) {
		d.do(Digest{Cell: d.r.Target, Class: c})
	}
}

// ready waits until the gates have passed for ReadyTime and, in manual mode, for the operator.
func (d *planner) ready() {
	gates := d.gates()
	d.keepDigests()
	since := max(d.r.Entered, d.r.Resumed, d.r.GatesAt)
	switch healthy := failing(gates) == ""; {
	case healthy && len(failures(d.r.Gates)) != 0:
		d.keepGates(gates)
	case healthy && d.now.Sub(since) < d.cfg.ReadyTime:
		d.waitFor(since.Add(d.cfg.ReadyTime), "the gates to pass for "+d.cfg.ReadyTime.String())
	case healthy && d.r.Options.Manual && !d.anyAllowed():
		d.waitFor(0, "an operator to switch a class")
	case healthy && d.measuring():
		d.waitFor(d.r.Entered.Add(d.cfg.BaselineMax),
			"baseline statistics from the source to compare the target with")
	default:
		d.pass(gates, Event{Kind: EventPass})
	}
}

// measuring reports whether to keep waiting, up to BaselineMax, for the source's baseline
// statistics. A small tenant is copied before they exist. They matter only if the class will be
// observed long enough for a comparison, and if it has any activity to compare.
func (d *planner) measuring() bool {
	return d.now.Sub(d.r.Entered) < d.cfg.BaselineMax &&
		slices.ContainsFunc(d.r.Order[:], func(c cell.Class) bool {
			h := &d.seen(d.r.Source, c).Health
			idle := h.Known > 0 && h.Windows[0] == HealthWindow{}
			return h.Window > 0 && h.Known < HealthWindows && !idle &&
				d.r.Options.CanaryTime >= HealthWindows*h.Window
		})
}

func (d *planner) anyAllowed() bool {
	return slices.ContainsFunc(d.r.Lanes[:], func(l Lane) bool { return l.Allowed })
}

// lost gives up the attempt if part of the copy is gone, and reports whether it did. It checks only
// classes that are still at the source.
func (d *planner) lost() bool {
	for _, c := range d.unmoved() {
		src, dst := d.seen(d.r.Source, c), d.seen(d.r.Target, c)
		switch {
		case src.Broken:
			d.giveUp(HoldBroken, fmt.Sprintf("%s no longer has changes of %s that the target lacks",
				d.r.Source, c))
		case !d.fills(c, dst):
			d.giveUp(HoldBroken, fmt.Sprintf("%s is no longer staged at %s", c, d.r.Target))
		case !src.Tracked && d.atHome(c):
			d.giveUp(HoldBroken, fmt.Sprintf("%s no longer tracks %s", d.r.Source, c))
		default:
			continue
		}
		return true
	}
	return false
}

// replicate copies each class from its owner to the other cell.
func (d *planner) replicate() {
	for _, c := range d.r.Order {
		l := d.lane(c)
		from := l.Owner
		to := d.r.other(from)
		src, dst := d.seen(from, c), d.seen(to, c)
		if from == d.r.Source && d.r.State > Ramping {
			continue // it stays there
		}
		if !d.fills(c, dst) || !src.Known || !src.Tracked || src.Broken {
			continue
		}
		d.do(Copy{From: from, To: to, Class: c})
		// Nothing was copied yet, so another attempt may own the tracking
		if !src.LagKnown && d.atHome(c) {
			d.do(Track{Cell: from, Class: c})
		}
	}
}
