package client

import (
	"cmp"
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// headerTenant is where a gateway looks for whom a call acts for.
const headerTenant = "Fairlead-Tenant"

// party is a tenant that calls act for. Nil is whom the client was made for.
type party struct {
	id     string
	header []string
	fault  *Error // of every call, when the id cannot be one
}

func (p *party) tenant() string {
	if p == nil {
		return ""
	}
	return p.id
}

func partyOf(field, id string) *party {
	parsed, err := cell.ParseTenantID(field, id)
	if fe, ok := errors.AsType[*cell.FieldError](err); ok {
		return &party{fault: &Error{
			Code: connect.CodeInvalidArgument, Reason: rejection.ReasonBadField, Field: field, Message: fe.Error(),
		}}
	}
	return &party{id: string(parsed), header: []string{cell.EscapeID(string(parsed))}}
}

// ForTenant returns a client whose calls act for the tenant with this id, whatever [Config.Tenant]
// says. The token must be of the platform or of the tenant's organization, with the scopes submit or
// read. Take the id from what you have authenticated, never from what a user sent.
//
// It costs next to nothing and needs no Close: call it for every request that you serve. All clients
// of one parent share its connections, its budget for repetitions and its bound on batches in flight;
// concurrent submissions for one tenant share calls whichever of them they are made on. Every call of
// a client whose id cannot be one returns [ErrInvalid].
func (c *Client) ForTenant(id string) *Client {
	p := partyOf("tenant", id)
	next := *c
	next.party, next.root = p, cmp.Or(c.root, c)
	next.service = partyService{next.root.service, p}
	return &next
}

type partyKey struct{}

// context returns ctx for calls that act for p: [bearer] names it in them.
func (p *party) context(ctx context.Context) context.Context {
	if p == nil {
		return ctx
	}
	return context.WithValue(ctx, partyKey{}, p)
}

// partyService makes every call for one tenant. It embeds nothing, so that a method that is new in the
// API does not compile until it is here: it would act for somebody else.
type partyService struct {
	next fairleadv1connect.JobServiceClient
	as   *party
}

var _ fairleadv1connect.JobServiceClient = partyService{}

func callAs[Q, A any](ctx context.Context, p *party, do func(context.Context, *Q) (*A, error), req *Q) (*A, error) {
	if p.fault != nil {
		return nil, p.fault
	}
	return do(p.context(ctx), req)
}

func (s partyService) Submit(ctx context.Context, r *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error) {
	return callAs(ctx, s.as, s.next.Submit, r)
}

func (s partyService) SubmitBatch(
	ctx context.Context, r *fairleadv1.SubmitBatchRequest,
) (*fairleadv1.SubmitBatchResponse, error) {
	return callAs(ctx, s.as, s.next.SubmitBatch, r)
}

func (s partyService) GetJob(ctx context.Context, r *fairleadv1.GetJobRequest) (*fairleadv1.GetJobResponse, error) {
	return callAs(ctx, s.as, s.next.GetJob, r)
}

func (s partyService) ListJobs(
	ctx context.Context, r *fairleadv1.ListJobsRequest,
) (*fairleadv1.ListJobsResponse, error) {
	return callAs(ctx, s.as, s.next.ListJobs, r)
}

func (s partyService) CancelJob(
	ctx context.Context, r *fairleadv1.CancelJobRequest,
) (*fairleadv1.CancelJobResponse, error) {
	return callAs(ctx, s.as, s.next.CancelJob, r)
}

func (s partyService) RetryJob(
	ctx context.Context, r *fairleadv1.RetryJobRequest,
) (*fairleadv1.RetryJobResponse, error) {
	return callAs(ctx, s.as, s.next.RetryJob, r)
}

func (s partyService) WaitJob(
	ctx context.Context, r *fairleadv1.WaitJobRequest,
) (*fairleadv1.WaitJobResponse, error) {
	return callAs(ctx, s.as, s.next.WaitJob, r)
}

func (s partyService) WaitJobs(
	ctx context.Context, r *fairleadv1.WaitJobsRequest,
) (*fairleadv1.WaitJobsResponse, error) {
	return callAs(ctx, s.as, s.next.WaitJobs, r)
}

func (s partyService) ExplainJob(
	ctx context.Context, r *fairleadv1.ExplainJobRequest,
) (*fairleadv1.ExplainJobResponse, error) {
	return callAs(ctx, s.as, s.next.ExplainJob, r)
}

func (s partyService) CountJobs(
	ctx context.Context, r *fairleadv1.CountJobsRequest,
) (*fairleadv1.CountJobsResponse, error) {
	return callAs(ctx, s.as, s.next.CountJobs, r)
}

func (s partyService) CancelJobs(
	ctx context.Context, r *fairleadv1.CancelJobsRequest,
) (*fairleadv1.CancelJobsResponse, error) {
	return callAs(ctx, s.as, s.next.CancelJobs, r)
}

func (s partyService) RetryJobs(
	ctx context.Context, r *fairleadv1.RetryJobsRequest,
) (*fairleadv1.RetryJobsResponse, error) {
	return callAs(ctx, s.as, s.next.RetryJobs, r)
}
