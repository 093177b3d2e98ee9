package leader

import (
	"slices"

	"github.com/fairlead/fairlead/cell/sharing"
)

// resize changes a session's capacity and, for a platform worker, the cell's.
func (st *sessionTable) resize(s *session, slots, prefetch int64) {
	if !s.private() {
		st.slots += slots - s.slots
		st.room += slots + prefetch - s.slots - s.prefetch
		st.core.sched.Resize(st.slots, st.room)
		st.staff(s, slots-s.slots, slots+prefetch-s.slots-s.prefetch)
	}
	s.slots, s.prefetch = slots, prefetch
	s.start(st.core.draft.now)
	st.countAbsent(s)
}

// resizeOffered sets a session's capacity to what its worker offers, less its hung handlers. A
// lingering lease occupies a slot that has been subtracted already.
func (st *sessionTable) resizeOffered(s *session) {
	if !s.polled {
		return
	}
	slots, prefetch := s.offeredSlots, s.offeredPrefetch
	if s.hasStuckHandler() {
		slots, prefetch = max(0, slots-s.hungSlots()), 0
	}
	slots += s.lingering + s.queued()
	if s.slots != slots || s.prefetch != prefetch {
		st.resize(s, slots, prefetch)
	}
}

// shrink gives up the free slots of a worker that is shutting down or has moved to another cell.
// The session keeps one slot for each lease that is still running.
func (st *sessionTable) shrink(s *session) {
	s.offeredSlots, s.offeredPrefetch = min(s.offeredSlots, int64(len(s.leases))), 0
	st.resizeOffered(s)
}

// fit sizes a session. A shared worker that has left keeps one slot for each of its leases.
// The lease of a migrated job gets a slot of its own, because its new cell counts it too.
func (st *sessionTable) fit(s *session) {
	if !s.shared() {
		st.resizeOffered(s)
		return
	}

	extra := int64(0)
	switch {
	case s.listed == 0:
		extra, s.offeredPrefetch = min(s.offeredSlots, int64(len(s.leases))), 0
	case s.revoked > 0:
		extra = s.slots - s.slotsHere()
	}
	st.setExtra(s, extra+s.queued())
	s.offeredSlots = min(s.listed+extra, st.core.cfg.SessionLeasesMax)
	st.resizeOffered(s)
}

// setPool moves a session into a pool, or with 0 out of the shared workers. Call it while the
// session still has its old offer.
func (st *sessionTable) setPool(s *session, pool sharing.PoolID) {
	st.setExtra(s, 0)
	switch {
	case pool != 0 && !s.shared():
		st.shared = append(st.shared, s)
	case pool == 0 && s.shared():
		st.shared = slices.DeleteFunc(st.shared, func(other *session) bool { return other == s })
		s.listed = 0
	}
	s.pool = pool

	if pool == 0 && len(st.shared) == 0 && st.core.sched.Sharing().Contested() {
		st.core.sched.Sharing().Observe(&sharing.Elsewhere{})
	}
}

func (st *sessionTable) setExtra(s *session, extra int64) {
	if extra == s.extra {
		return
	}

	pools := st.core.sched.Sharing()
	var small int64
	for _, le := range s.leases {
		if pools.IsSmall(le.job) {
			small++
		}
	}
	large := extra - extra*small/int64(max(1, len(s.leases)))

	pools.AddExtra(s.offer, extra-s.extra, large-s.extraLarge)
	s.extra, s.extraLarge = extra, large
}
