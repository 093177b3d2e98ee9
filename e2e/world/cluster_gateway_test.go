package world

import (
	"context"
	"net/http"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/mounts"
	"github.com/fairlead/fairlead/dataplane/forward"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/incident"
	"github.com/fairlead/fairlead/dataplane/route"
	"github.com/fairlead/fairlead/dataplane/search"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// bootGateway wires a gateway as cmd/fairlead/agent does, without a file of routes.
func bootGateway(p *process) (http.Handler, error) {
	logger := p.world.logger(gatewayName)
	registry := rpc.NewRegistryServiceClient(p.dial(controlName))
	watcher, err := forward.NewWatcher(forward.WatchConfig{
		Source: forward.RegistrySource(func(route.Replica) rpc.RegistryServiceClient {
			return registry
		}),
		Control: []string{controlName + ":443"}, Cluster: clusterID, Log: logger,
	})
	if err != nil {
		return nil, err
	}
	rates, fc := newRates(watcher.Terms), forward.DefaultConfig()
	fc.Routes, fc.Changed, fc.Rates, fc.Log = watcher.Table, watcher.Changed, rates, logger
	fc.Heard = watcher.Heard
	fc.ProbeEvery = fc.ProbeSilence // as rarely as possible, to save CPU time
	fc.Transport = func(gateway.Peer) http.RoundTripper { return p.transport() }
	fc.Dial = p.transport().dialStream
	forwarder, err := forward.New(fc)
	if err != nil {
		return nil, err
	}
	p.onExit(func() {
		forwarder.Close()
		forwarder.Wait()
	})

	tenants, gc := tenantDirectory{watcher, registry}, gateway.DefaultConfig()
	gc.Rates, gc.Log, gc.Calls = rates, logger, forwarder
	gc.Tenants, gc.Accesses = tenants, gateway.NewAccesses(tenants, logger)
	g, err := gateway.New(gc, watcher)
	if err != nil {
		return nil, err
	}
	p.run(watcher.Run)
	p.run(gc.Accesses.Run)
	p.register(pb.AgentRole_AGENT_ROLE_GATEWAY, nil)

	cells := func() (names []string) {
		for _, c := range watcher.Table().Cells() {
			names = append(names, string(c.Name))
		}
		return names
	}
	services := mounts.Gateway(forwarder.Mounts(),
		incident.Config{Cells: cells, Silent: forwarder.Silent},
		search.Config{Cells: cells, CellTimeout: searchCellTimeout})
	return g.Handler(mounts.Mux(services)), nil
}

func newRates(terms func(cell.TenantID) tenancy.Terms) *gateway.Rates {
	return must(gateway.NewRates(gateway.RequestRateDefault, gateway.RequestBurstDefault, terms))
}

// tenantDirectory implements gateway.Tenants and gateway.Audit.
type tenantDirectory struct {
	watcher *forward.Watcher
	control rpc.RegistryServiceClient
}

func (d tenantDirectory) Tenant(id cell.TenantID) (cell.OrganizationID, cell.Epoch, bool) {
	lane, ok := d.watcher.Table().Lane(id)
	return lane.Organization, lane.Epoch, ok
}

func (d tenantDirectory) FindTenant(
	ctx context.Context, req *pb.FindTenantRequest,
) (*pb.FindTenantResponse, error) {
	return d.control.FindTenant(ctx, req)
}

func (d tenantDirectory) RecordAccess(
	ctx context.Context, key string, tenant cell.TenantID, calls map[string]int64,
) error {
	_, err := d.control.RecordAccess(ctx, &pb.RecordAccessRequest{
		Key: key, Tenant: string(tenant), Calls: calls,
	})
	return err
}
