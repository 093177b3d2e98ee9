package reconcile

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// VoterHealth describes the voters that a cell lacks.
type VoterHealth struct {
	// VotersLost lists voters that have long been silent, and VotersBare those that had a log and
	// now report none. Both keep their votes until an operator removes them, after which another
	// agent of the cell becomes a voter.
	VotersLost []command.AgentName
	VotersBare []command.AgentName
	// Missing is the number of agents or voters that the cell is short of.
	Missing int
}

// Degraded reports whether the cell has fewer working voters than it should.
func (h VoterHealth) Degraded() bool { return len(h.VotersLost)+len(h.VotersBare)+h.Missing > 0 }

// CheckVoters returns the health of a cell's voters.
func CheckVoters(v state.View, o Observed, now cell.Instant, cfg Config, c state.Cell) VoterHealth {
	group := cellGroup{v, o, now, cfg, c, agentsOf(v, c.ID)}
	health := VoterHealth{Missing: c.Replicas - len(c.Voters)}
	for _, a := range group.agents {
		if !group.isVoter(a.Name) {
			continue
		}
		if now.Sub(o.LastSeen(a.Name)) > cfg.LostAfter {
			health.VotersLost = append(health.VotersLost, a.Name)
		}
		if group.fresh(a.Name) && a.LogOpen && !o.Agents[a.Name].LogOpen {
			health.VotersBare = append(health.VotersBare, a.Name)
		}
	}

	if c.Phase == placement.PhaseForming {
		health.Missing = c.Replicas - len(group.agents)
	}

	health.Missing = max(0, health.Missing)
	return health
}

// MissingAgents returns the number of running agents that a cell needs to fill its replicas.
func (o Observed) MissingAgents(
	v state.View, id cell.ID, replicas int, now cell.Instant, cfg Config,
) int {
	for a := range v.AgentsOf(id) {
		if !o.Silent(a.Name, now, cfg) {
			replicas--
		}
	}
	return max(0, replicas)
}

// silent reports whether the cell has agents and none has reported recently.
func (o Observed) silent(v state.View, id cell.ID, now cell.Instant, cfg Config) bool {
	agents := agentsOf(v, id)
	fresh := func(a state.Agent) bool { return o.fresh(a.Name, now, cfg) }
	return len(agents) > 0 && !slices.ContainsFunc(agents, fresh)
}
