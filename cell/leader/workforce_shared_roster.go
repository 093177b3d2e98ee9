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
	// A changed roster causes a roll call at once, but in a large fleet only after rollCallPause
	// for each hundred workers.
	rollCallPause = 5 * time.Millisecond

	// If a fleet has more than poolsEager pools, the cell opens only those for which it has had
	// jobs within poolLingers. The scheduler has no space for all. The cell's first job for a pool
	// that is not open may wait a second.
	poolsEager  = sched.OffersMax / 2
	poolLingers = time.Minute
)

// rosters holds the workers that the gateways have announced. Each gets a session, whether or not
// it has ever had a job here. A worker may be in several rosters.
type rosters struct {
	byGateway []*roster
	wanted    map[sharing.PoolID]cell.Instant // when each pool last had jobs
	sizes     map[sharing.PoolID]int64        // workers, at the last roll call
	called    cell.Instant                    // the last roll call
	changed   bool                            // a roster has changed since then
	rejected  []sharing.PoolID                // the pools for which the last roll call had no space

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
func (sw *sharedWorkers) noteRoster(w *Watch) {
	at := slices.IndexFunc(sw.byGateway, func(r *roster) bool { return r.gateway == w.Gateway })
	if at < 0 {
		at = len(sw.byGateway)
		sw.byGateway = append(sw.byGateway, &roster{gateway: w.Gateway})
	}

	r := sw.byGateway[at]
	r.seen = sw.core.draft.now
	switch {
	case !w.HasRoster || w.RosterVersion <= r.version:
	case w.Roster.Since > r.version:
		r.version = 0 // the gateway must send all its workers
	default:
		sw.noteReturns(w.Roster)
		r.version, r.pools, sw.changed = w.RosterVersion, w.Roster.Apply(r.pools), true
		sw.callRoll()
	}
	w.RosterVersion = r.version
}

// noteReturns finds the workers that ask for jobs again after they said that they were leaving.
func (sw *sharedWorkers) noteReturns(changes sharing.Roster) {
	for _, pool := range changes.Pools {
		for _, w := range pool.Workers {
			if s := sw.sessions.byID[SessionID{Name: w.Session}]; s != nil && w.Slots > 0 {
				s.leftAt = 0
			}
		}
	}
}

// hurryRollCall makes the next entry size all sessions again. See [sessionTable.fit].
func (sw *sharedWorkers) hurryRollCall() { sw.called = 0 }

// callRoll brings the sessions of shared workers up to date.
func (sw *sharedWorkers) callRoll() {
	now := sw.core.draft.now
	if len(sw.byGateway)+len(sw.sessions.shared) == 0 {
		return
	}

	pause := rollCallEvery
	if sw.changed {
		pause = min(pause, time.Duration(len(sw.sessions.shared)/100)*rollCallPause)
	}
	if now.Sub(sw.called) < pause {
		for _, s := range sw.irregular {
			sw.sessions.fit(s)
		}
		return
	}
	sw.called, sw.changed, sw.rejected = now, false, nil

	sw.byGateway = slices.DeleteFunc(sw.byGateway, func(r *roster) bool {
		return now.Sub(r.seen) > rosterLasts
	})
	for _, s := range sw.sessions.shared {
		if s.turnAt != now {
			s.listed = 0
		}
	}
	for _, pool := range sw.wantedPools() {
		for _, w := range pool.Workers {
			if !sw.enlist(pool, w) && !slices.Contains(sw.rejected, pool.ID) {
				sw.rejected = append(sw.rejected, pool.ID)
			}
		}
	}

	sw.irregular, sw.sizes = nil, map[sharing.PoolID]int64{}
	for _, s := range sw.sessions.shared {
		if s.listed > 0 {
			sw.sizes[s.pool]++
		}
		sw.sessions.fit(s)
		sw.noteSummons(s)
		if s.extra > 0 {
			sw.irregular = append(sw.irregular, s)
		}
	}
}

// wantedPools returns the rosters' entries for the pools that should be open.
func (sw *sharedWorkers) wantedPools() []*sharing.Pool {
	now := sw.core.draft.now
	var pools []*sharing.Pool
	wanted := map[sharing.PoolID]cell.Instant{}
	for _, r := range sw.byGateway {
		for i := range r.pools {
			pools = append(pools, &r.pools[i])
			wanted[r.pools[i].ID] = sw.wanted[r.pools[i].ID]
		}
	}
	sw.wanted = wanted
	if len(wanted) <= poolsEager {
		return pools
	}

	for _, s := range sw.sessions.shared {
		if len(s.leases) > 0 || now.Sub(s.turnAt) <= 2*rollCallEvery {
			wanted[s.pool] = now
		}
	}
	return slices.DeleteFunc(pools, func(p *sharing.Pool) bool {
		if sw.core.sched.Sharing().Wants(p.Operations) {
			wanted[p.ID] = now
		}
		return wanted[p.ID] == 0 || now.Sub(wanted[p.ID]) > poolLingers
	})
}

// enlist gives a worker of a roster a session. It returns false for a worker beyond the cell's
// limits on sessions or offer sets, which serves only the other cells.
func (sw *sharedWorkers) enlist(pool *sharing.Pool, w sharing.Worker) bool {
	id := SessionID{Name: w.Session}
	s := sw.sessions.byID[id]
	if s == nil && sw.sessions.checkLimits("") != nil {
		return false
	}
	if s == nil {
		s = &session{id: id, seen: sw.core.draft.now}
	}
	if s.leftAt != 0 && sw.core.draft.now.Sub(s.leftAt) < farewellLasts {
		return true
	}

	if (s.pool != pool.ID || s.group != pool.Group) && s.poll == nil {
		sw.sessions.setAsking(s, true)
		p := &Poll{
			Operations: pool.Operations, Classes: pool.Classes, Group: pool.Group,
			Turn: &Turn{Pool: pool.ID},
		}
		if sw.sessions.offer(s, p) != nil {
			return false
		}
		sw.sessions.enter(s)
		s.worker, s.operations, s.group = w.Name, pool.Operations, pool.Group
		s.polled, s.floating = true, true
	}
	s.listed, s.leaving = min(cmp.Or(s.listed, w.Slots), w.Slots), false
	return true
}
