package leader

import "github.com/fairlead/fairlead/cell/engine"

// This file cancels the children of cancelled jobs. The state lists those parents, so a new leader,
// or another cell after a migration, continues where this one stops. See engine/children.go.

// orphansPerEntry limits the facts that one entry spends on orphans, and orphansPerLane a lane's
// part of them, so that one large fan-out delays neither calls nor other tenants' cancellations.
const orphansPerEntry, orphansPerLane = 256, 64

// sealOrphans adds the next cancellations of orphans to the entry.
func (cs *callSealer) sealOrphans() {
	state, now := cs.core.state, cs.core.draft.entry.Time
	if state.NextDue(engine.ObjectOrphans) == 0 {
		return
	}

	left := orphansPerEntry
	state.DueLanes(engine.ObjectOrphans, now, func(l *engine.Lane) bool {
		share := min(left, orphansPerLane)
		l.DueObjects(engine.ObjectOrphans, now, func(o *engine.Object) bool {
			work := cs.cancelOrphans(o, share)
			left, share = left-work, share-work
			return share > 0
		})
		return left > 0
	})
}

// cancelOrphans cancels up to limit children of one parent, or deletes its object if none is left.
// It returns the amount of work done, which is at least 1.
func (cs *callSealer) cancelOrphans(o *engine.Object, limit int) (work int) {
	d := &cs.core.draft
	parent, children := cs.core.state.Orphans(o, limit)
	switch {
	case d.busy(parent): // a retry deletes the object itself
	case len(children) == 0:
		d.add(&engine.ObjectFact{
			Lane: o.Lane.ID, Kind: o.Kind, ID: o.ID, Was: o.Version, Delete: true,
		}, factBytes, ref{})
	default:
		for _, id := range children {
			// A child that the entry already affects is left for the next one.
			cs.cancel(&Cancel{Tenant: o.Lane.ID.Tenant, JobID: id}, ref{})
		}
	}
	return max(1, len(children))
}
