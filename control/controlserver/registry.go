package controlserver

import (
	"context"
	"crypto/sha256"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	reasonNoAuthority = "NO_AUTHORITY"
	reasonJoinToken   = "JOIN_TOKEN_INVALID"
	reasonAgentAlive  = "AGENT_ALIVE"

	// bootstrapKey is the id of the first admin key. It is fixed so that repeated calls create at
	// most one.
	bootstrapKey command.KeyID = "key_bootstrap"
	// joinHostsMax limits the names and addresses in a certificate.
	joinHostsMax = 20
	// aliveMax is how long after its last registration an agent is presumed to be running.
	aliveMax = 30 * time.Second
)

// BarredUntilCellExists is the reason why an agent that runs before its cell is created may not
// vote. Unlike the other reasons, it is no fault.
const BarredUntilCellExists = "the agent's cell has not been created"

// registry implements RegistryService, which other agents call.
type registry struct{ *Server }

// Registry returns the handler of RegistryService.
func (s *Server) Registry() fairleadv1connect.RegistryServiceHandler { return registry{s} }

// peerError returns the error for a call that lacks an agent certificate or has the wrong one.
func peerError(format string, args ...any) error {
	return rejectf(connect.CodePermissionDenied, rejection.ReasonNotAllowed, "", format, args...)
}

// peer returns the calling agent.
func (s registry) peer(ctx context.Context) (Peer, error) {
	if s.cfg.Peer != nil {
		if p, ok := s.cfg.Peer(ctx); ok {
			return p, nil
		}
	}
	return Peer{}, peerError("this call is for the cluster's agents: use an agent certificate")
}

// Register implements RegistryService. An agent can register only itself. A registration that
// changes nothing writes no log entry.
func (s registry) Register(
	ctx context.Context, req *pb.RegisterRequest,
) (_ *pb.RegisterResponse, err error) {
	defer s.convertError(ctx, &err)
	p, err := s.peer(ctx)
	if err != nil {
		return nil, err
	}
	leadership, err := s.leading()
	if err != nil {
		return nil, err
	}
	a := agentOf(req)
	if a.Name != p.Name || a.Role != p.Role || a.Cell != p.Cell {
		return nil, peerError(
			"the certificate belongs to %s %.140q, but the request names %s %.140q: an agent can "+
				"only register itself", p.Role, p.Name, a.Role, a.Name)
	}
	if a.Role == command.RoleCell { // it may register before its cell is created
		if err := cell.CheckID("agent.cell", string(a.Cell)); err != nil {
			return nil, err
		}
	}
	if fenced := s.fenceIncarnation(req); fenced != nil {
		return fenced, nil
	}
	resp, err := s.register(ctx, leadership, p, req)
	if err != nil {
		return nil, err
	}
	now := s.machine.latest.Load()
	resp.FeatureLevel, resp.Control = featureLevel(now.view), now.control()
	return resp, nil
}

// register records an authenticated agent, and returns what it must do.
func (s registry) register(
	ctx context.Context, r *leadership, p Peer, req *pb.RegisterRequest,
) (*pb.RegisterResponse, error) {
	a, resp := agentOf(req), &pb.RegisterResponse{}
	assigned, err := s.assigned(ctx, p)
	if err != nil {
		return nil, err
	}
	if assigned {
		resp.Order = pb.AgentOrder_AGENT_ORDER_TAKE_ROLE
		r.recordSeen(a, req, resp.GetOrder(), s.instant())
		return resp, nil
	}
	s.orderRecovery(r, a, req, resp)
	if resp.GetOrder() == pb.AgentOrder_AGENT_ORDER_SUPERSEDED {
		return resp, nil // it is not registered, so nothing is routed to it
	}
	old, known := s.machine.View().Agent(a.Name)
	a.LogOpen = a.LogOpen || known && old.LogOpen
	if !known || old.Agent != a {
		if _, err := s.proposeAs(ctx, p.actor(), command.RegisterAgent{Agent: a, Time: s.instant()}); err != nil {
			return nil, err
		}
	}
	if !req.GetLogOpen() && a.RaftAddress != "" && a.Role != command.RoleStandby {
		home, exists := s.machine.View().Cell(a.Cell) // read once, because the cell may be forming
		voters, err := s.votersOf(ctx, a, home)
		if err != nil {
			return nil, err
		}
		resp.RaftBarred = reconcile.RaftBarred(a, voters)
		if a.Role == command.RoleCell && !exists {
			// The agent will probably be an initial voter. It may not vote yet, because a restored
			// control plane can lack the record of a cell that has a log.
			home.Phase, resp.RaftBarred = placement.PhaseForming, BarredUntilCellExists
		}
		resp.Order = s.orderIncarnation(r, a, home, voters, req)
	}
	r.recordSeen(a, req, resp.GetOrder(), s.instant())
	return resp, nil
}

func agentOf(req *pb.RegisterRequest) command.Agent {
	m := req.GetAgent()
	return command.Agent{
		Name: command.AgentName(m.GetName()), Role: roleOf(m.GetRole()), Cell: cell.ID(m.GetCell()),
		APIAddress:  m.GetApiAddress(),
		RaftAddress: m.GetRaftAddress(), Version: m.GetVersion(),
		FeatureLevelMax: int(m.GetFeatureLevelMax()), LogOpen: req.GetLogOpen(),
		Standby: req.GetStandby(),
	}
}

// Bootstrap implements RegistryService. It creates the cluster's record and its first API keys,
// and applies the deployed cells. Repeating a call changes nothing.
func (s registry) Bootstrap(
	ctx context.Context, req *pb.BootstrapRequest,
) (_ *pb.BootstrapResponse, err error) {
	defer s.convertError(ctx, &err)
	p, err := s.peer(ctx)
	if err == nil && p.Role != command.RoleControl {
		err = peerError(
			"the certificate belongs to a %s agent: bootstrapping needs a control agent's "+
				"certificate", p.Role)
	}
	if err != nil {
		return nil, err
	}
	hash := req.GetAdminKeyHash()
	if len(hash) != sha256.Size {
		return nil, cell.Invalidf("admin_key_hash", "give the 32 bytes of a SHA-256",
			"has %d bytes", len(hash))
	}
	if req.GetDryRun() {
		return s.previewDeployment(ctx, req)
	}

	// A repeated call may name voters that have since been replaced, or removed by a recovery.
	_, existed := s.machine.View().Cluster()
	created, err := s.bootstrapCluster(ctx, p.actor(), [sha256.Size]byte(hash))
	if err == nil && created && !existed {
		err = s.addVoters(ctx, req.GetVoters())
	}
	if err == nil {
		err = s.verify(ctx)
	}
	if err != nil {
		return nil, err
	}

	c, _ := s.machine.View().Cluster()
	resp := &pb.BootstrapResponse{ClusterId: c.ID, Created: created}
	resp.WorkerKeyUnknown, err = s.addWorkerKey(ctx, p.actor(), req.GetWorkerKeyHash())
	if err != nil {
		return nil, err
	}
	resp.Cells, err = s.deployCells(ctx, req.GetCells())
	return resp, err
}

// bootstrapCluster creates the record and the key if they are missing, so it can be repeated after
// a crash between the two. Of two concurrent calls, the one that creates the key wins.
func (s registry) bootstrapCluster(ctx context.Context, actor string, hash [32]byte) (created bool, err error) {
	if err := s.ensureCluster(ctx, actor); err != nil {
		return false, err
	}
	if s.hasAdmin() {
		k, ok := s.machine.View().Key(bootstrapKey)
		return ok && k.Hash == hash && k.LiveAt(s.instant()), nil // a retry after a lost response
	}
	_, err = s.proposeAs(ctx, actor, command.CreateKey{
		Key: bootstrapKey, Permissions: []cell.Permission{cell.PermissionOperate, cell.PermissionAdmin},
		Hash: hash, Description: "the cluster's first key",
		Time: s.instant(),
	})
	if is[*state.ExistsError](err) {
		return false, nil
	}
	return err == nil, err
}

// ensureCluster creates the cluster's record if it is missing.
func (s *Server) ensureCluster(ctx context.Context, actor string) error {
	if _, ok := s.machine.View().Cluster(); ok {
		return nil
	}
	_, err := s.proposeAs(ctx, actor, command.CreateCluster{ID: s.cfg.ClusterID, Time: s.instant()})
	if is[*state.ExistsError](err) {
		return nil
	}
	return err
}

func (s registry) hasAdmin() bool {
	now := s.instant()
	for k := range s.machine.View().KeysOf("", "") {
		if k.LiveAt(now) && k.Caller().May(cell.PermissionAdmin) {
			return true
		}
	}
	return false
}

// addVoters adds the initial voters that the log does not have yet.
func (s registry) addVoters(ctx context.Context, voters []*pb.Peer) error {
	if s.cfg.Group == nil || len(voters) == 0 {
		return nil
	}
	current, err := s.votersOf(ctx, command.Agent{Role: command.RoleControl}, state.Cell{})
	if err != nil {
		return err
	}
	for _, v := range voters {
		if hasVoter(current, command.AgentName(v.GetName())) {
			continue
		}
		if err := s.cfg.Group.AddPeer(ctx, consensus.Peer{
			ID: v.GetName(), Address: v.GetRaftAddress(), Voter: true,
		}); err != nil {
			return err
		}
	}
	return nil
}

// Join implements RegistryService by exchanging a join token for a certificate. The certificate is
// signed before the token is spent, so an invalid request does not use up the token. It is returned
// only afterward, so only one of two concurrent requests gets a certificate.
func (s registry) Join(ctx context.Context, req *pb.JoinRequest) (_ *pb.JoinResponse, err error) {
	defer s.convertError(ctx, &err)
	token, err := identity.ParseToken("token", req.GetToken())
	if err != nil {
		return nil, err
	}
	leadership, err := s.leading()
	if err != nil {
		return nil, err
	}
	if s.cfg.Certifier == nil {
		return nil, errNoAuthority
	}
	name := command.AgentName(req.GetName())
	if err := cell.CheckID("name", req.GetName()); err != nil {
		return nil, err
	}
	if n := len(req.GetHosts()); n > joinHostsMax {
		return nil, cell.Invalidf("hosts", "give only the addresses that other agents connect to",
			"has %d entries, but the limit is %d", n, joinHostsMax)
	}
	t, ok := s.machine.View().JoinToken(token.Hash())
	if !ok { // the log decides whether a known token is still valid
		return nil, errJoinToken
	}
	if err := s.mayJoin(leadership, name, t.Role, t.Cell); err != nil {
		return nil, err
	}
	cert, authority, err := s.cfg.Certifier.Sign(req.GetCsr(), t.Role, name, t.Cell, req.GetHosts())
	if err != nil {
		return nil, err
	}
	if _, err := s.proposeAs(ctx, Peer{Role: t.Role, Name: name}.actor(), command.UseJoinToken{
		Hash: token.Hash(), Name: name, Time: s.instant(),
	}); err != nil {
		return nil, tokenError(err)
	}
	c, _ := s.machine.View().Cluster()
	m := &pb.JoinResponse{Certificate: cert, Authority: authority, ClusterId: c.ID}
	if s.cfg.GossipKeys != nil {
		m.GossipKeys = s.cfg.GossipKeys()
	}
	return m, nil
}

// mayJoin rejects the name of an agent that is running or has another role or cell, because the
// certificate would let the caller impersonate it.
func (s registry) mayJoin(
	r *leadership, name command.AgentName, role command.Role, id cell.ID,
) error {
	a, ok := s.machine.View().Agent(name)
	if !ok {
		return nil
	}
	if (a.Role != role || a.Cell != id) && (!a.Standby || role != command.RoleStandby) {
		return &state.ExistsError{Kind: state.KindAgent, ID: string(name)}
	}

	at := r.seenOf(name).At
	if at == 0 && !r.observed().Silent(name, s.instant(), *s.cfg.Reconcile) {
		return rejectf(connect.CodeUnavailable, reasonAgentAlive, "name",
			"agent %s may be running, because the control plane's leader was just elected: try "+
				"again in %v", name, s.cfg.Reconcile.SeenMax)
	}
	if at != 0 && s.instant().Sub(at) < aliveMax {
		return preconditionf(reasonAgentAlive, "name",
			"agent %s is running: stop it first to replace it, or choose another name", name)
	}
	return nil
}

var (
	errNoAuthority = preconditionf(reasonNoAuthority, "",
		"this control agent does not hold the cluster's CA key: use one that does")
	errJoinToken = rejectf(connect.CodePermissionDenied, reasonJoinToken, "token",
		"the token is unknown, used, expired, or for another agent: create a new one with "+
			"fairlead cluster token")
)

// tokenError hides the reason why a token is invalid from the unauthenticated caller.
func tokenError(err error) error {
	if is[*state.TokenError](err) || is[*state.NotFoundError](err) {
		return errJoinToken
	}
	return err
}
