package controlserver

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const onlyCell cell.ID = "cell-1"

// newSingle returns a server whose only cell is cells.
func newSingle(cfg Config, log Log, cells *fakePolicyStore, m *Machine) (*Server, error) {
	cfg.OnlyCell, cfg.Dialer = onlyCell, localDialer{cells: cells}
	return New(cfg, log, m)
}

// localDialer serves TenancyService from a fakePolicyStore.
type localDialer struct {
	Dialer
	rpc.UnimplementedTenancyServiceHandler

	cells *fakePolicyStore
}

func (d localDialer) Tenancy(cell.ID, []state.Agent) rpc.TenancyServiceClient { return d }

func (d localDialer) Configure(
	ctx context.Context, r *pb.ConfigureRequest,
) (*pb.ConfigureResponse, error) {
	if r.Draining != nil {
		return &pb.ConfigureResponse{}, nil
	}
	var organizations []tenancy.OrganizationPolicy
	for _, m := range r.GetOrganizations() {
		organizations = append(organizations, tenancy.OrganizationPolicy{
			Organization: cell.OrganizationID(m.GetOrganization()),
			Weight:       cell.Weight(m.GetWeight()), Limit: cell.Rate(m.GetLimit()),
			Epoch: cell.Epoch(m.GetEpoch()),
			Reservation: [2]cell.Rate{
				cell.Rate(m.GetReservationInteractive()), cell.Rate(m.GetReservationBatch()),
			},
		})
	}
	var tenants []tenancy.TenantPolicy
	for _, m := range r.GetTenants() {
		p, err := wire.ParsePolicy("tenants", m)
		if err != nil {
			return nil, err
		}
		tenants = append(tenants, p)
	}
	err := d.cells.Configure(ctx, organizations, tenants)
	if rejected, ok := rejection.Error(err); ok {
		return nil, rejected
	}
	return &pb.ConfigureResponse{}, err
}

func (d localDialer) ExplainTenancy(
	ctx context.Context, r *pb.ExplainTenancyRequest,
) (*pb.ExplainTenancyResponse, error) {
	x, err := d.cells.ExplainTenant(ctx, cell.TenantID(r.GetTenant()))
	if err != nil {
		return nil, err
	}
	b, err := proto.Marshal(x)
	return &pb.ExplainTenancyResponse{Explanation: b}, err
}

func (localDialer) CheckFirstWork(
	context.Context, *pb.CheckFirstWorkRequest,
) (*pb.CheckFirstWorkResponse, error) {
	return &pb.CheckFirstWorkResponse{}, nil
}

func TestOnlyCellKeepsTheTextOfItsErrors(t *testing.T) {
	want := &cell.FieldError{
		Field: "limit", Problem: "is too low", Remedy: "raise it: see the plan",
	}
	rejected, _ := rejection.Error(want)
	got, ok := errors.AsType[*cell.FieldError](topology{onlyCell: onlyCell}.policyError(rejected))
	if !ok || got.Error() != want.Error() {
		t.Errorf("got %v, want %v", got, want)
	}
}
