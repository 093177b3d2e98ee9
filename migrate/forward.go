package migrate

import (
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// forward takes the migration towards its target: state by state, and in ramping class by class.
func (d *planner) forward() {
	if d.unreachable() {
		return
	}
	if !d.looked(d.r.Source) || !d.looked(d.r.Target) {
		d.waitFor(0, "a first response from both cells")
		return
	}
	if d.r.State >= Seeding {
		if d.lost() {
			return
		}
		d.replicate()
	}
	switch d.r.State { //nolint:exhaustive // rest has the others
	case Declared, Seeding:
		d.pass(d.gates(), Event{Kind: EventPass})
	case Admitted:
		d.admitted()
	case Provisioned:
		d.provisioned()
	case CatchingUp:
		d.catchingUp()
	case Shadowing:
		d.shadowing()
	case Ready:
		d.ready()
	case Ramping:
		d.ramping()
	}
}

// lost gives up the attempt if part of the copy is gone, and reports whether it did. It checks only
// classes that are still at the source.
func (d *planner) lost() bool {
	for _, c := range d.unmoved() {
		src, dst := d.seen(d.r.Source, c), d.seen(d.r.Target, c)
		switch {
		case src.Broken:
			d.giveUp(HeldBroken, fmt.Sprintf("%s no longer has changes of %s that the target lacks",
				d.r.Source, c))
		case !d.fills(c, dst):
			d.giveUp(HeldBroken, fmt.Sprintf("%s is no longer staged at %s", c, d.r.Target))
		case !src.Tracked && d.atHome(c):
			d.giveUp(HeldBroken, fmt.Sprintf("%s no longer tracks %s", d.r.Source, c))
		default:
			continue
		}
		return true
	}
	return false
}

// admitted removes the data of earlier attempts, then continues with an epoch higher than any that
// the cells have seen.
func (d *planner) admitted() {
	clean := true
	for _, c := range d.r.Order {
		if d.r.Attempt == 1 && d.seen(d.r.Target, c).leftover() {
			d.giveUp(HeldBroken, fmt.Sprintf("%s has leftover data of %s, which is removed first",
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

// provisioned stages the target's lanes, tracks the source's, and tests both logs.
func (d *planner) provisioned() {
	for _, c := range d.r.Order {
		l, src, dst := d.lane(c), d.seen(d.r.Source, c), d.seen(d.r.Target, c)
		switch {
		case d.fills(c, dst):
		case dst.Known && (dst.Epoch >= l.Staged || dst.holds() || dst.Mode != cell.ModeTombstone &&
			dst.Mode != cell.ModeOpen):
			d.giveUp(HeldBroken, fmt.Sprintf("%s cannot be staged at %s", c, d.r.Target))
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
		d.hold(HeldLag, fmt.Sprintf("the copy has not caught up in %s: %s", d.cfg.GateTimeout, failing(gates)))
		return
	}
	d.pass(gates, Event{Kind: EventPass})
}

// shadowing compares the copy with the source at the same change, if the lane is idle long enough.
func (d *planner) shadowing() {
	for _, c := range d.r.Order {
		if x := d.comparison(c); x.differs() {
			d.giveUp(HeldDigest, x.text(c, d.r.Source, d.r.Target))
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

// keepDigests requests incomplete digests, because there is no time to compute them at the fence.
func (d *planner) keepDigests() {
	for _, c := range d.unmoved() {
		d.requestDigests(c)
	}
}

// next returns the class to switch or observe, or 0 if all have moved.
func (d *inputs) next() cell.Class {
	for _, c := range d.r.Order {
		if d.lane(c).Phase != Moved {
			return c
		}
	}
	return 0
}

func (d *planner) ramping() {
	c := d.next()
	switch {
	case d.differs():
	case c == 0:
		d.pass(d.gates(), Event{Kind: EventPass})
	case d.lane(c).Phase == Observing:
		d.observing(c)
	default:
		d.keepDigests()
		d.fenceNext(c)
	}
}

// fenceNext proposes fencing a class if its gates pass now.
func (d *planner) fenceNext(c cell.Class) {
	l := d.lane(c)
	switch until := d.fenceAt(l); {
	case d.r.Options.Manual && !l.Allowed:
		d.waitFor(0, fmt.Sprintf("an operator to switch %s", c))
	case l.Fences >= d.cfg.FencesMax:
		d.hold(HeldFences, fmt.Sprintf(
			"%s was to be switched %d times, and its pause was too long each time", c, l.Fences))
	case d.now < until:
		d.waitFor(until, fmt.Sprintf("the next attempt to switch %s", c))
	case !d.atHome(c):
		d.waitFor(0, fmt.Sprintf("%s to serve %s", l.Owner, c))
	default:
		kind := EventFence
		if d.r.State == Reversing {
			kind = EventReverseFence
		}
		d.pass(d.gates(), Event{Kind: kind, Class: c, Wait: d.seen(l.Owner, c).PredictedWait})
	}
}

// fenceAt returns the earliest time to fence a class again after it was unfenced.
func (d *planner) fenceAt(l *Lane) cell.Instant {
	if l.Fences == 0 || l.UnfencedAt == 0 {
		return 0
	}
	return l.UnfencedAt.Add(d.cfg.FenceDelay << min(l.Fences-1, doublingsMax))
}

// standBy makes a class's previous owner release its share of the tenant's resources and follow the
// new owner. That is the source after a move, and the target after a rollback.
func (d *planner) standBy() {
	for _, c := range d.r.Order {
		if d.lane(c).Phase != AtSource && !d.released(c) {
			d.do(SetMode{
				Cell: d.r.other(d.lane(c).Owner), Class: c, Mode: cell.ModeStandby, Epoch: d.lane(c).Epoch,
				Share: d.share(c),
			})
		}
	}
}

// released reports whether standBy is finished with a class. The next class waits for this, because
// its share is taken from the remainder. A lane that appears open was observed before the fence.
func (d *planner) released(c cell.Class) bool {
	s := d.seen(d.r.other(d.lane(c).Owner), c)
	return !s.Known || s.Mode != cell.ModeFenced && s.Mode != cell.ModeOpen
}

// observing monitors a class at the target. It marks the class as moved once the canary succeeds,
// and reverses the migration if a health gate fails for long enough.
func (d *planner) observing(c cell.Class) {
	gates := d.gates()
	if d.breached(gates) {
		return
	}
	d.keepBreach(gates)
	if failing(gates) != "" {
		d.waitAtGates(gates)
		return
	}
	if until, pending := d.canaryPending(c); pending {
		d.showGates(gates)
		d.waitFor(until, fmt.Sprintf("%s to be granted %d times and monitored for %s",
			c, d.r.Options.CanaryJobs, d.r.Options.CanaryTime))
		return
	}
	d.pass(gates, Event{Kind: EventObserved, Class: c})
}

// keepBreach records the gates unless a recorded failure persists. GatesAt then remains the start
// of that failure, whatever other gates do.
func (d *planner) keepBreach(gates []Gate) {
	was := failures(d.r.Gates)
	if slices.ContainsFunc(failures(gates), func(name string) bool { return slices.Contains(was, name) }) {
		return
	}
	d.keepGates(gates)
}

// showGates records the gates if the recorded ones are old.
func (d *planner) showGates(gates []Gate) {
	if d.now.Sub(d.r.GatesAt) >= d.cfg.WindowTime {
		d.propose(Event{Kind: EventGates, Gates: gates})
	}
}

// breached reports whether a gate has failed for long enough. If so, it proposes a rollback, or a
// hold if a rollback would not help.
func (d *planner) breached(gates []Gate) bool {
	for _, g := range gates {
		lasting := failed(d.r.Gates, g.Name) && d.now.Sub(d.r.GatesAt) >= d.cfg.WindowTime
		switch {
		case g.Verdict != Fail || !isHealthGate(g.Name) && g.Name != GateReverseLag:
		case !lasting:
		case g.Name == GateGrants && d.behindOwnJobs(): // waitAtGates holds it in the end
		case g.Name == GateReverseLag:
			d.hold(HeldLag, g.Evidence)
			return true
		case d.o.Source.Lanes[0].Full || d.o.Source.Lanes[1].Full: // the tenant cannot go back
		case d.o.Source.Reachable: // a rollback needs the source
			d.propose(Event{
				Kind: EventReverse, Why: fmt.Sprintf("the gate %s: %s", g.Name, g.Evidence), Gates: gates,
			})
			return true
		}
	}
	return false
}

// differs holds the migration if the target's data differs from the source's follower copy, and
// reports whether it does. Only an operator can decide which is right, and a rollback would fail at
// its fence.
func (d *planner) differs() bool {
	g := d.lossGate()
	if g.Verdict == Fail {
		d.hold(HeldDigest, g.Evidence+"; migrate diff shows the differences")
	}
	return g.Verdict == Fail
}

// cutOver keeps the source in sync until the rollback window ends.
func (d *planner) cutOver() {
	d.replicate()
	if d.differs() {
		return
	}
	until := d.r.Entered.Add(d.r.Options.RollbackWindow)
	switch {
	case d.now < until:
	case !d.o.Target.Reachable: // if the target is lost, the source's copy is all that is left
		d.waitFor(0, fmt.Sprintf("%s to respond before the rollback window is closed", d.r.Target))
		return
	default:
		d.propose(Event{Kind: EventComplete, Why: "the rollback window is over"})
		return
	}
	d.keepGates(d.gates())
	d.waitFor(until, "an operator to complete or reverse it, or the end of the rollback window")
}

// draining removes the source's data after a delay.
func (d *planner) draining() {
	wipeAt := d.r.Entered.Add(d.cfg.WipeDelay)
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
			d.do(SetMode{Cell: d.r.Source, Class: c, Mode: cell.ModeTombstone, Epoch: l.Epoch, Share: d.share(c)})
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

func seconds(d time.Duration) string { return d.Truncate(time.Millisecond).String() }
