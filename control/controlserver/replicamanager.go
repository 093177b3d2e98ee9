package controlserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	// caughtUpEntries is how far a replica may lag behind its leader and still become a voter.
	caughtUpEntries = 64
	// caughtUpContact is how old the response that shows this may be.
	caughtUpContact = time.Second
	caughtUpPoll    = 100 * time.Millisecond
	// promoteTimeout limits how long an operator's call waits for a replica to catch up. After that
	// the replica stays a non-voter, and the call can be repeated.
	promoteTimeout = time.Minute

	reasonCellUnreachable = "CELL_UNREACHABLE"
	reasonNotCaughtUp     = "NOT_CAUGHT_UP"
)

// unreachableError is returned when a cell's leader is unknown or does not respond.
type unreachableError struct {
	cell cell.ID
	err  error
}

func (e *unreachableError) Error() string {
	return fmt.Sprintf("cell %s does not respond: %v", e.cell, e.err)
}
func (e *unreachableError) Unwrap() error { return e.err }

// cellError wraps the error of a call to a cell in an *unreachableError, unless it is the cell's
// own rejection.
func cellError(id cell.ID, err error) error {
	if err == nil || rejection.From(err) != nil {
		return err
	}
	return &unreachableError{id, err}
}

// errNoLeader is returned when no agent of a cell claims to be the leader.
var errNoLeader = errors.New("none of its agents is the leader")

// errNotCaughtUp is returned when a replica has not caught up in time and is still a non-voter.
var errNotCaughtUp = rejectf(connect.CodeUnavailable, reasonNotCaughtUp, "",
	"the replica was added but cannot vote until it has caught up: repeat the call")

// replicaOfLeader returns the client of the agent that leads a cell.
func (s *Server) replicaOfLeader(
	ctx context.Context, id cell.ID,
) (rpc.ReplicaServiceClient, error) {
	lead, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := s.topology.requireCluster(errNoGroup); err != nil {
		return nil, err
	}
	if _, ok := s.machine.View().Cell(id); !ok {
		return nil, &state.NotFoundError{Kind: state.KindCell, ID: string(id)}
	}

	leader, ok := lead.awaitLeaderOf(ctx, id)
	a, known := s.machine.View().Agent(leader.name)
	if !ok || !known {
		return nil, &unreachableError{id, errNoLeader}
	}
	return s.cfg.Dialer.Replica(a), ctx.Err()
}

// replicaManager carries out the reconciler's decisions about the replicas of cells.
type replicaManager struct{ server *Server }

// act carries out the reconciler's actions for a cell. A failed action will be decided again.
func (m replicaManager) act(ctx context.Context, l *cellLink, actions []reconcile.Action) {
	for _, action := range actions {
		if ctx.Err() != nil {
			return
		}

		call, cancel := context.WithTimeout(ctx, callTimeout)
		var err error
		switch a := action.(type) {
		case reconcile.OpenLog:
			err = m.openLog(call, a)
		case reconcile.AddPeer:
			err = m.addReplica(call, a)
		case reconcile.Propose, reconcile.Unplaceable: // the reconciler handles these itself
		}

		cancel()
		if err != nil && ctx.Err() == nil {
			l.log.WarnContext(ctx, "request to an agent failed; retrying",
				"action", fmt.Sprintf("%T", action), "error", err)
		}
	}
}

func (m replicaManager) openLog(ctx context.Context, log reconcile.OpenLog) error {
	req := &pb.OpenLogRequest{Cell: string(log.Cell)}
	for _, replica := range log.Voters {
		req.Voters = append(req.Voters, &pb.Peer{
			Name: string(replica.Name), RaftAddress: replica.RaftAddress, Voter: true,
		})
	}
	_, err := m.server.cfg.Dialer.Replica(log.Agent).OpenLog(ctx, req)
	if err == nil {
		m.server.cfg.Log.InfoContext(ctx, "an agent opened its log",
			"cell", string(log.Cell), "peer", string(log.Agent.Name))
	}
	return err
}

func (m replicaManager) addReplica(ctx context.Context, a reconcile.AddPeer) error {
	leader, err := m.server.replicaOfLeader(ctx, a.Cell)
	if err != nil {
		return err
	}

	lead, err := m.server.leading()
	if err != nil {
		return err
	}
	if err := promote(ctx, leader, &pb.Peer{
		Name: string(a.Agent.Name), RaftAddress: a.Agent.RaftAddress,
		Incarnation: lead.seenOf(a.Agent.Name).Incarnation,
	}); err != nil {
		return err
	}

	record := a.Record
	record.Time = m.server.instant()
	_, err = m.server.proposeAs(ctx, actorControl, record)
	return err
}

// promote makes an agent a voter in leader's Raft group. It is added as a non-voter first, which
// does not affect the quorum while its log is empty.
func promote(ctx context.Context, leader rpc.ReplicaServiceClient, peer *pb.Peer) error {
	if _, err := leader.ChangePeer(ctx, &pb.ChangePeerRequest{
		Change: pb.PeerChange_PEER_CHANGE_ADD_NON_VOTER, Peer: peer,
	}); err != nil {
		return err
	}

	for {
		l, err := leader.GetLog(ctx, &pb.GetLogRequest{})
		if err != nil {
			return err
		}
		if slices.ContainsFunc(l.GetPeers(), func(p *pb.Peer) bool {
			return p.GetName() == peer.GetName() && caughtUp(p, l.GetCommitIndex())
		}) {
			break
		}
		if sleep.For(ctx, caughtUpPoll) != nil {
			return errNotCaughtUp
		}
	}

	_, err := leader.ChangePeer(ctx, &pb.ChangePeerRequest{
		Change: pb.PeerChange_PEER_CHANGE_ADD_VOTER, Peer: peer,
	})
	return err
}

// caughtUp reports whether a replica responds to its leader and has nearly all of the log. It must
// have an entry, because an empty log is within caughtUpEntries of a short one.
func caughtUp(p *pb.Peer, committed uint64) bool {
	return p.GetLastContact() != nil && p.GetLastContact().AsDuration() <= caughtUpContact &&
		p.GetLastIndex() > 0 && p.GetLastIndex()+caughtUpEntries >= committed
}

// without removes the named voter.
func without(voters []command.Replica, name command.AgentName) []command.Replica {
	return slices.DeleteFunc(voters, func(replica command.Replica) bool {
		return replica.Name == name
	})
}
