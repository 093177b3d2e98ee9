package controlserver

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// After a recovery or a replacement, the original command names voters that were removed.
func TestRepeatedBootstrapAddsNoVoter(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		ctx := asPeer(t.Context(), command.RoleControl, "control-1", "")
		_, err := c.Registry().Bootstrap(ctx, &pb.BootstrapRequest{
			AdminKeyHash: bytes.Repeat([]byte{7}, 32),
			Voters:       []*pb.Peer{{Name: "control-2", RaftAddress: "control-2:444"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.group.members(); len(got) != 1 {
			t.Errorf("the members are %v, want only control-1", got)
		}
	})
}

func TestSilentVotersLimitTheFeatureLevel(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		c.register(command.RoleControl, "control-1", "")
		c.register(command.RoleGateway, "gateway-1", "")
		for a := range c.machine.View().Agents("") {
			a.FeatureLevelMax = cell.LevelMin - 1
			_, err := c.propose(c.ctx, command.RegisterAgent{Agent: a.Agent, Time: c.instant()})
			if err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(recentlySeenMax + time.Minute)

		_, err := c.Cluster().SetFeatureLevel(c.ctx, &pb.SetFeatureLevelRequest{Level: cell.LevelMin})
		const want = "on control-1, east-a:"
		if !strings.Contains(rejection.From(err).GetMessage(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	})
}

func TestNewLeaderDoesNotGiveAwayTheNameOfAnUnheardAgent(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		req := &pb.JoinRequest{
			Token: c.token(command.RoleCell, "east", ""), Name: "east-a", Csr: []byte("csr"),
		}
		c.group.follow()
		synctest.Wait()
		c.group.lead()
		synctest.Wait()

		_, err := c.Registry().Join(t.Context(), req)
		if connect.CodeOf(err) != connect.CodeUnavailable {
			t.Errorf("right after the election, got %v, want a retryable error", err)
		}

		<-time.After(aliveMax)
		if _, err := c.Registry().Join(t.Context(), req); err != nil {
			t.Errorf("after %v without the agent, got %v, want a certificate", aliveMax, err)
		}
	})
}

func TestAbandonDoesNotDiscardTheCopyOfASilentCell(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.cfg.Seen = func(*pb.GetLanesResponse) migrate.CellSeen {
			return migrate.CellSeen{Reachable: true}
		}
		m := c.moves()
		events := append(eventsUntilRamping(), migrate.Event{Kind: migrate.EventAbort})
		c.drive(m, c.startMove("ash", "west").GetId(), events...)
		c.kill("east")
		c.advance(15 * time.Second)

		west, req := c.dialer.cell("west"), &pb.AbandonCellRequest{Name: "east"}
		west.set(func() { west.hang = true })
		_, err := c.CellService().AbandonCell(c.ctx, req)
		if rejection.From(err).GetReason() != reasonCellUnreachable {
			t.Errorf("while west is silent, got %v, want %s", err, reasonCellUnreachable)
		}

		west.set(func() { west.hang = false })
		if _, err := c.CellService().AbandonCell(c.ctx, req); err != nil {
			t.Errorf("once west responds, got %v, want no error", err)
		}
	})
}

// fixedReplica reports its log, or times out if it has none.
type fixedReplica struct {
	rpc.ReplicaServiceClient
	log *pb.GetLogResponse
}

func (r fixedReplica) GetLog(context.Context, *pb.GetLogRequest) (*pb.GetLogResponse, error) {
	if r.log == nil {
		return nil, context.DeadlineExceeded
	}
	return r.log, nil
}

func TestRecoveryDoesNotFenceARunningReplicaUnseen(t *testing.T) {
	voters := []*pb.Peer{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}}
	replicas := []rpc.ReplicaServiceClient{
		fixedReplica{log: &pb.GetLogResponse{Name: "a", Open: true, Peers: voters}},
		fixedReplica{log: &pb.GetLogResponse{Name: "b"}}, // an empty disk
		fixedReplica{},
	}

	_, err := PlanRecovery(t.Context(), replicas, "", func(string) bool { return true })
	if rejection.From(err).GetReason() != reasonAgentAlive {
		t.Errorf("while c is starting, got %v, want %s", err, reasonAgentAlive)
	}

	_, err = PlanRecovery(t.Context(), replicas, "", func(name string) bool { return name != "c" })
	if err != nil {
		t.Errorf("once c is stopped, got %v, want a plan", err)
	}
}
