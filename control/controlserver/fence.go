package controlserver

import (
	"context"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// fenceIncarnation returns the response for an agent that predates the last abandonment of its
// cell's name, or nil for any other agent. Such an agent is not registered, so nothing is routed to
// it.
func (s registry) fenceIncarnation(req *fairleadv1.RegisterRequest) *fairleadv1.RegisterResponse {
	now := s.machine.latest.Load()
	incarnation := int64(now.view.Abandoned(cell.ID(req.GetAgent().GetCell())))
	if req.GetCellIncarnation() >= incarnation {
		return nil
	}
	return &fairleadv1.RegisterResponse{
		FeatureLevel: featureLevel(now.view), Control: now.control(),
		CellIncarnation: incarnation, Abandoned: req.GetLogOpen(),
		RaftBarred: "the agent has not stored its cell's incarnation yet",
	}
}

// votersOf returns the voters of an agent's group. home is the agent's cell, if it has one.
func (s registry) votersOf(
	ctx context.Context, a command.Agent, home state.Cell,
) (voters []command.Replica, err error) {
	if a.Role == command.RoleCell || s.cfg.Group == nil {
		return home.Voters, nil
	}
	peers, err := s.cfg.Group.Peers(ctx)
	for _, p := range peers {
		if p.Voter {
			voters = append(voters, command.Replica{Name: command.AgentName(p.ID), RaftAddress: p.Address})
		}
	}
	return voters, err
}

func hasVoter(voters []command.Replica, name command.AgentName) bool {
	return slices.ContainsFunc(voters, func(v command.Replica) bool { return v.Name == name })
}
