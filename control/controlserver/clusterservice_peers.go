package controlserver

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// ListPeers implements ClusterService.
func (s clusterService) ListPeers(
	ctx context.Context, req *pb.ListPeersRequest,
) (_ *pb.ListPeersResponse, err error) {
	defer s.convertError(ctx, &err)
	m, err := s.listPeers(ctx, cell.ID(req.GetCell()))
	if err != nil {
		return nil, err
	}
	if lead, err := s.leading(); err == nil {
		m.Healing = lead.healer.healthOf(cell.ID(req.GetCell())).Status
	}
	return m, nil
}

func (s *Server) listPeers(ctx context.Context, id cell.ID) (*pb.ListPeersResponse, error) {
	if id != "" {
		leader, err := s.replicaOfLeader(ctx, id)
		if err != nil {
			return nil, err
		}

		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		l, err := leader.GetLog(ctx, &pb.GetLogRequest{})
		if err != nil {
			return nil, cellError(id, err)
		}

		home, _ := s.machine.View().Cell(id)
		return &pb.ListPeersResponse{
			Peers: l.GetPeers(), Term: l.GetTerm(), LastIndex: l.GetLastIndex(),
			CommitIndex: l.GetCommitIndex(), SnapshotIndex: l.GetSnapshotIndex(),
			VotersWanted: int32(home.Replicas),
		}, nil
	}

	if s.cfg.Group == nil {
		return nil, errNoGroup
	}

	peers, err := s.cfg.Group.Peers(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.verify(ctx); err != nil {
		return nil, err
	}

	stats := s.cfg.Group.Stats()
	m := &pb.ListPeersResponse{
		Term: stats.Term, LastIndex: stats.LastIndex, CommitIndex: stats.CommitIndex,
		SnapshotIndex: stats.SnapshotIndex, VotersWanted: int32(s.cfg.Replicas),
	}
	m.Peers = wire.Each(peers, PeerMessage)
	return m, nil
}

// PeerMessage returns the wire form of a member of a Raft group.
func PeerMessage(p consensus.PeerStatus) *pb.Peer {
	m := &pb.Peer{
		Name: p.ID, RaftAddress: p.Address, Voter: p.Voter, Leader: p.Leader,
		Incarnation: p.Incarnation,
	}
	if p.Known {
		m.LastContact, m.LastIndex = durationpb.New(p.LastContact), p.LastIndex
	}
	return m
}

// AddPeer implements ClusterService. It waits until the new peer has caught up, and then makes it a
// voter.
func (s clusterService) AddPeer(
	ctx context.Context, req *pb.AddPeerRequest,
) (_ *pb.AddPeerResponse, err error) {
	defer s.convertError(ctx, &err)
	lead, err := s.leading()
	if err != nil {
		return nil, err
	}

	id := cell.ID(req.GetCell())
	a, err := s.agentFor(id, req.GetName())
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	peer := &pb.Peer{Name: string(a.Name), RaftAddress: a.RaftAddress}
	if peer.Incarnation, err = lead.incarnationOf(ctx, a); err != nil {
		return nil, err
	}

	switch {
	case id == "" && s.cfg.Group == nil:
		return nil, errNoGroup
	case id == "":
		err = s.addControl(ctx, consensus.Peer{
			ID: peer.GetName(), Address: peer.GetRaftAddress(), Voter: !req.GetNonVoter(),
			Incarnation: peer.GetIncarnation(),
		})
	default:
		err = s.addToCell(ctx, id, peer, req.GetNonVoter())
	}

	peer.Voter = !req.GetNonVoter()
	return &pb.AddPeerResponse{Peer: peer}, err
}

// agentFor returns the named agent if it is eligible for the Raft group of cell id, or for the
// control plane's if id is empty.
func (s clusterService) agentFor(id cell.ID, name string) (state.Agent, error) {
	a, ok := s.machine.View().Agent(command.AgentName(name))
	if !ok {
		return a, &state.NotFoundError{Kind: state.KindAgent, ID: name}
	}

	wanted := command.RoleControl
	if id != "" {
		wanted = command.RoleCell
	}
	if a.Role != wanted || a.Cell != id || a.RaftAddress == "" {
		return a, cell.Invalidf("name", "name an agent with the Raft group's role and cell",
			"belongs to a %v agent of cell %q with the Raft address %q",
			a.Role, a.Cell, a.RaftAddress)
	}
	return a, nil
}

func (s clusterService) addControl(ctx context.Context, p consensus.Peer) error {
	group := s.cfg.Group
	if err := group.AddPeer(ctx, consensus.Peer{
		ID: p.ID, Incarnation: p.Incarnation, Address: p.Address,
	}); err != nil {
		return err
	}
	if !p.Voter {
		return nil
	}

	for {
		ok, err := group.CaughtUp(ctx, p.ID)
		if err != nil {
			return err
		}
		if ok {
			return group.AddPeer(ctx, p)
		}
		if sleep.For(ctx, caughtUpPoll) != nil {
			return errNotCaughtUp
		}
	}
}

func (s clusterService) addToCell(ctx context.Context, id cell.ID, peer *pb.Peer, nonVoter bool) error {
	leader, err := s.replicaOfLeader(ctx, id)
	if err != nil {
		return err
	}

	if nonVoter {
		_, err := leader.ChangePeer(ctx, &pb.ChangePeerRequest{
			Change: pb.PeerChange_PEER_CHANGE_ADD_NON_VOTER, Peer: peer,
		})
		return cellError(id, err)
	}

	if err := promote(ctx, leader, peer); err != nil {
		return cellError(id, err)
	}

	return s.recordVoters(ctx, id, func(voters []command.Replica) []command.Replica {
		return append(without(voters, command.AgentName(peer.GetName())), command.Replica{
			Name: command.AgentName(peer.GetName()), RaftAddress: peer.GetRaftAddress(),
		})
	})
}

// RemovePeer implements ClusterService.
func (s clusterService) RemovePeer(
	ctx context.Context, req *pb.RemovePeerRequest,
) (_ *pb.RemovePeerResponse, err error) {
	defer s.convertError(ctx, &err)
	return &pb.RemovePeerResponse{}, s.removePeer(ctx, req)
}

func (s clusterService) removePeer(ctx context.Context, req *pb.RemovePeerRequest) error {
	if _, err := s.leading(); err != nil {
		return err
	}
	if err := cell.CheckID("name", req.GetName()); err != nil {
		return err
	}

	least := func(wanted int) int {
		if req.GetForce() {
			return 0
		}
		return wanted
	}
	id := cell.ID(req.GetCell())
	if id == "" {
		if s.cfg.Group == nil {
			return errNoGroup
		}
		return s.cfg.Group.RemovePeer(ctx, req.GetName(), least(s.cfg.Replicas))
	}

	leader, err := s.replicaOfLeader(ctx, id)
	if err != nil {
		return err
	}

	home, _ := s.machine.View().Cell(id)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	if _, err := leader.ChangePeer(ctx, &pb.ChangePeerRequest{
		Change: pb.PeerChange_PEER_CHANGE_REMOVE, Peer: &pb.Peer{Name: req.GetName()},
		VotersMin: int32(least(home.Replicas)),
	}); err != nil {
		return cellError(id, err)
	}

	return s.recordVoters(ctx, id, func(voters []command.Replica) []command.Replica {
		return without(voters, command.AgentName(req.GetName()))
	})
}

// TransferLeadership implements ClusterService.
func (s clusterService) TransferLeadership(
	ctx context.Context, req *pb.TransferLeadershipRequest,
) (_ *pb.TransferLeadershipResponse, err error) {
	defer s.convertError(ctx, &err)
	leader, err := s.transfer(ctx, cell.ID(req.GetCell()), req.GetName())
	return &pb.TransferLeadershipResponse{Leader: leader}, err
}

// transfer hands leadership over and returns the new leader. If none is known in time, it returns
// name, which may be empty.
func (s clusterService) transfer(ctx context.Context, id cell.ID, name string) (string, error) {
	if _, err := s.leading(); err != nil {
		return "", err
	}
	if id != "" {
		return s.transferCell(ctx, id, name)
	}
	if s.cfg.Group == nil {
		return "", errNoGroup
	}
	if err := s.cfg.Group.Transfer(ctx, name); err != nil {
		return "", err
	}

	// The transfer is done even if this expires
	wait, cancel := context.WithTimeout(ctx, transferMax)
	defer cancel()
	for wait.Err() == nil {
		if leader, _ := s.cfg.Group.Leader(); leader != "" && leader != string(s.cfg.Name) {
			return leader, nil
		}
		_ = sleep.For(wait, transferPoll) // the loop checks wait
	}
	return name, nil
}

func (s clusterService) transferCell(ctx context.Context, id cell.ID, name string) (string, error) {
	leader, err := s.replicaOfLeader(ctx, id)
	if err != nil {
		return "", err
	}

	home, _ := s.machine.View().Cell(id)
	if name != "" && !hasVoter(home.Voters, command.AgentName(name)) {
		return "", cell.Invalidf("name", "see fairlead cluster peers",
			"is %.140q, which is not a voter of cell %s", name, id)
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := leader.Lead(ctx, &pb.LeadRequest{Name: name}); err != nil {
		return "", cellError(id, err)
	}
	return name, nil
}

// recordVoters applies change to the voters in a cell's record.
func (s clusterService) recordVoters(
	ctx context.Context, id cell.ID, change func([]command.Replica) []command.Replica,
) error {
	var err error
	for range placeAttempts {
		c, ok := s.machine.View().Cell(id)
		if !ok {
			return &state.NotFoundError{Kind: state.KindCell, ID: string(id)}
		}

		voters := change(slices.Clone(c.Voters))
		slices.SortFunc(voters, func(a, b command.Replica) int { return cmp.Compare(a.Name, b.Name) })
		_, err = s.propose(ctx, command.SetCellVoters{
			Cell: id, Voters: voters, Generation: c.Generation, Time: s.instant(),
		})
		if !is[*state.StaleError](err) {
			return err
		}
	}
	return err
}
