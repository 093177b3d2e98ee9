package controlserver

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file has what the leader knows about agents from their registrations, which arrive every two
// seconds. They are kept in memory only, so a new leader knows nothing for its first moments.
//
// Reports can contradict each other. Suppose that a1 last reported that it leads cell-a in term 4
// and then died, and a2 reports that it leads in term 5. Both reports are stored, and the higher
// term decides.

// recordSeen records an agent's registration, and wakes the loop if anything changed.
func (lead *leadership) recordSeen(
	a command.Agent, req *pb.RegisterRequest, order pb.AgentOrder, now cell.Instant,
) {
	seen := reconcile.Seen{
		At:           now,
		LogOpen:      req.GetLogOpen(),
		Leader:       req.GetLeader(),
		Term:         req.GetTerm(),
		Incarnation:  req.GetIncarnation(),
		Restarting:   order != pb.AgentOrder_AGENT_ORDER_UNSPECIFIED,
		Standby:      a.Role == command.RoleStandby,
		Labels:       strings.Join(req.GetLabels(), " "),
		Machine:      req.GetMachine(),
		LimitsDigest: req.GetLimitsDigest(),
	}

	lead.mu.Lock()
	old, known := lead.seen[a.Name]
	lead.seen[a.Name] = seen
	lead.mu.Unlock()

	// Most registrations differ from the last one only in their time, and need no round.
	old.At = now
	if !known || old != seen {
		lead.wakeUp()
	}
}

// seenOf returns an agent's latest report, which is zero if there was none in this term.
func (lead *leadership) seenOf(name command.AgentName) reconcile.Seen {
	lead.mu.Lock()
	defer lead.mu.Unlock()
	return lead.seen[name]
}

// cellLeader identifies a cell's leader and its term.
type cellLeader struct {
	name command.AgentName
	term uint64
}

// leaderOf returns a cell's leader, according to its agents' registrations.
func (lead *leadership) leaderOf(id cell.ID) (cellLeader, bool) {
	lead.mu.Lock()
	defer lead.mu.Unlock()
	return leaderIn(lead.seen, lead.machine.View(), id)
}

// firstHeartbeatMax is how long a new term waits to hear from an agent. Agents register every 2 s.
const firstHeartbeatMax = 5 * time.Second

// awaitLeaderOf is like leaderOf, but early in the term it waits for the cell's agents to register.
func (lead *leadership) awaitLeaderOf(ctx context.Context, id cell.ID) (cellLeader, bool) {
	for {
		leader, ok := lead.leaderOf(id)
		early := lead.server.instant().Sub(lead.began) < firstHeartbeatMax
		if ok || !early || sleep.For(ctx, transferPoll) != nil {
			return leader, ok
		}
	}
}

// leaderIn returns the cell's agent that claims leadership in the highest term.
func leaderIn(
	seen map[command.AgentName]reconcile.Seen, view state.View, id cell.ID,
) (leader cellLeader, found bool) {
	for a := range view.AgentsOf(id) {
		report := seen[a.Name]
		if report.Leader && (!found || report.Term > leader.term) {
			leader = cellLeader{a.Name, report.Term}
			found = true
		}
	}
	return leader, found
}

// agentsOf returns a cell's agents: the leader first, then the others sorted by name.
func (lead *leadership) agentsOf(id cell.ID) []state.Agent {
	agents := slices.Collect(lead.machine.View().AgentsOf(id))
	leader, ok := lead.leaderOf(id)

	at := slices.IndexFunc(agents, func(a state.Agent) bool { return ok && a.Name == leader.name })
	if at > 0 {
		first := agents[at]
		agents = slices.Insert(slices.Delete(agents, at, at+1), 0, first)
	}
	return agents
}

// cellSeen returns when any agent of a cell last registered.
func (lead *leadership) cellSeen(id cell.ID) (latest cell.Instant, ok bool) {
	for a := range lead.machine.View().AgentsOf(id) {
		latest = max(latest, lead.seenOf(a.Name).At)
	}
	return latest, latest != 0
}

// observed returns the agents' registrations in this term.
func (lead *leadership) observed() reconcile.Observed {
	lead.mu.Lock()
	defer lead.mu.Unlock()
	return reconcile.Observed{
		Since:             lead.began,
		Agents:            maps.Clone(lead.seen),
		Storage:           maps.Clone(lead.storage),
		Workers:           lead.fleet.capacities(),
		UnassignedWorkers: lead.fleet.latest().Unassigned,
		Staffing:          lead.fleet.latest().Cells,
		MainUsers:         lead.budgets.latestMainUsers(),
	}
}

// recoveries returns how often a group has been recovered. A cell's agents know better than a
// control plane that was restored from an older backup.
func (lead *leadership) recoveries(id cell.ID) uint64 {
	if id == "" {
		return consensus.Recoveries(lead.term)
	}

	view := lead.machine.View()
	home, _ := view.Cell(id)
	most := home.Recoveries
	for a := range view.AgentsOf(id) {
		most = max(most, consensus.Recoveries(lead.seenOf(a.Name).Term))
	}
	return most
}

// incarnationOf waits until an agent has settled on its Raft identity, and returns it. In a
// recovered group, an agent that has not registered may still have a superseded log.
func (lead *leadership) incarnationOf(ctx context.Context, a state.Agent) (string, error) {
	for {
		seen := lead.seenOf(a.Name)
		changingIdentity := seen.Restarting || seen.Standby
		registered := seen.At != 0
		if !changingIdentity && (registered || lead.recoveries(a.Cell) == 0) {
			return seen.Incarnation, nil
		}

		if sleep.For(ctx, caughtUpPoll) != nil {
			return "", cell.Invalidf("name", "start the agent, and check its log for errors",
				"belongs to an agent that has not registered with its log")
		}
	}
}
