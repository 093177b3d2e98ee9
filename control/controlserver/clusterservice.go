package controlserver

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/internal/sleep"
	"github.com/fairlead/fairlead/control/state"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// recentlySeenMax is how long a silent agent still limits the feature level, because a
	// restarting machine comes back with the release that it had.
	recentlySeenMax = 10 * time.Minute
	// transferPoll and transferMax control the wait for the new leader after a transfer.
	transferPoll = 50 * time.Millisecond
	transferMax  = 5 * time.Second
)

// clusterService implements ClusterService, which manages agents, Raft membership and snapshots.
type clusterService struct{ *Server }

// Cluster returns the handler of ClusterService.
func (s *Server) Cluster() fairleadv1connect.ClusterServiceHandler { return clusterService{s} }

// GetCluster implements ClusterService.
func (s clusterService) GetCluster(
	ctx context.Context, _ *fairleadv1.GetClusterRequest,
) (_ *fairleadv1.GetClusterResponse, err error) {
	defer s.convertError(ctx, &err)
	r, err := s.leading()
	if err != nil {
		return nil, err
	}
	view := s.machine.View()
	cluster, _ := view.Cluster()
	m := &fairleadv1.GetClusterResponse{
		ClusterId: cluster.ID, CreateTime: wire.Time(cluster.Created), FeatureLevel: featureLevel(view),
		Restores: cluster.Restores, RestoreTime: wire.Time(cluster.Restored),
		Leader: string(s.cfg.Name),
	}
	level, _ := s.commonLevel(r)
	m.FeatureLevelMax = int32(level)
	for a := range view.Agents("") {
		agent := agentMessage(a)
		if at, ok := r.lastSeen(a.Name); ok {
			agent.LastSeen = wire.Time(at)
		}
		m.Agents = append(m.Agents, agent)
	}
	for home := range view.Cells("") {
		m.Cells++
		m.Tenants += int64(home.Tenants)
	}
	for range view.Unplaced("") {
		m.Tenants++
	}
	return m, s.verify(ctx)
}

// commonLevel returns the highest feature level that all recently seen agents support, and the
// agent that limits it.
func (s clusterService) commonLevel(r *leadership) (level int, least command.AgentName) {
	level, least = command.FeatureLevelMax(), s.cfg.Name
	now := s.instant()
	for a := range s.machine.View().Agents("") {
		at, ok := r.lastSeen(a.Name)
		if !ok {
			at = r.began // silence counts only from the start of this term
		}
		if now.Sub(at) <= recentlySeenMax && a.FeatureLevelMax < level {
			level, least = a.FeatureLevelMax, a.Name
		}
	}
	return level, least
}

// SetFeatureLevel implements ClusterService.
func (s clusterService) SetFeatureLevel(
	ctx context.Context, req *fairleadv1.SetFeatureLevelRequest,
) (_ *fairleadv1.SetFeatureLevelResponse, err error) {
	defer s.convertError(ctx, &err)
	r, err := s.leading()
	if err != nil {
		return nil, err
	}
	if level, least := s.commonLevel(r); int(req.GetLevel()) > level {
		return nil, cell.Invalidf("level",
			"upgrade every agent first, or stop that agent and wait until it is forgotten",
			"is %d, but agent %s supports at most %d", req.GetLevel(), least, level)
	}
	c := command.SetFeatureLevel{Level: int(req.GetLevel()), Time: s.instant()}
	c.Autopilot = c.Level >= cell.Level6 && isNew(s.machine.View())
	res, err := s.propose(ctx, c)
	if err != nil {
		return nil, err
	}
	if !res.Repeated && c.Level >= cell.Level6 {
		r.resendAll() // policies now name their plan
	}
	return &fairleadv1.SetFeatureLevelResponse{Level: int32(res.Cluster.FeatureLevel)}, nil
}

// CreateJoinToken implements ClusterService. The token appears only in this response.
func (s clusterService) CreateJoinToken(
	ctx context.Context, req *fairleadv1.CreateJoinTokenRequest,
) (_ *fairleadv1.CreateJoinTokenResponse, err error) {
	defer s.convertError(ctx, &err)
	life := joinTokenLifetime
	if req.GetLifetime() != nil {
		life = req.GetLifetime().AsDuration()
	}
	if life < joinTokenLifetimeMin || life > joinTokenLifetimeMax ||
		req.GetLifetime().CheckValid() != nil && req.GetLifetime() != nil {
		return nil, cell.Invalidf("lifetime", "leave it out for the default of an hour",
			"is %v, outside %v to %v", life, joinTokenLifetimeMin, joinTokenLifetimeMax)
	}
	if s.cfg.Certifier == nil {
		return nil, errNoAuthority
	}
	id := cell.ID(req.GetCell())
	if _, ok := s.machine.View().Cell(id); id != "" && !ok {
		return nil, &state.NotFoundError{Kind: state.KindCell, ID: string(id)}
	}
	token := newJoinToken(s.cfg.Certifier.Fingerprint())
	now := s.instant()
	r, err := s.propose(ctx, command.CreateJoinToken{
		Hash: token.Hash(), Role: roleOf(req.GetRole()), Cell: id,
		Name: command.AgentName(req.GetName()), Expires: now.Add(life), Time: now,
	})
	if err != nil {
		return nil, err
	}
	return &fairleadv1.CreateJoinTokenResponse{
		Token: token.Reveal(), ExpireTime: wire.Time(r.JoinToken.Expires),
	}, nil
}

// ListMembers implements ClusterService. Any control agent responds with its own view, and names
// itself in the response.
func (s clusterService) ListMembers(
	context.Context, *fairleadv1.ListMembersRequest,
) (*fairleadv1.ListMembersResponse, error) {
	m := &fairleadv1.ListMembersResponse{SeenBy: string(s.cfg.Name)}
	if s.cfg.Members != nil {
		m.Members = s.cfg.Members()
	}
	return m, nil
}

// ListPeers implements ClusterService.
func (s clusterService) ListPeers(
	ctx context.Context, req *fairleadv1.ListPeersRequest,
) (_ *fairleadv1.ListPeersResponse, err error) {
	defer s.convertError(ctx, &err)
	m, err := s.listPeers(ctx, cell.ID(req.GetCell()))
	if err != nil {
		return nil, err
	}
	if r, err := s.leading(); err == nil {
		m.Healing = r.healer.healthOf(cell.ID(req.GetCell())).Status
	}
	return m, nil
}

func (s *Server) listPeers(ctx context.Context, id cell.ID) (*fairleadv1.ListPeersResponse, error) {
	if id != "" {
		leader, err := s.replicaOfLeader(ctx, id)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		l, err := leader.GetLog(ctx, &fairleadv1.GetLogRequest{})
		if err != nil {
			return nil, cellError(id, err)
		}
		home, _ := s.machine.View().Cell(id)
		return &fairleadv1.ListPeersResponse{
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
	m := &fairleadv1.ListPeersResponse{
		Term: stats.Term, LastIndex: stats.LastIndex, CommitIndex: stats.CommitIndex,
		SnapshotIndex: stats.SnapshotIndex, VotersWanted: int32(s.cfg.Replicas),
	}
	for _, p := range peers {
		m.Peers = append(m.Peers, peerMessage(p))
	}
	return m, nil
}

func peerMessage(p consensus.PeerStatus) *fairleadv1.Peer {
	m := &fairleadv1.Peer{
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
	ctx context.Context, req *fairleadv1.AddPeerRequest,
) (_ *fairleadv1.AddPeerResponse, err error) {
	defer s.convertError(ctx, &err)
	r, err := s.leading()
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
	peer := &fairleadv1.Peer{Name: string(a.Name), RaftAddress: a.RaftAddress}
	if peer.Incarnation, err = r.incarnationOf(ctx, a); err != nil {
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
	return &fairleadv1.AddPeerResponse{Peer: peer}, err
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

func (s clusterService) addToCell(ctx context.Context, id cell.ID, peer *fairleadv1.Peer, nonVoter bool) error {
	leader, err := s.replicaOfLeader(ctx, id)
	if err != nil {
		return err
	}
	if nonVoter {
		_, err := leader.ChangePeer(ctx, &fairleadv1.ChangePeerRequest{
			Change: fairleadv1.PeerChange_PEER_CHANGE_ADD_NON_VOTER, Peer: peer,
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
	ctx context.Context, req *fairleadv1.RemovePeerRequest,
) (_ *fairleadv1.RemovePeerResponse, err error) {
	defer s.convertError(ctx, &err)
	return &fairleadv1.RemovePeerResponse{}, s.removePeer(ctx, req)
}

func (s clusterService) removePeer(ctx context.Context, req *fairleadv1.RemovePeerRequest) error {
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
	if _, err := leader.ChangePeer(ctx, &fairleadv1.ChangePeerRequest{
		Change: fairleadv1.PeerChange_PEER_CHANGE_REMOVE, Peer: &fairleadv1.Peer{Name: req.GetName()},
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
	ctx context.Context, req *fairleadv1.TransferLeadershipRequest,
) (_ *fairleadv1.TransferLeadershipResponse, err error) {
	defer s.convertError(ctx, &err)
	leader, err := s.transfer(ctx, cell.ID(req.GetCell()), req.GetName())
	return &fairleadv1.TransferLeadershipResponse{Leader: leader}, err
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
	if name != "" && !slices.ContainsFunc(home.Voters, func(v command.Replica) bool {
		return string(v.Name) == name
	}) {
		return "", cell.Invalidf("name", "see fairlead cluster peers",
			"is %.140q, which is not a voter of cell %s", name, id)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := leader.Lead(ctx, &fairleadv1.LeadRequest{Name: name}); err != nil {
		return "", cellError(id, err)
	}
	return name, nil
}
