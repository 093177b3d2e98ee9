package controlserver

import (
	"context"
	"errors"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// Dialer returns clients of cells and replicas. The clients return Connect errors, and a call to
// one agent never waits for another agent.
//
// The methods that take a cell return a client of its leader. The agent that the control plane
// believes to be the leader is the first of agents.
type Dialer interface {
	Tenancy(id cell.ID, agents []state.Agent) rpc.TenancyServiceClient
	Lanes(id cell.ID, agents []state.Agent) rpc.LaneServiceClient
	Erasure(id cell.ID, agents []state.Agent) rpc.ErasureServiceClient
	Ledger(id cell.ID, agents []state.Agent) rpc.LedgerServiceClient

	// Replica returns the client of one agent that has a log. It is not called with
	// Config.OnlyCell.
	Replica(agent state.Agent) rpc.ReplicaServiceClient
	// Purge returns the client of one agent that has a log. With Config.OnlyCell, agent has only a
	// name and, unless the control plane's log is meant, a cell.
	Purge(agent state.Agent) rpc.PurgeServiceClient
}

// measurePage is the number of tenants measured per call. The response has a few hundred kilobytes.
const measurePage = 1000

// cellClient makes TenancyService calls to a cell's leader.
type cellClient struct {
	id         cell.ID
	server     *Server
	leadership *leadership
}

// send numbers the call, so that the cell can reject a delayed one.
func (c cellClient) send(ctx context.Context, r *pb.ConfigureRequest) error {
	r.Term, r.Sequence = c.leadership.term, c.server.configures.Add(1)
	_, err := c.tenancy().Configure(ctx, r)
	return err
}

func (c cellClient) tenancy() rpc.TenancyServiceClient {
	return c.leadership.tenancy(c.id)
}

// configure sends policies to the cell, organizations first, and opens the lanes of new tenants. It
// returns once they are durable, and is idempotent. If a policy does not fit with the others that
// the cell has, the cell stores those that do and configure returns a *[cell.FieldError].
func (c cellClient) configure(
	ctx context.Context, organizations []tenancy.OrganizationPolicy, tenants []tenancy.TenantPolicy,
) error {
	r := &pb.ConfigureRequest{}
	r.Organizations = wire.Each(organizations, organizationPolicyMessage)
	r.Tenants = wire.Each(tenants, wire.PolicyMessage)
	return c.server.topology.policyError(c.send(ctx, r))
}

// explainTenant returns the tenant's status in the cell, without its policy or its organization's.
func (c cellClient) explainTenant(
	ctx context.Context, tenant cell.TenantID,
) (*pb.ExplainTenantResponse, error) {
	a, err := c.tenancy().ExplainTenancy(ctx, &pb.ExplainTenancyRequest{Tenant: string(tenant)})
	if err != nil {
		return nil, err
	}
	x := &pb.ExplainTenantResponse{}
	if err := proto.Unmarshal(a.GetExplanation(), x); err != nil {
		return nil, reject(connect.CodeUnavailable, reasonCellBehind, "", errors.New(
			"the control plane cannot read the cell's response: run the same release on both"))
	}
	return x, nil
}

// measure reads the usage of every tenant, page by page, and records the cell's storage.
func (c cellClient) measure(ctx context.Context, each func(*pb.MeasureDemandResponse)) error {
	after, client := "", c.tenancy()
	storage := &placement.Storage{}
	for {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		page, err := client.MeasureDemand(call, &pb.MeasureDemandRequest{
			PageSize: measurePage, After: after,
		})
		cancel()
		if err != nil {
			return err
		}

		for _, use := range page.GetTenants() {
			if use.GetTenant() <= after { // without progress, the loop would never end
				return errors.New("the cell measured its tenants out of order")
			}

			after = use.GetTenant()
			backlog := placement.Space{Memory: use.GetMemory(), Disk: use.GetDisk()}
			storage.SetBacklog(cell.TenantID(after), backlog)
			storage.SetJobBytes(cell.TenantID(after), use.GetBytes())
			if use.GetUnserved() {
				storage.SetUnserved(cell.TenantID(after))
			}
		}

		each(page)
		if !page.GetMore() || len(page.GetTenants()) == 0 {
			c.recordStorage(storage, page)
			return nil
		}
	}
}

func (c cellClient) recordStorage(storage *placement.Storage, last *pb.MeasureDemandResponse) {
	lead := c.leadership
	lead.mu.Lock()
	defer lead.mu.Unlock()

	storage.ArrivalMax.Memory = last.GetArrivalMemoryMax()
	storage.ArrivalMax.Disk = last.GetArrivalDiskMax()
	storage.PinnedPoll = wire.Instant(last.GetPinnedTime())
	lead.storage[c.id] = storage
}

// organizationPolicyIn returns an organization's policy for a cell, or nil if it does not exist.
func organizationPolicyIn(
	v state.View, id cell.OrganizationID, home cell.ID,
) *pb.OrganizationPromise {
	if o, ok := v.Organization(id); ok {
		return organizationPolicyMessage(o.PolicyIn(home))
	}
	return nil
}

func organizationPolicyMessage(p tenancy.OrganizationPolicy) *pb.OrganizationPromise {
	m := &pb.OrganizationPromise{
		Organization: string(p.Organization), Weight: int64(p.Weight),
		ReservationInteractive: int64(p.Reservation[0]),
		ReservationBatch:       int64(p.Reservation[1]), Limit: int64(p.Limit), Epoch: uint64(p.Epoch),
	}
	if p.Divided {
		m.Share = wire.OrganizationShareMessage(p.Share)
	}
	return m
}

func (c cellClient) checkFirstWork(
	ctx context.Context, p tenancy.TenantPolicy, work *pb.FirstWork,
) (*pb.CheckFirstWorkResponse, error) {
	return c.tenancy().CheckFirstWork(ctx,
		&pb.CheckFirstWorkRequest{Tenant: wire.PolicyMessage(p), Work: work})
}
