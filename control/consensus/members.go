package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// caughtUpEntries is how far a replica may lag and still count as caught up. It allows for the
// entries committed during a heartbeat's round trip, which fit in one message.
const caughtUpEntries = 64

// PeerStatus is a replica's view of a member of its group.
type PeerStatus struct {
	Peer
	Leader bool

	// Known reports whether the following fields are set. A leader knows them for every member that
	// has responded, and other replicas only for themselves.
	Known       bool
	LastContact time.Duration // since it last answered
	LastIndex   uint64        // the end of its log then
}

func serversOf(peers []Peer) []raft.Server {
	servers := make([]raft.Server, len(peers))
	for i, p := range peers {
		servers[i] = raft.Server{
			Suffrage: raft.Nonvoter, ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Address),
		}
		if p.Voter {
			servers[i].Suffrage = raft.Voter
		}
	}
	return servers
}

func countVoters(c raft.Configuration) int {
	voters := 0
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters
}

// Peers returns this replica's view of the membership, ordered by ID. Only a verified leader's view
// is certain to be current.
func (g *Group) Peers(ctx context.Context) ([]PeerStatus, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	_, leader := g.raft.LeaderWithID()
	leads := g.raft.State() == raft.Leader
	var peers []PeerStatus
	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		name, incarnation := splitID(s.ID)
		p := PeerStatus{
			ID: name, Incarnation: incarnation, Address: string(s.Address),
			Voter:  s.Suffrage == raft.Voter,
			Leader: s.ID == leader,
		}
		if s.ID == g.files.owner {
			p.Known, p.LastIndex = true, g.raft.LastIndex()
		} else if c, ok := g.contact(s.ID); ok && leads {
			p.Known, p.LastContact, p.LastIndex = true, time.Since(c.at), c.lastIndex
		}
		peers = append(peers, p)
	}

	slices.SortFunc(peers, func(a, b PeerStatus) int { return strings.Compare(a.ID, b.ID) })
	return peers, nil
}

// contact returns a follower's last response to this leader.
func (g *Group) contact(id raft.ServerID) (contact, bool) {
	if g.network == nil {
		return contact{}, false
	}
	return g.network.contact(id)
}

// Leader returns the ID and Raft address of the last known leader, or empty strings if there is
// none.
func (g *Group) Leader() (id, address string) {
	at, leader := g.raft.LeaderWithID()
	return nameOf(leader), string(at)
}

// AddPeer adds p as a voter or a nonvoter, and returns when the change is committed. It is
// idempotent, never demotes a voter, and can change a member's address. Its error wraps
// ErrNotLeader on a follower, ErrAddressTaken if another member has the address, and ErrUnknown if
// the change may still happen.
//
// A new voter counts towards the majority immediately, despite its empty log. Add it as a nonvoter
// first, and promote it once CaughtUp reports true. A replica that lost its directory has lost its
// votes and must rejoin as a new incarnation.
func (g *Group) AddPeer(ctx context.Context, p Peer) error {
	if g.network == nil {
		return fmt.Errorf("%w: a group without a transport has one voter", ErrNotApplied)
	}
	if p.ID == "" || len(p.ID) > 128 || p.Address == "" {
		return fmt.Errorf("%w: peer %q at %q: give an id of 1 to 128 bytes and an address",
			ErrNotApplied, p.ID, p.Address)
	}

	// A log that was created without a transport has its voter's ID in place of an address, which
	// the new member could not dial after a change of leader.
	own := raft.Server{
		Suffrage: raft.Voter, ID: raft.ServerID(g.cfg.ID), Address: raft.ServerAddress(g.cfg.ID),
	}
	if p.ID != g.cfg.ID && slices.Contains(g.raft.GetConfiguration().Configuration().Servers, own) {
		if err := g.AddPeer(ctx, Peer{ID: g.cfg.ID, Address: g.cfg.Advertise, Voter: true}); err != nil {
			return err
		}
	}

	id := serverID(p.ID, p.Incarnation)
	return g.change(ctx, func(c raft.Configuration) (func() error, error) {
		for _, s := range c.Servers {
			same, sameAddress := s.ID == id, s.Address == raft.ServerAddress(p.Address)
			if !same && (sameAddress || nameOf(s.ID) == p.ID) {
				return nil, fmt.Errorf("%w: %w: %q belongs to %q; remove that member first",
					ErrNotApplied, ErrAddressTaken, s.Address, s.ID)
			}
			if sameAddress && (s.Suffrage == raft.Voter || !p.Voter) {
				return nil, nil
			}
		}

		if _, member := memberNamed(c, p.ID); !member {
			g.network.forgetPeer(id)
		}

		add := g.raft.AddNonvoter
		if p.Voter {
			add = g.raft.AddVoter
		}
		return func() error { return add(id, raft.ServerAddress(p.Address), 0, 0).Error() }, nil
	})
}

// CaughtUp reports whether a member's log has caught up with the leader's, as far as heartbeats
// show. It returns ErrNotLeader on a follower.
func (g *Group) CaughtUp(ctx context.Context, id string) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	if g.raft.State() != raft.Leader {
		return false, ErrNotLeader
	}
	if id == g.cfg.ID {
		return true, nil
	}

	member, _ := memberNamed(g.raft.GetConfiguration().Configuration(), id)
	c, ok := g.contact(member.ID)
	return ok && c.lastIndex > 0 && time.Since(c.at) <= g.cfg.ElectionTimeout &&
		c.lastIndex+caughtUpEntries >= c.committed, nil
}

// RemovePeer removes a member, which may be this replica, and returns when the change is committed.
// Removing a nonmember does nothing. Its error wraps ErrQuorum if fewer than max(votersMin, 1)
// voters would remain or too few of them have responded recently to form a majority, ErrNotLeader
// on a follower, and ErrUnknown if the change may still happen.
func (g *Group) RemovePeer(ctx context.Context, id string, votersMin int) error {
	return g.change(ctx, func(c raft.Configuration) (func() error, error) {
		member, ok := memberNamed(c, id)
		if !ok {
			return nil, nil
		}
		if member.Suffrage == raft.Voter {
			if err := g.checkQuorum(c, id, max(votersMin, 1)); err != nil {
				return nil, err
			}
		}
		return func() error { return g.raft.RemoveServer(member.ID, 0, 0).Error() }, nil
	})
}

// change decides and applies one membership change at a time. Raft does not expose the index of the
// membership that it returns, so it would accept a change based on a stale one. decide returns nil
// if no change is needed.
func (g *Group) change(
	ctx context.Context, decide func(raft.Configuration) (func() error, error),
) error {
	release, err := g.lockChanges(ctx)
	if err != nil {
		return err
	}

	configuration, err := g.membership()
	if err != nil {
		release()
		return err
	}

	do, err := decide(configuration)
	if err != nil || do == nil {
		release()
		return err
	}
	return g.await(ctx, do, release)
}

// lockChanges waits for the previous change and returns a function that releases the lock.
func (g *Group) lockChanges(ctx context.Context) (release func(), err error) {
	select {
	case g.changes <- struct{}{}:
		return func() { <-g.changes }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: wait for the previous change: %w",
			ErrNotApplied, context.Cause(ctx))
	case <-g.stop:
		return nil, fmt.Errorf("%w: %w", ErrNotApplied, ErrClosed)
	}
}

// checkQuorum returns an error if the group cannot afford to lose a voter.
func (g *Group) checkQuorum(c raft.Configuration, without string, votersMin int) error {
	left, heard := 0, 0
	for _, s := range c.Servers {
		if s.Suffrage != raft.Voter || nameOf(s.ID) == without {
			continue
		}
		left++
		if seen, ok := g.contact(s.ID); s.ID == g.files.owner ||
			(ok && time.Since(seen.at) <= g.cfg.ElectionTimeout) {
			heard++
		}
	}

	switch {
	case left < votersMin:
		return fmt.Errorf("%w: %w: without %q, %d voters remain, but at least %d are required; "+
			"add another one first",
			ErrNotApplied, ErrQuorum, without, left, votersMin)
	case heard < left/2+1:
		return fmt.Errorf("%w: %w: without %q, %d voters remain, of which %d respond; bring back "+
			"or replace the others first",
			ErrNotApplied, ErrQuorum, without, left, heard)
	}
	return nil
}

// membership returns the current members. It fails unless this replica is the ready leader.
func (g *Group) membership() (raft.Configuration, error) {
	if _, _, ok := g.leading.ready(g.raft); !ok {
		return raft.Configuration{}, fmt.Errorf("%w: %w", ErrNotApplied, ErrNotLeader)
	}
	future := g.raft.GetConfiguration()
	return future.Configuration(), proposalError(future.Error())
}

// await runs a Raft operation, waits for it and then calls release. The operation continues if ctx
// is done first.
func (g *Group) await(ctx context.Context, do func() error, release func()) error {
	done := make(chan error, 1)
	go func() { // exits when Raft stops; not awaited, because a store failure cannot wait
		defer release()
		done <- do()
	}()

	select {
	case err := <-done:
		return proposalError(err)
	case <-g.failed:
		return fmt.Errorf("%w: %w", ErrUnknown, *g.failure.Load())
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnknown, context.Cause(ctx))
	}
}
