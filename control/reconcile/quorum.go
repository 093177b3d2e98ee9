package reconcile

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

// LastQuorum returns the latest time at which a cell may have been able to serve: one of its agents
// reported that it leads, or a majority of its voters reported having their logs. A surviving
// minority and agents with empty disks do not count. It is never before o.Since.
func (o Observed) LastQuorum(c state.Cell) cell.Instant {
	last := o.Since
	var heard []cell.Instant
	for _, voter := range c.Voters {
		seen := o.Agents[voter.Name]
		if seen.Leader {
			last = max(last, seen.At)
		}
		if seen.LogOpen {
			heard = append(heard, seen.At)
		}
	}

	if majority := len(c.Voters)/2 + 1; len(heard) >= majority {
		slices.Sort(heard)
		last = max(last, heard[len(heard)-majority])
	}
	return last
}

// RaftBarred returns why an agent that reports no log must not answer Raft requests, or "" if it
// may. The agent's record says whether it ever had a log, and voters are those of that log.
func RaftBarred(agent command.Agent, voters []command.Replica) string {
	for _, voter := range voters {
		switch {
		case voter.Name == agent.Name && agent.LogOpen:
			return fmt.Sprintf("voter %s has lost its log", voter.Name)
		case voter.Name != agent.Name && voter.RaftAddress == agent.RaftAddress:
			// While a cluster waits for its upgrade, a leader may not check who answers there.
			return fmt.Sprintf("the Raft address %s belongs to voter %s",
				voter.RaftAddress, voter.Name)
		}
	}
	return ""
}
