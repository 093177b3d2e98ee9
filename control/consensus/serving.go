package consensus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// stallAfter is how long a leader may be unready or out of its clients' reach before it counts
	// as stalled. Clients need some of this time to find a new leader. A shortage of disk space must
	// last as long to cause a handover.
	stallAfter = 4 * time.Second
	// The pause between a replica's handovers for the same cause doubles from yieldPauseMin to
	// yieldPauseMax, so that a fault that follows the leader does not cause constant elections.
	yieldPauseMin = 10 * time.Second
	yieldPauseMax = 5 * time.Minute
)

// service tracks whether the group's leader serves its clients.
type service struct {
	stalled       atomic.Bool                   // this replica leads without serving
	stalledLeader atomic.Pointer[raft.ServerID] // another replica has reported that it does
	unreached     atomic.Bool                   // see report.Unreached

	stall, lowDisk trouble // owned by watchPeers
}

// Serves reports whether this replica is the ready leader and is not cut off from its clients.
func (g *Group) Serves() bool {
	_, _, ready := g.leading.ready(g.raft)
	return ready && !g.service.stalled.Load()
}

// Healthy reports whether this replica serves, or follows a leader that is not stalled and has
// caught up since it started.
func (g *Group) Healthy() bool {
	_, leader := g.raft.LeaderWithID()
	if leader == "" || leader == g.files.owner {
		return g.Serves()
	}
	stalled := g.service.stalledLeader.Load()
	return g.network.caughtUp.Load() && (stalled == nil || *stalled != leader)
}

// checkService notices a stalled leader. If that is this replica, and clients reach another voter
// better, it hands over.
func (g *Group) checkService(reports map[raft.ServerID]report) {
	s, now := &g.service, time.Now()
	var stalledLeader *raft.ServerID
	var successor raft.ServerID
	reach, cutOff := g.cfg.Reach(), false
	for id, r := range reports {
		if r.Stalled {
			stalledLeader = &id
		}
		cutOff = cutOff || r.Reach > reach
		if r.Reach > reach && g.checkSuccessor(id) == nil {
			successor, reach = id, r.Reach
		}
	}

	s.stalledLeader.Store(stalledLeader)
	_, _, ready := g.leading.ready(g.raft)
	stalled := s.stall.observe(now, g.raft.State() == raft.Leader && (cutOff || !ready))
	s.stalled.Store(stalled)
	s.unreached.Store(s.stall.yieldedRecently(now))

	if stalled && ready && successor != "" {
		g.yield(&s.stall, successor, "gateways do not reach this leader; transferring leadership")
	}
}

// yield hands over because of a trouble, unless it is too soon after the last attempt.
func (g *Group) yield(t *trouble, successor raft.ServerID, message string) {
	if !t.tryYield(time.Now()) {
		return
	}

	//nolint:forbidigo // no caller has one
	ctx, cancel := context.WithTimeout(context.Background(), transferTimeouts*g.cfg.ElectionTimeout)
	defer cancel()
	g.logger.Warn(message, "to", nameOf(successor))

	configuration, err := g.membership()
	if err == nil {
		err = g.transferToNamed(ctx, configuration, nameOf(successor))
	}
	if err != nil {
		g.logger.Warn("could not transfer leadership", "error", err)
	}
}

// trouble paces a replica's handovers for one cause.
type trouble struct {
	since   time.Time // zero while the cause is absent
	yielded time.Time
	pause   time.Duration
}

// observe reports whether the cause has been present for stallAfter.
func (t *trouble) observe(now time.Time, present bool) bool {
	switch {
	case !present:
		t.since = time.Time{}
	case t.since.IsZero():
		t.since = now
	}
	return present && now.Sub(t.since) >= stallAfter
}

func (t *trouble) yieldedRecently(now time.Time) bool {
	return now.Sub(t.yielded) <= 2*yieldPauseMax
}

// tryYield reports whether the pause has passed, and if so begins a longer one.
func (t *trouble) tryYield(now time.Time) bool {
	if now.Sub(t.yielded) < t.pause {
		return false
	}

	if !t.yieldedRecently(now) {
		t.pause = 0
	}
	t.yielded, t.pause = now, min(max(2*t.pause, yieldPauseMin), yieldPauseMax)
	return true
}
