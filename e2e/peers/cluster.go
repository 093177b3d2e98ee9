package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	replicas = 3
	// setupTimeout limits each step of forming a cluster.
	setupTimeout = time.Minute
)

func cellName(i int) string { return fmt.Sprintf("cell-%c", 'a'+i) }

// startCluster starts a control agent, a gateway and cells of three replicas, all with TLS. The
// tenants are spread evenly over the cells and share one client.
func startCluster(ctx context.Context, o options, s *server, cells, tenants int) (queue, error) {
	layout, err := launchAgents(ctx, o, s, cells)
	if err != nil {
		return nil, err
	}
	admin, err := layout.ClientConfig(layout.AdminKeyFile())
	if err != nil {
		return nil, err
	}
	f := &fairlead{
		options: o, server: s, addr: admin.Addr, caFile: admin.CAFile, cells: cells,
		operation: operation, keys: map[string]client.Token{"admin": admin.Token},
	}
	conn, err := client.Dial(admin)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := createCells(ctx, conn, cells); err != nil {
		return nil, err
	}
	if err := createTenants(ctx, conn, cells, tenants); err != nil {
		return nil, err
	}
	if err := f.createKeys(ctx, conn); err != nil {
		return nil, err
	}
	if err := f.shareClient(tenants); err != nil {
		return nil, err
	}
	// Only the first tenant calls, so that it can still be measured alone. Its key was created
	// last, so the gateway then has all other keys and routes.
	first, err := client.New(f.config(tenantName(0)))
	if err != nil {
		return nil, err
	}
	defer first.Close()
	return f, until(ctx, func(ctx context.Context) error {
		for _, err := range first.List(ctx, client.Filter{}) {
			return err
		}
		return nil
	})
}

func launchAgents(ctx context.Context, o options, s *server, cells int) (*launch.Cluster, error) {
	binary, err := filepath.Abs(o.binary)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int{}
	for i := range cells {
		sizes[cellName(i)] = replicas
	}
	c := &launch.Cluster{Dir: s.dir, Binary: binary, Agents: launch.Agents(1, sizes, 1)}
	for i := range c.Agents {
		if err := c.Agents[i].ChoosePorts(); err != nil {
			return nil, err
		}
	}
	if err := c.Prepare(ctx); err != nil {
		return nil, err
	}
	for _, a := range c.Agents {
		m, err := addAgent(ctx, s, a, c.AgentEnv(a, c.Path(a.Name)))
		if err != nil {
			return nil, err
		}
		m.env = append(m.env, unlimitedRate("AGENT")...)
		m.env = append(m.env, o.env...)
		if a.Role == launch.RoleCell {
			m.env = append(m.env, o.cellEnv...)
		}
		if err := m.start(ctx, m.command(ctx, binary, "agent"), nil); err != nil {
			return nil, err
		}
	}
	return c, c.Bootstrap(ctx, setupTimeout)
}

// addAgent returns the server for an agent. If the network has a delay, relays take the addresses
// that the agent advertises. Gossip is not delayed, because no job waits for it.
func addAgent(ctx context.Context, s *server, a launch.Agent, env []string) (*server, error) {
	roundTrip := s.network.servers
	if a.Role == launch.RoleGateway {
		roundTrip = s.network.clients
	}
	port, err := s.behindRelay(ctx, a.APIPort, roundTrip)
	if err != nil {
		return nil, err
	}
	m := s.addMember(port)
	m.env = append(slices.Clip(env), "FAIRLEAD_AGENT_LISTEN="+m.addr())
	if a.Role == launch.RoleGateway {
		return m, nil
	}

	port, err = s.behindRelay(ctx, a.RaftPort, roundTrip)
	m.env = append(m.env, "FAIRLEAD_AGENT_RAFT_LISTEN="+loopbackAt(port))
	return m, err
}

func createCells(ctx context.Context, admin *client.Conn, cells int) error {
	service := fairleadv1connect.NewCellServiceClient(admin.HTTP, admin.URL, admin.Options...)
	return parallel(ctx, cells, func(ctx context.Context, i int) error {
		return until(ctx, func(ctx context.Context) error {
			got, err := service.GetCell(ctx, &fairleadv1.GetCellRequest{Name: cellName(i)})
			if err != nil {
				_, err = service.CreateCell(ctx, &fairleadv1.CreateCellRequest{
					Name: cellName(i), Kind: fairleadv1.CellKind_CELL_KIND_POOLED, Replicas: replicas,
				})
			}
			c := got.GetCell()
			if err == nil && (c.GetPhase() != fairleadv1.CellPhase_CELL_PHASE_OPEN || c.GetLeader() == "") {
				err = fmt.Errorf("%s is not open or has no leader", cellName(i))
			}
			return err
		})
	})
}

func createTenants(ctx context.Context, admin *client.Conn, cells, tenants int) error {
	service := fairleadv1connect.NewTenantServiceClient(admin.HTTP, admin.URL, admin.Options...)
	return parallel(ctx, callers, func(ctx context.Context, caller int) (err error) {
		for i := caller; i < tenants && err == nil; i += callers {
			_, err = service.CreateTenant(ctx, &fairleadv1.CreateTenantRequest{
				Id: tenantName(i), Placement: &fairleadv1.PlacementRules{Cell: cellName(i % cells)},
			})
		}
		return err
	})
}

// createKeys creates the API keys that fairlead dev would have, the first tenant's last.
func (f *fairlead) createKeys(ctx context.Context, admin *client.Conn) error {
	submit := []fairleadv1.Scope{fairleadv1.Scope_SCOPE_SUBMIT, fairleadv1.Scope_SCOPE_READ}
	requests := []*fairleadv1.CreateKeyRequest{
		{Description: "worker", Scopes: []fairleadv1.Scope{fairleadv1.Scope_SCOPE_WORK}},
		{Description: "application", Scopes: submit},
	}
	for i := callers - 1; i >= 0; i-- {
		requests = append(requests, &fairleadv1.CreateKeyRequest{
			Description: tenantName(i), Tenant: tenantName(i), Scopes: submit,
		})
	}
	service := fairleadv1connect.NewKeyServiceClient(admin.HTTP, admin.URL, admin.Options...)
	for _, req := range requests {
		resp, err := service.CreateKey(ctx, req)
		if err != nil {
			return fmt.Errorf("creating the API key %s: %w", req.GetDescription(), err)
		}
		f.keys[req.GetDescription()] = client.Token(resp.GetSecret())
	}
	return nil
}

// until repeats a step of setting up a cluster until it succeeds.
func until(ctx context.Context, step func(context.Context) error) error {
	return launch.Until(ctx, setupTimeout, 50*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return step(ctx)
	})
}
