package reconcile

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// Standing summarizes the health of a cell's agents.
type Standing struct {
	Cell cell.ID
	// LastSeen is the last contact with any of its agents, or when this leader began to listen. It
	// is 0 for a cell without agents.
	LastSeen cell.Instant
	// Silent is true if no agent has reported recently, in which case the cell gets no new tenants.
	// Lost is true after a long silence. A cell without agents, as in a single-process server, is
	// neither.
	Silent, Lost bool
	Leader       command.AgentName // empty if no agent reports that it leads
	// VotersLost lists voters that have long been silent, and VotersBare those that had a log and
	// now report none. Both keep their votes until an operator removes them, after which another
	// agent of the cell becomes a voter.
	VotersLost []command.AgentName
	VotersBare []command.AgentName
	// Missing is the number of agents or voters that the cell is short of.
	Missing int
}

// Standings returns the health of each cell, ordered by name.
func Standings(v state.View, o Observed, now cell.Instant, cfg Config) []Standing {
	var all []Standing
	for c := range v.Cells("") {
		all = append(all, standing(v, o, now, cfg, c))
	}
	return all
}

func standing(v state.View, o Observed, now cell.Instant, cfg Config, c state.Cell) Standing {
	w := cellContext{v, o, now, cfg, c, agentsOf(v, c.ID)}
	s := Standing{Cell: c.ID, Silent: o.silent(v, c.ID, now, cfg), Missing: c.Replicas - len(c.Voters)}
	for _, a := range w.agents {
		s.LastSeen = max(s.LastSeen, o.LastSeen(a.Name))
		if w.votes(a.Name) < 0 {
			continue
		}
		if now.Sub(o.LastSeen(a.Name)) > cfg.LostAfter {
			s.VotersLost = append(s.VotersLost, a.Name)
		}
		if w.fresh(a.Name) && a.LogOpen && !o.Agents[a.Name].LogOpen {
			s.VotersBare = append(s.VotersBare, a.Name)
		}
	}
	if c.Phase == placement.PhaseForming {
		s.Missing = c.Replicas - len(w.agents)
	}
	s.Missing = max(0, s.Missing)
	s.Lost = len(w.agents) > 0 && now.Sub(s.LastSeen) > cfg.LostAfter
	if leader, ok := o.Leader(v, c.ID, now, cfg); ok {
		s.Leader = leader.Name
	}
	return s
}

// silent reports whether the cell has agents and none has reported recently.
func (o Observed) silent(v state.View, id cell.ID, now cell.Instant, cfg Config) bool {
	agents := 0
	for a := range v.AgentsOf(id) {
		agents++
		if o.fresh(a.Name, now, cfg) {
			return false
		}
	}
	return agents > 0
}
