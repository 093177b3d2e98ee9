package controlserver

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/identity"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// Bootstrapping needs a control agent's certificate, creates the first API key once, and is safe to
// retry.
func TestBootstrapOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) { // already bootstrapped
		ask := func(role command.Role, b byte) (*pb.BootstrapResponse, error) {
			return c.Registry().Bootstrap(asPeer(t.Context(), role, "control-1", ""),
				&pb.BootstrapRequest{AdminKeyHash: bytes.Repeat([]byte{b}, 32)})
		}
		again, err := ask(command.RoleControl, 7)
		if err != nil || !again.GetCreated() || again.GetClusterId() != "cluster-x" {
			t.Errorf("%v, %v", again, err)
		}
		before := c.machine.View().Index()
		other, err := ask(command.RoleControl, 8)
		if err != nil || other.GetCreated() || c.machine.View().Index() != before {
			t.Errorf("%v, %v", other, err)
		}
		if _, err := ask(command.RoleCell, 7); connect.CodeOf(err) != connect.CodePermissionDenied {
			t.Error(err)
		}
		if caller, ok := c.Lookup([32]byte(bytes.Repeat([]byte{7}, 32))); !ok ||
			!caller.May(cell.PermissionAdmin) || !caller.May(cell.PermissionOperate) {
			t.Errorf("%+v, %v", caller, ok)
		}
		g, err := c.Cluster().GetCluster(c.ctx, &pb.GetClusterRequest{})
		if err != nil || g.GetClusterId() != "cluster-x" || g.GetFeatureLevel() != cell.LevelMin ||
			int(g.GetFeatureLevelMax()) != command.FeatureLevelMax() ||
			g.GetLeader() != "control-1" {
			t.Errorf("%v, %v", g, err)
		}
	})
}

// The voters that the log lacks are added.
func TestBootstrapAddsVoters(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		if err := (registry{c.Server}).addVoters(t.Context(), []*pb.Peer{
			{Name: "control-1", RaftAddress: "c1:1"}, {Name: "control-2", RaftAddress: "c2:1"},
		}); err != nil {
			t.Fatal(err)
		}
		if p := c.group.members()["control-2"]; !p.Voter || p.Address != "c2:1" ||
			len(c.group.members()) != 2 {
			t.Errorf("%v", c.group.members())
		}
	})
}

func (c *cluster) token(role command.Role, id, name string) string {
	c.t.Helper()
	a, err := c.Cluster().CreateJoinToken(c.ctx, &pb.CreateJoinTokenRequest{
		Role: pb.AgentRole(role), Cell: id, Name: name,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	if life := time.Until(a.GetExpireTime().AsTime()); life != time.Hour {
		c.t.Errorf("lives for %v", life)
	}
	return a.GetToken()
}

// A token yields one certificate, for its role and cell, and is never revealed.
func TestJoin(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		token := c.token(command.RoleCell, "east", "")
		p, err := identity.ParseToken("token", token)
		if err != nil || fmt.Sprintf("%v %+v", p, p) != "(join token) (join token)" {
			t.Errorf("%v", err)
		}
		join := func(token, name string, csr string) (*pb.JoinResponse, error) {
			return c.Registry().Join(t.Context(), &pb.JoinRequest{
				Token: token, Name: name, Csr: []byte(csr),
			})
		}
		// does not consume the token
		if _, err := join(token, "east-b", ""); rejection.From(err).GetField() != "csr" {
			t.Error(err)
		}
		a, err := join(token, "east-b", "csr")
		if err != nil || string(a.GetCertificate()) != "certificate of cell east-b east" ||
			a.GetClusterId() != "cluster-x" || len(a.GetGossipKeys()) != 1 {
			t.Errorf("%v, %v", a, err)
		}
		for name, c2 := range map[string]struct {
			token, name    string
			code           connect.Code
			reason, before string
		}{
			"used": {
				token: token, name: "east-c", code: connect.CodePermissionDenied,
				reason: "JOIN_TOKEN_INVALID",
			},
			"unknown": {
				token: identity.NewToken([32]byte{}).Reveal(), name: "x",
				code: connect.CodePermissionDenied, reason: "JOIN_TOKEN_INVALID",
			},
			"another's": {
				token: c.token(command.RoleGateway, "", "g1"), name: "g2",
				code: connect.CodePermissionDenied, reason: "JOIN_TOKEN_INVALID",
			},
			"no token": {
				token: "flj_x", name: "x", code: connect.CodeInvalidArgument, reason: "BAD_FIELD",
			},
			"no name": {
				token: c.token(command.RoleGateway, "", ""), code: connect.CodeInvalidArgument,
				reason: "BAD_FIELD",
			},
			"of one that runs": {
				token: c.token(command.RoleCell, "east", ""), name: "east-a",
				code: connect.CodeFailedPrecondition, reason: "AGENT_ALIVE",
			},
			"of something else": {
				token: c.token(command.RoleGateway, "", ""), name: "east-a",
				code: connect.CodeAlreadyExists, reason: "ALREADY_EXISTS",
			},
		} {
			_, err := join(c2.token, c2.name, "csr")
			if connect.CodeOf(err) != c2.code || rejection.From(err).GetReason() != c2.reason ||
				strings.Contains(err.Error(), c2.token) && c2.token != "" {
				t.Errorf("%s: %v", name, err)
			}
		}
		late := c.token(command.RoleGateway, "", "")
		<-time.After(time.Hour)
		_, err = join(late, "g3", "csr")
		if rejection.From(err).GetReason() != "JOIN_TOKEN_INVALID" {
			t.Error(err)
		}
		// An agent that has been silent for an hour may be replaced.
		if _, err := join(c.token(command.RoleCell, "east", ""), "east-a", "csr"); err != nil {
			t.Error(err)
		}
	})
}

// Only one of two concurrent uses of a token succeeds.
func TestJoinRace(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		token := c.token(command.RoleGateway, "", "")
		var (
			mu  sync.Mutex
			won int
			wg  sync.WaitGroup
		)
		for i := range 10 {
			wg.Go(func() {
				_, err := c.Registry().Join(t.Context(), &pb.JoinRequest{
					Token: token, Name: fmt.Sprint("g", i), Csr: []byte("csr"),
				})
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					won++
				} else if rejection.From(err).GetReason() != "JOIN_TOKEN_INVALID" {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if won != 1 {
			t.Errorf("%d got a certificate", won)
		}
	})
}

func TestJoinTokenRejections(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		gateway := pb.AgentRole_AGENT_ROLE_GATEWAY
		for name, x := range map[string]struct {
			req    *pb.CreateJoinTokenRequest
			field  string
			reason string
		}{
			"short": {
				&pb.CreateJoinTokenRequest{
					Role: gateway, Lifetime: durationpb.New(time.Second),
				}, "lifetime", "BAD_FIELD",
			},
			"long": {
				&pb.CreateJoinTokenRequest{
					Role: gateway, Lifetime: durationpb.New(25 * time.Hour),
				}, "lifetime", "BAD_FIELD",
			},
			"no role": {&pb.CreateJoinTokenRequest{}, "role", "BAD_FIELD"},
			"no cell": {
				&pb.CreateJoinTokenRequest{Role: pb.AgentRole_AGENT_ROLE_CELL},
				"cell", "BAD_FIELD",
			},
			"unknown cell": {
				&pb.CreateJoinTokenRequest{
					Role: pb.AgentRole_AGENT_ROLE_CELL, Cell: "x",
				}, "cell", "NOT_FOUND",
			},
			"cell": {
				&pb.CreateJoinTokenRequest{Role: gateway, Cell: "x"}, "cell", "NOT_FOUND",
			},
		} {
			_, err := c.Cluster().CreateJoinToken(c.ctx, x.req)
			if r := rejection.From(err); r.GetReason() != x.reason || r.GetField() != x.field {
				t.Errorf("%s: %v", name, err)
			}
		}
		c.cfg.Certifier = nil
		_, err := c.Cluster().CreateJoinToken(c.ctx,
			&pb.CreateJoinTokenRequest{Role: gateway})
		if rejection.From(err).GetReason() != "NO_AUTHORITY" {
			t.Error(err)
		}
		_, err = c.Registry().Join(t.Context(), &pb.JoinRequest{
			Token: identity.NewToken([32]byte{}).Reveal(), Name: "g", Csr: []byte("x"),
		})
		if rejection.From(err).GetReason() != "NO_AUTHORITY" {
			t.Error(err)
		}
	})
}

// An agent can register only itself. A repeated registration adds a log entry only if something
// changed.
func TestRegister(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		agent := func(change func(*pb.Agent)) *pb.RegisterRequest {
			a := &pb.Agent{
				Name: "g", Role: pb.AgentRole_AGENT_ROLE_GATEWAY, ApiAddress: "g:1",
				Version: "v1", FeatureLevelMax: cell.LevelMin,
			}
			change(a)
			return &pb.RegisterRequest{Agent: a}
		}
		ctx := asPeer(t.Context(), command.RoleGateway, "g", "")
		a, err := c.Registry().Register(ctx, agent(func(*pb.Agent) {}))
		if err != nil || a.GetFeatureLevel() != cell.LevelMin {
			t.Errorf("%v, %v", a, err)
		}
		index := c.machine.View().Index()
		for range 3 {
			if _, err := c.Registry().Register(ctx, agent(func(*pb.Agent) {})); err != nil {
				t.Error(err)
			}
		}
		if got := c.machine.View().Index(); got != index {
			t.Errorf("%d entries for nothing", got-index)
		}
		_, err = c.Registry().Register(ctx,
			agent(func(a *pb.Agent) { a.ApiAddress = "g:2" }))
		if err != nil {
			t.Error(err)
		}
		if got, _ := c.machine.View().Agent("g"); got.APIAddress != "g:2" {
			t.Errorf("%+v", got)
		}
		for name, change := range map[string]func(*pb.Agent){
			"name": func(a *pb.Agent) { a.Name = "h" },
			"role": func(a *pb.Agent) { a.Role = pb.AgentRole_AGENT_ROLE_CONTROL },
			"cell": func(a *pb.Agent) { a.Cell = "east" },
		} {
			_, err := c.Registry().Register(ctx,
				agent(change))
			if connect.CodeOf(err) != connect.CodePermissionDenied {
				t.Errorf("%s: %v", name, err)
			}
		}
		_, err = c.Registry().Register(t.Context(),
			agent(func(*pb.Agent) {}))
		if connect.CodeOf(err) != connect.CodePermissionDenied {
			t.Error(err)
		}
		c.register(command.RoleControl, "control-1", "")
		a, err = c.Registry().Register(ctx, agent(func(*pb.Agent) {}))
		if err != nil || len(a.GetControl()) != 1 ||
			a.GetControl()[0].GetApiAddress() != "control-1:443" {
			t.Errorf("%v, %v", a, err)
		}
	})
}

// The feature level cannot exceed that of any recently seen agent.
func TestFeatureLevel(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.register(command.RoleControl, "control-1", "")
		cluster, err := c.Cluster().GetCluster(c.ctx, &pb.GetClusterRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if got := int(cluster.GetFeatureLevelMax()); got != command.FeatureLevelMax() {
			t.Errorf("the agents support level %d, want %d", got, command.FeatureLevelMax())
		}
		if a, err := c.Cluster().SetFeatureLevel(c.ctx,
			&pb.SetFeatureLevelRequest{Level: cell.LevelMin}); err != nil || a.GetLevel() != cell.LevelMin {
			t.Errorf("%v, %v", a, err)
		}
		above := int32(command.FeatureLevelMax()) + 1
		for _, level := range []int32{0, -1, cell.LevelMin - 1, above, 100} {
			_, err := c.Cluster().SetFeatureLevel(c.ctx,
				&pb.SetFeatureLevelRequest{Level: level})
			if rejection.From(err).GetField() != "level" {
				t.Errorf("%d: %v", level, err)
			}
		}
		ctx := asPeer(t.Context(), command.RoleGateway, "old", "")
		old := &pb.Agent{
			Name: "old", Role: pb.AgentRole_AGENT_ROLE_GATEWAY, ApiAddress: "old:1",
			Version: "v1", FeatureLevelMax: cell.LevelMin - 1,
		}
		if a, err := c.Registry().Register(ctx,
			&pb.RegisterRequest{Agent: old}); err != nil || a.GetFeatureLevel() != cell.LevelMin {
			t.Errorf("%v, %v", a, err)
		}
		_, err = c.Cluster().SetFeatureLevel(c.ctx,
			&pb.SetFeatureLevelRequest{Level: cell.LevelMin})
		if rejection.From(err).GetField() != "level" {
			t.Errorf("an agent does not understand it: %v", err)
		}
		old.FeatureLevelMax = cell.LevelMin
		if a, err := c.Registry().Register(ctx,
			&pb.RegisterRequest{Agent: old}); err != nil || a.GetFeatureLevel() != cell.LevelMin {
			t.Errorf("%v, %v", a, err)
		}
		if a, err := c.Cluster().SetFeatureLevel(c.ctx,
			&pb.SetFeatureLevelRequest{Level: cell.LevelMin}); err != nil || a.GetLevel() != cell.LevelMin {
			t.Errorf("%v, %v", a, err)
		}
	})
}
