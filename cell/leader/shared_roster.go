package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sharing"
)

const (
	// rosterLasts is how long a gateway's workers count after its last watch.
	rosterLasts = 3 * sharing.WatchMax
	// farewellLasts is how long a worker's own word that it is leaving overrides the rosters. A
	// gateway that has missed its last poll lists it for up to twelve seconds more.
	farewellLasts = 15 * time.Second
	// rollCallEvery is the longest time between two comparisons of the sessions with the rosters.
	rollCallEvery = time.Second
	// A changed roster causes a roll call at once, but in a large fleet only after rollCallPause for
	// each hundred workers.
	rollCallPause = 5 * time.Millisecond

	// If a fleet has more than poolsEager pools, the cell opens only those for which it has had jobs
	// within poolLingers. The scheduler has no space for all.
	poolsEager  = sched.OffersMax / 2
	poolLingers = time.Minute
)

// rosters holds the workers that the gateways have announced. Each gets a session, whether or not it
// has ever had a job here. A worker may be in several rosters.
type rosters struct {
	byGateway []*roster
	wanted    map[sharing.PoolID]cell.Instant // when each pool last had jobs
	sizes     map[sharing.PoolID]int64        // workers, at the last roll call
	called    cell.Instant                    // the last roll call
	changed   bool                            // a roster has changed since then
	rejected  []sharing.PoolID                // the pools for which the last roll call had no space

	sessions  []*session // of shared workers
	irregular []*session // those whose size follows their leases; see fit
	summoned  []*session // see summons
}

type roster struct {
	gateway string
	version uint64
	pools   []sharing.Pool
	seen    cell.Instant
}

// noteRoster renews or replaces a gateway's roster.
func (l *Leader) noteRoster(w *Watch) {
	x := &l.shared
	at := slices.IndexFunc(x.byGateway, func(r *roster) bool { return r.gateway == w.Gateway })
	if at < 0 {
		at = len(x.byGateway)
		x.byGateway = append(x.byGateway, &roster{gateway: w.Gateway})
	}

	r := x.byGateway[at]
	r.seen = l.draft.now
	switch {
	case !w.HasRoster || w.RosterVersion <= r.version:
	case w.Roster.Since > r.version:
		r.version = 0 // the gateway must send all its workers
	default:
		l.noteReturns(w.Roster)
		r.version, r.pools, x.changed = w.RosterVersion, w.Roster.Apply(r.pools), true
		l.callRoll()
	}
	w.RosterVersion = r.version
}

// noteReturns finds the workers that ask for jobs again after they said that they were leaving.
func (l *Leader) noteReturns(changes sharing.Roster) {
	for _, pool := range changes.Pools {
		for _, w := range pool.Workers {
			if s := l.sessions[SessionID{Name: w.Session}]; s != nil && w.Slots > 0 {
				s.leftAt = 0
			}
		}
	}
}

// callRoll brings the sessions of shared workers up to date.
func (l *Leader) callRoll() {
	x, now := &l.shared, l.draft.now
	if len(x.byGateway)+len(x.sessions) == 0 {
		return
	}

	pause := rollCallEvery
	if x.changed {
		pause = min(pause, time.Duration(len(x.sessions)/100)*rollCallPause)
	}
	if now.Sub(x.called) < pause {
		for _, s := range x.irregular {
			l.fit(s)
		}
		return
	}
	x.called, x.changed, x.rejected = now, false, nil

	x.byGateway = slices.DeleteFunc(x.byGateway, func(r *roster) bool {
		return now.Sub(r.seen) > rosterLasts
	})
	for _, s := range x.sessions {
		if s.turnAt != now {
			s.listed = 0
		}
	}
	for _, pool := range l.wantedPools() {
		for _, w := range pool.Workers {
			if !l.enlist(pool, w) && !slices.Contains(x.rejected, pool.ID) {
				x.rejected = append(x.rejected, pool.ID)
			}
		}
	}

	x.irregular, x.sizes = nil, map[sharing.PoolID]int64{}
	for _, s := range x.sessions {
		if s.listed > 0 {
			x.sizes[s.pool]++
		}
		l.fit(s)
		l.noteSummons(s)
		if s.extra > 0 {
			x.irregular = append(x.irregular, s)
		}
	}
}

// wantedPools returns the rosters' entries for the pools that should be open.
func (l *Leader) wantedPools() []*sharing.Pool {
	x, now := &l.shared, l.draft.now
	var pools []*sharing.Pool
	wanted := map[sharing.PoolID]cell.Instant{}
	for _, r := range x.byGateway {
		for i := range r.pools {
			pools = append(pools, &r.pools[i])
			wanted[r.pools[i].ID] = x.wanted[r.pools[i].ID]
		}
	}
	x.wanted = wanted
	if len(wanted) <= poolsEager {
		return pools
	}

	for _, s := range x.sessions {
		if len(s.leases) > 0 || now.Sub(s.turnAt) <= 2*rollCallEvery {
			wanted[s.pool] = now
		}
	}
	return slices.DeleteFunc(pools, func(p *sharing.Pool) bool {
		if l.sched.Sharing().Wants(p.Operations) {
			wanted[p.ID] = now
		}
		return wanted[p.ID] == 0 || now.Sub(wanted[p.ID]) > poolLingers
	})
}

// enlist gives a worker of a roster a session. It returns false for a worker beyond the cell's limits
// on sessions or offer sets, which serves only the other cells.
func (l *Leader) enlist(pool *sharing.Pool, w sharing.Worker) bool {
	id := SessionID{Name: w.Session}
	s := l.sessions[id]
	if s == nil && l.checkSessionLimits("") != nil {
		return false
	}
	if s == nil {
		s = &session{id: id, seen: l.draft.now}
	}
	if s.leftAt != 0 && l.draft.now.Sub(s.leftAt) < farewellLasts {
		return true
	}

	if (s.pool != pool.ID || s.group != pool.Group) && s.poll == nil {
		l.setAsking(s, true)
		p := &Poll{
			Operations: pool.Operations, Classes: pool.Classes, Group: pool.Group,
			Turn: &Turn{Turn: sharing.Turn{Pool: pool.ID}},
		}
		if l.offer(s, p) != nil {
			return false
		}
		l.enter(s)
		s.worker, s.operations, s.group = w.Name, pool.Operations, pool.Group
		s.polled, s.floating = true, true
	}
	s.listed, s.leaving = min(cmp.Or(s.listed, w.Slots), w.Slots), false
	return true
}

// setPool moves a session into a pool, or with 0 out of the shared workers. Call it while the session
// still has its old offer.
func (l *Leader) setPool(s *session, pool sharing.PoolID) {
	x := &l.shared
	l.setExtra(s, 0)
	switch {
	case pool != 0 && !s.shared():
		x.sessions = append(x.sessions, s)
	case pool == 0 && s.shared():
		x.sessions = slices.DeleteFunc(x.sessions, func(other *session) bool { return other == s })
		s.listed = 0
	}
	s.pool = pool

	if pool == 0 && len(x.sessions) == 0 && l.sched.Sharing().Contested() {
		l.sched.Sharing().Observe(&sharing.Elsewhere{})
	}
}

// fit sizes a session. A shared worker that has left keeps one slot for each of its leases.
// The lease of a migrated job gets a slot of its own, because its new cell counts it too.
func (l *Leader) fit(s *session) {
	if !s.shared() {
		l.resizeOffered(s)
		return
	}

	extra := int64(0)
	switch {
	case s.listed == 0:
		extra, s.offeredPrefetch = min(s.offeredSlots, int64(len(s.leases))), 0
	case s.revoked > 0:
		extra = s.slots - s.slotsHere()
	}
	l.setExtra(s, extra+s.queued())
	s.offeredSlots = min(s.listed+extra, l.cfg.SessionLeasesMax)
	l.resizeOffered(s)
}

func (l *Leader) setExtra(s *session, extra int64) {
	if extra != s.extra {
		l.sched.Sharing().AddExtra(s.offer, extra-s.extra)
		s.extra = extra
	}
}
