package migrate

import "github.com/fairlead/fairlead/cell"

// Step 3, drain: the last changes before the fence reach the other cell, and both cells compute the
// digest of the result. The state Draining is not this step; see release.go.

// drain copies the rest of a fenced lane, ahead of all other copying.
func (d *planner) drain(h handover) {
	d.lookFirst(h.to)
	d.do(Copy{From: h.from, To: h.to, Class: h.class, Urgent: true})
}

// verify requests the digests that are missing for the last change before the fence.
func (d *planner) verify(h handover) {
	for _, id := range []cell.ID{h.from, h.to} {
		if !digested(d.seen(id, h.class), h.src.Change) {
			d.do(Digest{Cell: id, Class: h.class})
		}
	}
	d.lookFirst(h.to)
}

// digested reports whether the lane's digest is known as of a change.
func digested(l *LaneSeen, change uint64) bool {
	return l.DigestDone >= Whole && l.DigestChange == change
}
