package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// After lists the jobs and closed batches that must finish before a job runs. They must be in the
// job's own class.
type After struct {
	Jobs    []string
	Batches []string
	// RunOnFailure runs the job regardless of how its dependencies finish. By default the job is
	// cancelled when one of them does not succeed.
	RunOnFailure bool
}

func (a *After) message() *pb.After {
	if len(a.Jobs)+len(a.Batches) == 0 {
		return nil
	}
	return &pb.After{JobIds: a.Jobs, BatchIds: a.Batches, RunOnFailure: a.RunOnFailure}
}

// Callback is a webhook: an HTTP POST sent when a job or batch finishes. The zero value sends none.
// Receivers verify it with package [github.com/fairlead/fairlead/proto/webhook].
type Callback struct {
	URL string
	// Secret signs the request. Use webhook.NewSecret to get one: 16 to 256 bytes, as "whsec_"
	// followed by base64, or raw.
	Secret Token
	// SecondSecret, if set, signs the request once more, so that a receiver may know either secret.
	SecondSecret Token
	// Authorization, if set, is the value of the request's Authorization header.
	Authorization Token
}

func (c Callback) message() *pb.Callback {
	if c == (Callback{}) {
		return nil
	}
	return &pb.Callback{
		Url: c.URL, Secret: string(c.Secret), SecondSecret: string(c.SecondSecret),
		Authorization: string(c.Authorization),
	}
}

func checkCallback(field string, m *pb.Callback) error {
	return checkUTF8(field, m.GetUrl(), m.GetSecret(), m.GetSecondSecret(), m.GetAuthorization())
}

// Batch describes a job batch to create. Jobs join it through [Job].BatchID.
type Batch struct {
	ID        string        // required: letters, digits and . _ : -
	Class     cell.Class    // the class of all its jobs; 0 means interactive
	Retention time.Duration // how long it is kept once it has no waiting or running jobs
	Callback  Callback      // sent when the batch finishes
}

// Followers are a batch's follow-up jobs. Each may be nil. They run in the batch's class, and their
// default payload is {"batch": ID}. A follower whose condition is never met is cancelled.
type Followers struct {
	Then      *Job // runs when all jobs have finished, with any outcome
	OnSuccess *Job // runs when all have succeeded
	OnFailure *Job // runs as soon as one finishes without success
}

func (c *Client) batchService() rpc.BatchServiceClient {
	return rpc.NewBatchServiceClient(c.conn.HTTP, c.conn.URL, c.conn.Options...)
}

// CreateBatch opens a batch. It is idempotent until the batch finishes. It returns
// [ErrAlreadyExists] if the ID belongs to a finished batch or to one with different settings.
func (c *Client) CreateBatch(ctx context.Context, b Batch) (*pb.Batch, error) {
	if err := checkCallback("callback", b.Callback.message()); err != nil {
		return nil, err
	}
	answer, err := call(ctx, c, c.batchService().CreateBatch, &pb.CreateBatchRequest{
		BatchId: b.ID, Class: classProto(b.Class), Retention: durationProto(b.Retention),
		Callback: b.Callback.message(),
	})
	return answer.GetBatch(), err
}

// CloseBatch closes a batch and submits its follow-up jobs in one step: if one of them is rejected,
// the batch stays open. It is safe to repeat, and submits no job twice.
func (c *Client) CloseBatch(ctx context.Context, id string, next Followers) (*pb.Batch, error) {
	var specs [3]*pb.JobSpec
	for i, job := range []*Job{next.Then, next.OnSuccess, next.OnFailure} {
		if job == nil {
			continue
		}
		var err error
		if specs[i], err = job.spec(); err != nil {
			return nil, err
		}
		specs[i].ParentJobId = job.parentID(ctx)
	}

	answer, err := call(ctx, c, c.batchService().CloseBatch, &pb.CloseBatchRequest{
		BatchId: id, Then: specs[0], OnSuccess: specs[1], OnFailure: specs[2],
	})
	return answer.GetBatch(), err
}

// CancelBatch closes a batch for good, and the server then cancels its unfinished jobs. Use
// [Client.WaitBatch] to wait for that. A finished batch is returned unchanged.
func (c *Client) CancelBatch(ctx context.Context, id string) (*pb.Batch, error) {
	answer, err := call(ctx, c, c.batchService().CancelBatch, &pb.CancelBatchRequest{BatchId: id})
	return answer.GetBatch(), err
}

// DeleteBatch deletes a finished batch, and the server then deletes its jobs. It returns
// [ErrNotNow] until the batch and the jobs that depend on it have finished, and [ErrNotFound] if
// the batch is already gone.
func (c *Client) DeleteBatch(ctx context.Context, id string) error {
	_, err := call(ctx, c, c.batchService().DeleteBatch, &pb.DeleteBatchRequest{BatchId: id})
	return err
}

// GetBatch returns a batch with its counts and a forecast, or [ErrNotFound].
func (c *Client) GetBatch(ctx context.Context, id string) (*pb.Batch, error) {
	answer, err := call(ctx, c, c.batchService().GetBatch, &pb.GetBatchRequest{BatchId: id})
	return answer.GetBatch(), err
}

// ListBatches yields the batches of a class in ID order. Iteration stops after an error.
func (c *Client) ListBatches(ctx context.Context, class cell.Class) iter.Seq2[*pb.Batch, error] {
	fetch := func(token string) (*pb.ListBatchesResponse, error) {
		req := &pb.ListBatchesRequest{Class: classProto(class), PageToken: token}
		return call(ctx, c, c.batchService().ListBatches, req)
	}
	return list((*pb.ListBatchesResponse).GetBatches, fetch)
}

// WaitBatch returns the batch once it is closed and all its jobs have finished. Check its state for
// the outcome. It returns the same errors as [Client.Wait].
func (c *Client) WaitBatch(ctx context.Context, id string) (*pb.Batch, error) {
	return lastOf(c.WatchBatch(ctx, id, pollMax))
}

// WatchBatch yields the batch immediately, then at the interval every (clamped to between 500 ms
// and 25 s), and a last time as soon as it finishes. Iteration stops after an error.
func (c *Client) WatchBatch(
	ctx context.Context, id string, every time.Duration,
) iter.Seq2[*pb.Batch, error] {
	return func(yield func(*pb.Batch, error) bool) {
		var answer *pb.WaitBatchResponse
		service, first := c.batchService(), true
		w := c.newWatch(func(ctx context.Context, d *durationpb.Duration) (news bool, err error) {
			if first {
				d = durationpb.New(time.Millisecond)
			}
			answer, err = send(ctx, c, service.WaitBatch,
				&pb.WaitBatchRequest{BatchId: id, Timeout: d})
			return first || answer.GetDone(), err
		})
		for ; ; first = false {
			w.polls.length = max(pollMin, min(w.polls.length, every))
			if err := w.next(ctx); err != nil {
				yield(nil, err)
				return
			}
			if !yield(answer.GetBatch(), nil) || answer.GetDone() {
				return
			}
		}
	}
}
