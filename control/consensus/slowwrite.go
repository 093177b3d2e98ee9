package consensus

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A replica whose write hangs exits, so that another can take over. A sole voter has no successor,
// and its exit would turn a busy disk into an outage, so it waits much longer.

// soleWriteDeadline is how long a sole voter's write may last. It is limited, because requests pile
// up meanwhile, and because a supervisor may be able to start the process on a working machine.
const soleWriteDeadline = 3 * time.Minute

// soleDeadlinesMax shortens that wait for a Config.WriteDeadline below the defaults.
const soleDeadlinesMax = 60

// watchWrite fails the store unless the returned watchdog is stopped in time.
func (g *guard) watchWrite(op string) *watchdog {
	alone, waitMax := g.alone, min(soleWriteDeadline, soleDeadlinesMax*g.deadline)
	return watch(g.deadline, func(waited time.Duration) (goOn bool) {
		if waited >= waitMax || !alone() {
			_ = g.fail(op, fmt.Errorf("%w (%s)", ErrWriteDeadline, waited))
			return false
		}

		g.reserve.logger.Warn("disk is slow; waiting for a log write",
			"waited", waited, "wait_max", waitMax)
		return true
	})
}

// hasNoSuccessor reports whether no other replica could take over from this one, which has a
// Transport. Until Raft has started, the stored voters are unknown, and the replica holds up none
// of them.
func (g *Group) hasNoSuccessor() bool {
	node := g.network.node.Load()
	if node == nil {
		return len(g.cfg.Voters) <= 1
	}
	members := node.GetConfiguration().Configuration().Servers
	return !slices.ContainsFunc(members, func(s raft.Server) bool {
		return s.Suffrage == raft.Voter && s.ID != g.files.owner
	})
}
