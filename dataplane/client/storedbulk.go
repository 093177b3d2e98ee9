package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Bulk is an operation on all jobs that match a filter. The server stores and runs it.
type Bulk struct {
	Action pb.BulkAction
	Filter Filter
	// Priority is the new priority for BULK_ACTION_PRIORITIZE.
	Priority int32
	// Rate limits the jobs changed per second. With 0 the cell chooses the rate.
	Rate int64
	// ID makes StartBulk idempotent. It is generated if empty.
	ID string
	// Retry applies to every job, with BULK_ACTION_RETRY.
	Retry RetryOptions
}

// bulkPollMax is the longest polling interval of WaitBulk.
const bulkPollMax = time.Second

func (c *Client) bulks() rpc.BulkServiceClient {
	return rpc.NewBulkServiceClient(c.conn.HTTP, c.conn.URL, c.conn.Options...)
}

// StartBulk starts a bulk operation and returns once it is durable. The operation continues even if
// the caller exits.
func (c *Client) StartBulk(ctx context.Context, b Bulk) (*pb.Bulk, error) {
	if err := b.Filter.check(); err != nil {
		return nil, err
	}

	answer, err := call(ctx, c, c.bulks().StartBulk, &pb.StartBulkRequest{
		Id: cmp.Or(b.ID, "bulk_"+strings.ToLower(rand.Text()[:12])),
		Spec: &pb.BulkSpec{
			Action: b.Action, Filter: b.Filter.message(), Priority: b.Priority, Rate: b.Rate,
			Now: b.Retry.Now, DropDeadline: b.Retry.DropDeadline,
			ExecutionTimeout: durationProto(b.Retry.ExecutionTimeout),
		},
	})
	return answer.GetBulk(), err
}

// GetBulk returns a bulk operation with its progress.
func (c *Client) GetBulk(ctx context.Context, id string) (*pb.Bulk, error) {
	answer, err := call(ctx, c, c.bulks().GetBulk, &pb.GetBulkRequest{Id: id})
	return answer.GetBulk(), err
}

// ListBulks returns running and recently finished bulk operations, newest first.
func (c *Client) ListBulks(ctx context.Context) ([]*pb.Bulk, error) {
	answer, err := call(ctx, c, c.bulks().ListBulks, &pb.ListBulksRequest{})
	return answer.GetBulks(), err
}

// StopBulk stops a bulk operation without undoing its changes.
func (c *Client) StopBulk(ctx context.Context, id string) (*pb.Bulk, error) {
	answer, err := call(ctx, c, c.bulks().StopBulk, &pb.StopBulkRequest{Id: id})
	return answer.GetBulk(), err
}

// WaitBulk returns a bulk operation once it has finished or been stopped. If progress is not nil,
// it is called after each poll. Ending ctx does not stop the operation.
func (c *Client) WaitBulk(
	ctx context.Context, id string, progress func(*pb.Bulk),
) (*pb.Bulk, error) {
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, bulkPollMax) {
		b, err := c.GetBulk(ctx, id)
		if err != nil {
			return nil, err
		}
		if progress != nil {
			progress(b)
		}
		if b.GetEndTime() != nil {
			return b, nil
		}
		if err := Pause(ctx, pause); err != nil {
			return b, AsError(err)
		}
	}
}

// Failures groups matching jobs by operation and kind of error, largest group first. A filter
// without states matches failed, expired and quarantined jobs.
func (c *Client) Failures(ctx context.Context, f Filter) ([]*pb.FailureGroup, error) {
	if err := f.check(); err != nil {
		return nil, err
	}

	var all []*pb.FailureGroup
	for req := (&pb.GroupFailuresRequest{Filter: f.message()}); ; {
		answer, err := call(ctx, c, c.bulks().GroupFailures, req)
		if err != nil {
			return nil, err
		}
		all = append(all, answer.GetGroups()...)
		req.PageToken = answer.GetNextPageToken()
		if req.GetPageToken() == "" {
			return MergeFailures(all), nil
		}
	}
}

// MergeFailures merges the groups from several BulkService.GroupFailures responses and returns them
// largest first. It modifies its input.
func MergeFailures(parts []*pb.FailureGroup) []*pb.FailureGroup {
	var all []*pb.FailureGroup
	byID := map[string]*pb.FailureGroup{}
	for _, part := range parts {
		g := byID[part.GetId()]
		if g == nil {
			byID[part.GetId()], all = part, append(all, part)
			continue
		}

		g.Jobs += part.GetJobs()
		if part.GetFirstTime().AsTime().Before(g.GetFirstTime().AsTime()) {
			g.FirstTime = part.GetFirstTime()
		}

		if part.GetLastTime().AsTime().After(g.GetLastTime().AsTime()) {
			g.LastTime, g.ExampleJobId = part.GetLastTime(), part.GetExampleJobId()
			g.ExampleTenant, g.ExampleError = part.GetExampleTenant(), part.GetExampleError()
		}
	}

	slices.SortFunc(all, func(a, b *pb.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.GetJobs(), a.GetJobs()), strings.Compare(a.GetId(), b.GetId()))
	})
	return all
}
