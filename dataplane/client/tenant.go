package client

import (
	"cmp"
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// headerTenant names the tenant that a call acts for.
const headerTenant = "Fairlead-Tenant"

// actingTenant is the tenant that calls act for. A nil party means the client's configured tenant.
type actingTenant struct {
	id     string
	header []string
	fault  *Error // returned by every call if the ID is invalid
}

func (p *actingTenant) tenant() string {
	if p == nil {
		return ""
	}
	return p.id
}

func partyOf(field, id string) *actingTenant {
	parsed, err := cell.ParseTenantID(field, id)
	if fe, ok := errors.AsType[*cell.FieldError](err); ok {
		return &actingTenant{fault: &Error{
			Code: connect.CodeInvalidArgument, Reason: rejection.ReasonBadField, Field: field, Message: fe.Error(),
		}}
	}
	return &actingTenant{id: string(parsed), header: []string{cell.EscapeID(string(parsed))}}
}

// ForTenant returns a client that acts for the given tenant, overriding [Config.Tenant]. The API
// key must belong to the platform or to the tenant's organization and have the submit or read
// scope. Take the ID from an authenticated identity, never from user input.
//
// The returned client is cheap and needs no Close, so you can create one per request. It shares its
// parent's connections, retry budget and in-flight limits, and concurrent submissions for one
// tenant are coalesced across clients. If the ID is invalid, every call returns [ErrInvalid].
func (c *Client) ForTenant(id string) *Client {
	p := partyOf("tenant", id)
	next := *c
	next.actingAs, next.root = p, cmp.Or(c.root, c)
	next.service = tenantService{next.root.service, p}
	return &next
}

type tenantKey struct{}

// context attaches p to ctx, from which [bearer] sets the tenant header.
func (p *actingTenant) context(ctx context.Context) context.Context {
	if p == nil {
		return ctx
	}
	return context.WithValue(ctx, tenantKey{}, p)
}

// tenantService makes every call for one tenant. It does not embed the client, so a new API method
// fails to compile instead of silently acting for the wrong tenant.
type tenantService struct {
	next rpc.JobServiceClient
	as   *actingTenant
}

var _ rpc.JobServiceClient = tenantService{}

func callAs[Q, A any](
	ctx context.Context, p *actingTenant, do func(context.Context, *Q) (*A, error), req *Q,
) (*A, error) {
	if p.fault != nil {
		return nil, p.fault
	}
	return do(p.context(ctx), req)
}

func (s tenantService) Submit(
	ctx context.Context, r *pb.SubmitRequest,
) (*pb.SubmitResponse, error) {
	return callAs(ctx, s.as, s.next.Submit, r)
}

func (s tenantService) SubmitBatch(
	ctx context.Context, r *pb.SubmitBatchRequest,
) (*pb.SubmitBatchResponse, error) {
	return callAs(ctx, s.as, s.next.SubmitBatch, r)
}

func (s tenantService) GetJob(
	ctx context.Context, r *pb.GetJobRequest,
) (*pb.GetJobResponse, error) {
	return callAs(ctx, s.as, s.next.GetJob, r)
}

func (s tenantService) ListJobs(
	ctx context.Context, r *pb.ListJobsRequest,
) (*pb.ListJobsResponse, error) {
	return callAs(ctx, s.as, s.next.ListJobs, r)
}

func (s tenantService) CancelJob(
	ctx context.Context, r *pb.CancelJobRequest,
) (*pb.CancelJobResponse, error) {
	return callAs(ctx, s.as, s.next.CancelJob, r)
}

func (s tenantService) RetryJob(
	ctx context.Context, r *pb.RetryJobRequest,
) (*pb.RetryJobResponse, error) {
	return callAs(ctx, s.as, s.next.RetryJob, r)
}

func (s tenantService) RunJobNow(
	ctx context.Context, r *pb.RunJobNowRequest,
) (*pb.RunJobNowResponse, error) {
	return callAs(ctx, s.as, s.next.RunJobNow, r)
}

func (s tenantService) WaitJob(
	ctx context.Context, r *pb.WaitJobRequest,
) (*pb.WaitJobResponse, error) {
	return callAs(ctx, s.as, s.next.WaitJob, r)
}

func (s tenantService) WaitJobs(
	ctx context.Context, r *pb.WaitJobsRequest,
) (*pb.WaitJobsResponse, error) {
	return callAs(ctx, s.as, s.next.WaitJobs, r)
}

func (s tenantService) ExplainJob(
	ctx context.Context, r *pb.ExplainJobRequest,
) (*pb.ExplainJobResponse, error) {
	return callAs(ctx, s.as, s.next.ExplainJob, r)
}

func (s tenantService) CountJobs(
	ctx context.Context, r *pb.CountJobsRequest,
) (*pb.CountJobsResponse, error) {
	return callAs(ctx, s.as, s.next.CountJobs, r)
}

func (s tenantService) CancelJobs(
	ctx context.Context, r *pb.CancelJobsRequest,
) (*pb.CancelJobsResponse, error) {
	return callAs(ctx, s.as, s.next.CancelJobs, r)
}

func (s tenantService) RetryJobs(
	ctx context.Context, r *pb.RetryJobsRequest,
) (*pb.RetryJobsResponse, error) {
	return callAs(ctx, s.as, s.next.RetryJobs, r)
}
