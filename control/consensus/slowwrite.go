package consensus

import (
	"fmt"
	"slices"
	"sync"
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

// writeStalledAfter is how long a write may last before it is reported as stalled.
const writeStalledAfter = 5 * time.Second

// StalledWrite returns the age of the oldest unfinished write to the log, or 0 unless that write has
// lasted five seconds. It does not wait for the disk.
func (g *Group) StalledWrite() time.Duration {
	if age := g.files.guard.writing.oldest(); age >= writeStalledAfter {
		return age
	}
	return 0
}

// openWrites tracks the writes in progress. A compaction can run beside an append.
type openWrites struct {
	mu     sync.Mutex
	starts []time.Time // oldest first
}

func (w *openWrites) begin() (start time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	start = time.Now()
	w.starts = append(w.starts, start)
	return start
}

func (w *openWrites) end(start time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.starts, start.Equal)
	w.starts = slices.Delete(w.starts, i, i+1)
}

// oldest returns the age of the oldest write, or 0 without one.
func (w *openWrites) oldest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.starts) == 0 {
		return 0
	}
	return time.Since(w.starts[0])
}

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
