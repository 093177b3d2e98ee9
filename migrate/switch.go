package migrate

import (
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// switchClass drives the class that is changing owners. Nothing else runs meanwhile, because
// callers are waiting.
func (d *planner) switchClass(c cell.Class) {
	switch l := d.lane(c); l.Phase {
	case Fencing, ReverseFencing:
		d.handOver(c)
	case Committed:
		d.activate(c, EventActivate)
	case ReverseCommitted:
		d.activate(c, EventReverseActivate)
	case AtSource, Observing, Moved, Returned: // nothing is being switched
	default:
		panic(fmt.Sprintf("migrate: %s is in the phase %s", c, l.Phase))
	}
}

// handover is the observed progress of a class from its owner to the other cell.
type handover struct {
	class    cell.Class
	from, to cell.ID
	src, dst *LaneSeen

	// Each of these implies the ones before it.
	fenced   bool // the owner accepts no more changes
	drained  bool // the other cell has every change before the fence
	digested bool // both digests are known at the last of those changes
}

func (d *inputs) handover(c cell.Class) handover {
	l := d.lane(c)
	from, to := l.Owner, d.r.other(l.Owner)
	src, dst := d.seen(from, c), d.seen(to, c)

	h := handover{class: c, from: from, to: to, src: src, dst: dst}
	h.fenced = d.ours(src) && src.Mode == cell.ModeFenced && src.Epoch == l.Epoch && src.Fence != 0
	h.drained = h.fenced && d.fills(c, dst) && dst.filled(src.Change)
	h.digested = h.drained && digested(src, src.Change) && digested(dst, src.Change)
	return h
}

// handOver fences a class, drains it and commits the cutover, or gives up. It prefers a late commit
// to giving up, since either ends the pause.
func (d *planner) handOver(c cell.Class) {
	h := d.handover(c)
	identical := h.digested && h.src.Digest == h.dst.Digest
	deadline := d.lane(c).FencedAt.Add(d.r.Options.PauseMax)
	failure, why := d.copyFailure(h)

	switch {
	case d.r.Held != "":
		d.unfence(c, "it is held: "+d.r.Held)
	case identical && d.o.Cell(d.r, h.to).Reachable:
		d.commit(c, h.src)
	case failure != HoldNone:
		d.giveUp(failure, why)
	case d.now >= deadline:
		d.unfence(c, fmt.Sprintf("it has been paused for %s", d.r.Options.PauseMax))
	case !h.fenced:
		d.fence(h)
	case !h.drained:
		d.drain(h)
	default:
		d.verify(h)
	}

	d.waitFor(deadline, fmt.Sprintf("%s to be fenced at %s and complete at %s", c, h.from, h.to))
}

// copyFailure returns why the copy can never equal the fenced lane, or HoldNone if it still may.
func (d *inputs) copyFailure(h handover) (HoldKind, string) {
	switch {
	case h.digested && h.src.Digest != h.dst.Digest:
		x := Comparison{Known: true, Change: h.src.Change, From: h.src.Digest, To: h.dst.Digest}
		return HoldDigest, x.text(h.class, h.from, h.to)
	case h.fenced && h.src.Broken:
		return HoldBroken, fmt.Sprintf("%s no longer has changes of %s that %s lacks",
			h.from, h.class, h.to)
	case d.looked(h.to) && d.o.Cell(d.r, h.to).Reachable && !d.fills(h.class, h.dst):
		return HoldBroken, fmt.Sprintf("%s is no longer staged at %s", h.class, h.to)
	default:
		return HoldNone, ""
	}
}

// fills reports whether dst is the lane that this attempt fills.
func (d *inputs) fills(c cell.Class, dst *LaneSeen) bool {
	l := d.lane(c)
	if l.Owner == d.r.Source {
		return d.ours(dst) && dst.Mode == cell.ModeStaged && dst.Epoch == l.Staged
	}
	return d.ours(dst) && dst.Mode == cell.ModeStandby
}

// lookFirst asks a cell that this driver has not seen yet, or that did not answer.
func (d *planner) lookFirst(id cell.ID) {
	if !d.looked(id) || !d.o.Cell(d.r, id).Reachable {
		d.do(Look{Cell: id})
	}
}
