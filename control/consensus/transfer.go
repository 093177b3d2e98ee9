package consensus

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// transferTimeouts is the longest that a transfer takes, in election timeouts.
const transferTimeouts = 3

var errTransferring = fmt.Errorf("%w: leadership is being transferred", ErrNotLeader)

// Transfer hands leadership to voter id, or to the most up-to-date voter if id is empty, and
// returns when this replica no longer leads. It returns ErrNotLeader on a follower, ErrSuccessor if
// the target is not a voter, is unresponsive, lacks entries or is named although it would hand over
// for lack of disk space, and another error if no voter took over within ElectionTimeout. Proposals
// are rejected during the transfer, since they could not complete.
func (g *Group) Transfer(ctx context.Context, id string) error {
	configuration, err := g.membership()
	if err != nil {
		return err
	}

	if id == g.cfg.ID {
		return nil
	}

	if id == "" {
		id = g.successor(configuration)
		if id == "" {
			return fmt.Errorf("%w: %w: no other voter responds", ErrNotApplied, ErrSuccessor)
		}
	} else if named, ok := memberNamed(configuration, id); ok {
		if err := g.checkSuccessorDisk(named.ID); err != nil {
			return fmt.Errorf("%w: %w: %w", ErrNotApplied, ErrSuccessor, err)
		}
	}
	return g.transferToNamed(ctx, configuration, id)
}

// transferToNamed transfers leadership to another voter if it can take over, whatever its disk.
func (g *Group) transferToNamed(
	ctx context.Context, configuration raft.Configuration, id string,
) error {
	next, ok := memberNamed(configuration, id)
	if !ok || next.Suffrage != raft.Voter {
		return fmt.Errorf("%w: %w: %q is not a voter of this group",
			ErrNotApplied, ErrSuccessor, id)
	}
	if err := g.checkSuccessor(next.ID); err != nil {
		return fmt.Errorf("%w: %w: %w", ErrNotApplied, ErrSuccessor, err)
	}
	return g.transferTo(ctx, next)
}

// transferTo runs one transfer at a time, and none during a membership change or a restore.
func (g *Group) transferTo(ctx context.Context, next raft.Server) error {
	release, err := g.lockChanges(ctx)
	if err != nil {
		return err
	}
	return g.await(ctx, func() error { return g.transfer(next) }, release)
}

// transfer avoids hashicorp/raft#696. To make the successor catch up, Raft queues a request in a
// channel with one place, where a failed transfer may leave it. The next transfer then blocks, and
// if the term ends meanwhile, the replica rejects proposals in all later terms. So a term's further
// transfers start only when the successor has every entry, and Raft queues nothing.
func (g *Group) transfer(next raft.Server) error {
	if term := g.raft.CurrentTerm(); term == g.transferTerm {
		g.proposals.hold(errTransferring)
		defer g.proposals.resume()
		matched := g.network.awaitResponse(next.ID, g.cfg.ElectionTimeout, func(c contact) bool {
			return c.term == term && c.matched >= g.raft.LastIndex()
		})
		if !matched {
			return fmt.Errorf("%w: %w: %q has not stored the latest entries: check its disk and "+
				"network, or name another voter", ErrNotApplied, ErrSuccessor, nameOf(next.ID))
		}
	}

	select {
	case g.transfers <- struct{}{}:
		defer func() { <-g.transfers }()
	default:
		return fmt.Errorf("%w: %w", ErrNotApplied, ErrClosed)
	}

	err := g.raft.LeadershipTransferToServer(next.ID, next.Address).Error()
	g.transferTerm = g.raft.CurrentTerm()
	return err
}

// endTransfers waits for the current transfer, and rejects later ones. Raft never answers a transfer
// that is still queued when it stops, as happens behind a slow write.
func (g *Group) endTransfers() {
	select {
	case g.transfers <- struct{}{}:
	case <-g.failed:
	case <-time.After(g.cfg.WriteDeadline + transferTimeouts*g.cfg.ElectionTimeout):
	}
}

// checkSuccessor returns an error if the voter cannot take over.
func (g *Group) checkSuccessor(voter raft.ServerID) error {
	id := nameOf(voter)
	seen, ok := g.contact(voter)
	switch silent := time.Since(seen.at); {
	case !ok:
		return fmt.Errorf("%q has not responded to this leader: start it, or name another voter", id)
	case silent > g.cfg.ElectionTimeout:
		return fmt.Errorf("%q has not responded for %v: start it, or name another voter",
			id, silent.Round(time.Second/10))
	case seen.lastIndex+caughtUpEntries < seen.committed:
		return fmt.Errorf("%q is %d entries behind: wait until it has caught up, or name another "+
			"voter", id, seen.committed-seen.lastIndex)
	default:
		return nil
	}
}

// successor returns the responsive voter with the longest log, or "" if there is none. Raft's own
// choice ignores whether the voter is reachable. A voter that would hand over for lack of disk
// space is skipped, which implies that another one is up to date.
func (g *Group) successor(c raft.Configuration) (id string) {
	var longest uint64
	disks := g.surveyDisks()
	for _, s := range c.Servers {
		if len(disks.betterThan(s.ID)) > 0 {
			continue
		}

		seen, ok := g.contact(s.ID)
		if s.Suffrage == raft.Voter && ok && time.Since(seen.at) <= g.cfg.ElectionTimeout &&
			(id == "" || seen.lastIndex > longest) {
			id, longest = nameOf(s.ID), seen.lastIndex
		}
	}
	return id
}

// handOver transfers leadership before this replica stops, which saves the group an election
// timeout. Having no successor is not an error.
func (g *Group) handOver(ctx context.Context) {
	if g.raft.State() != raft.Leader || countVoters(g.raft.GetConfiguration().Configuration()) < 2 {
		return
	}
	if err := g.Transfer(ctx, ""); err != nil {
		g.logger.Debug("transfer leadership", "error", err)
	}
}
