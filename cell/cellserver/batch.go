package cellserver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// Batches serves BatchService, except for cancelling and deleting, which package bulkservice adds.
type Batches struct{ server *Server }

// Batches returns the handler of BatchService.
func (s *Server) Batches() Batches { return Batches{server: s} }

// batchRetentionMin leaves time to retry a call whose response was lost.
const batchRetentionMin = time.Minute

// BatchRef identifies the job batch of a request.
type BatchRef struct {
	Tenant cell.TenantID
	ID     string
	Epochs leader.Epochs // the gateway's epochs for the tenant's lanes
}

// ParseRef returns the reference to the caller's batch with the given id.
func (h Batches) ParseRef(ctx context.Context, id string) (BatchRef, error) {
	tenant, known, badCaller := h.server.CallerLanes(ctx)
	return BatchRef{tenant, id, known}, cmp.Or(badCaller, cell.CheckID("batch_id", id))
}

// absentBatchError means that neither of the tenant's lanes has the batch here. It wraps the result
// of Absent, so that a gateway asks the tenant's other cell.
type absentBatchError struct {
	id     string
	absent error
}

func (e *absentBatchError) Error() string {
	return fmt.Sprintf("this tenant has no batch %q: it was never created, or its retention "+
		"period has ended", e.id)
}

func (e *absentBatchError) Unwrap() error { return e.absent }

// FindBatch returns a batch and its lane. If another cell may have the batch, the error redirects
// the gateway.
func FindBatch(v replica.View, ref BatchRef) (*engine.Lane, engine.Batch, error) {
	var away error
	for _, c := range cell.Classes() {
		l := v.State.Lane(cell.Lane{Tenant: ref.Tenant, Class: c})
		if l == nil {
			break
		}

		if b, ok := l.Batch(ref.ID); ok {
			away = CheckReadable(l, ref.Epochs[c.Index()])
			if away == nil {
				return l, b, nil
			}
		}
	}

	absent := &absentBatchError{ref.ID, Absent(v, ref.Tenant)}
	return nil, engine.Batch{}, cmp.Or[error](away, absent)
}

// Describe returns the batch without confirming leadership.
func (h Batches) Describe(ref BatchRef) (*pb.Batch, error) {
	s := h.server
	return replica.Query2(s.replica, func(v replica.View) (*pb.Batch, error) {
		l, b, err := FindBatch(v, ref)
		if err != nil {
			return nil, err
		}

		m := BatchTo(l, &b)
		if b.Live() == 0 {
			return m, nil
		}

		m.JobsPerSecond = b.Pace(s.replica.Now())
		if m.JobsPerSecond > 0 {
			seconds := min(float64(b.Live())/m.JobsPerSecond, admit.DelayMax.Seconds())
			m.TimeLeft = wire.Duration(time.Duration(seconds * float64(time.Second)))
		} else if v.Leader != nil {
			m.TimeLeft = wire.Duration(v.Leader.Query().Predict(l.ID))
		}
		return m, nil
	})
}

func (h Batches) read(ctx context.Context, ref BatchRef) (m *pb.Batch, err error) {
	err = h.server.replica.Read(ctx, func() (err error) {
		m, err = h.Describe(ref)
		return err
	})
	return m, err
}

// BatchTo converts a batch for the API.
func BatchTo(l *engine.Lane, b *engine.Batch) *pb.Batch {
	running := min(l.Running(b.ID), b.Live())
	next := func(when engine.When) string { return optionalID(b.Next[when].Job) }
	m := &pb.Batch{
		Id: b.ID, Class: wire.Class(l.ID.Class), Retention: wire.Duration(b.Retention),
		CreateTime: wire.Time(b.Created), CloseTime: wire.Time(b.Closed), FinishTime: wire.Time(b.Finished),
		Counts: &pb.BatchCounts{
			Total: b.Jobs, Waiting: b.Live() - running, Running: running,
			Succeeded: b.Count(engine.Succeeded), Failed: b.Count(engine.Failed),
			Cancelled: b.Count(engine.Cancelled), Expired: b.Count(engine.Expired),
			Quarantined: b.Count(engine.Quarantined),
		},
		ThenJobId: next(engine.WhenEnded), OnSuccessJobId: next(engine.WhenSucceeded),
		OnFailureJobId: next(engine.WhenFailed), CallbackUrl: b.Callback.URL,
		CancelTime: wire.Time(b.CancelledAt),
	}
	switch {
	case b.Closed == 0:
		m.State = pb.BatchState_BATCH_STATE_OPEN
	case b.Finished == 0:
		m.State = pb.BatchState_BATCH_STATE_CLOSED
	case b.CancelledAt != 0:
		m.State = pb.BatchState_BATCH_STATE_CANCELLED
	case b.Failures() == 0:
		m.State = pb.BatchState_BATCH_STATE_SUCCEEDED
	default:
		m.State = pb.BatchState_BATCH_STATE_FAILED
	}
	return m
}

// CreateBatch opens a batch.
func (h Batches) CreateBatch(
	ctx context.Context, req *pb.CreateBatchRequest,
) (*pb.CreateBatchResponse, error) {
	s := h.server
	ref, badName := h.ParseRef(ctx, req.GetBatchId())
	class, badClass := wire.ParseClass("class", req.GetClass())
	retention, badRetention := h.retention(ref.Tenant, req)
	tell, badCallback := s.callbackOf(req.GetCallback())
	if err := cmp.Or(badName, badClass, badRetention, badCallback); err != nil {
		return nil, s.Fail(ctx, err)
	}

	if room := s.replica.CheckCapacity(); room != nil {
		result := make([]engine.Result, 1)
		jobs := []*pb.JobSpec{{Class: req.GetClass()}}
		err := s.rejectAll(ctx, room, ref.Tenant, ref.Epochs, jobs, result)
		return nil, s.Fail(ctx, cmp.Or(err, result[0].Err))
	}

	fact := &engine.BatchFact{Retention: retention, Callback: tell}
	duplicate, err := h.change(ctx, ref, class, fact, nil)
	if err != nil {
		return nil, s.Fail(ctx, err)
	}

	m, err := h.Describe(ref)
	if err != nil {
		return nil, s.Fail(ctx, err)
	}
	return &pb.CreateBatchResponse{Batch: m, Duplicate: duplicate}, nil
}

// retention returns how long a new batch is kept, by the same rules as for the tenant's jobs.
func (h Batches) retention(tenant cell.TenantID, req *pb.CreateBatchRequest) (time.Duration, error) {
	d, err := wire.ParseDuration("retention", req.GetRetention())
	if d != 0 && (d < batchRetentionMin || d > admit.RetentionMax) {
		err = cell.Invalidf("retention", "use a value in that range, or none for the default",
			"is %v, outside 1 minute to 30 days", d)
	}
	limits := h.server.LimitsOf(tenant)
	d = cmp.Or(d, limits.Retention, limits.RetentionDefault)
	return max(min(d, cmp.Or(limits.Retention, d)), batchRetentionMin), err
}

func (h Batches) change(
	ctx context.Context, ref BatchRef, class cell.Class, f *engine.BatchFact,
	followers *leader.Submit,
) (duplicate bool, err error) {
	f.Lane = cell.Lane{Tenant: ref.Tenant, Class: class}
	f.Epoch = ref.Epochs[class.Index()]
	f.ID = ref.ID

	link := &leader.Link{Tenant: ref.Tenant, Batch: f, Followers: followers}
	s := h.server
	term := s.replica.Term()
	if err := s.replica.Do(ctx, &leader.Call{Link: link}); err != nil {
		return false, err
	}
	if followers != nil {
		s.rejections.recordSubmission(ref.Tenant, followers.Results, followers.Hits)
	}
	if link.Result.Err != nil || link.Result.Duplicate {
		if err := s.replica.ConfirmRejection(ctx, term); err != nil {
			return false, err
		}
	}
	return link.Result.Duplicate, link.Result.Err
}

// CloseBatch closes a batch and submits its follow-up jobs, or does neither.
func (h Batches) CloseBatch(
	ctx context.Context, req *pb.CloseBatchRequest,
) (*pb.CloseBatchResponse, error) {
	m, err := h.close(ctx, req)
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	return &pb.CloseBatchResponse{Batch: m}, nil
}

func (h Batches) close(ctx context.Context, req *pb.CloseBatchRequest) (*pb.Batch, error) {
	ref, err := h.ParseRef(ctx, req.GetBatchId())
	if err != nil {
		return nil, err
	}

	m, err := h.read(ctx, ref)
	if err != nil {
		return nil, err
	}

	call, err := h.followers(ctx, ref, m.GetClass(), req)
	if err != nil {
		return nil, err
	}

	if len(call.Items) == 0 {
		call = nil
	} else if err := h.server.replica.CheckCapacity(); err != nil {
		return nil, err
	}

	class, _ := wire.ParseClass("class", m.GetClass())
	if _, err := h.change(ctx, ref, class, &engine.BatchFact{Close: true}, call); err != nil {
		return nil, err
	}
	return h.Describe(ref)
}

// followers validates a batch's follow-up jobs and returns the call that submits them.
func (h Batches) followers(
	ctx context.Context, ref BatchRef, class pb.Class, req *pb.CloseBatchRequest,
) (*leader.Submit, error) {
	call := &leader.Submit{Epochs: ref.Epochs}
	for _, x := range [...]struct {
		field string
		when  engine.When
		job   *pb.JobSpec
	}{
		{"then.", engine.WhenEnded, req.GetThen()},
		{"on_success.", engine.WhenSucceeded, req.GetOnSuccess()},
		{"on_failure.", engine.WhenFailed, req.GetOnFailure()},
	} {
		if x.job == nil {
			continue
		}

		h.server.inheritTrace(ctx, x.job)
		f, err := h.follower(ref, class, x.job)
		if err != nil {
			return nil, convert.Under(x.field, err)
		}

		f.Spec.Links.When, f.Spec.Links.Follows = x.when, true
		setRank(call, f.ID, x.job.GetRank())
		call.Items = append(call.Items, f)
	}
	return call, nil
}

func (h Batches) follower(
	ref BatchRef, class pb.Class, job *pb.JobSpec,
) (engine.SubmitFact, error) {
	s, now := h.server, h.server.replica.Now()
	f := engine.SubmitFact{ID: newJobID(now), Tenant: ref.Tenant}
	switch {
	case job.GetAfter() != nil:
		return f, cell.Invalidf("after",
			"leave it out, or submit the job separately and name the batch there",
			"is set for a batch's follow-up job")
	case job.GetBatchId() == ref.ID:
		return f, cell.Invalidf("batch_id", "leave it out", "is the batch that the job follows")
	case cmp.Or(job.GetClass(), class) != class:
		return f, cell.Invalidf("class", "leave it out", "differs from the batch's class")
	}

	job = proto.CloneOf(job)

	// The batch already deduplicates this job. An idempotency key could match another job and leave
	// the batch without its follow-up.
	job.IdempotencyKey, job.Class, job.After = "", class, &pb.After{BatchIds: []string{ref.ID}}
	if job.GetPayload().GetBody() == nil {
		job.Payload = &pb.Payload{Body: &pb.Payload_Json{Json: fmt.Sprintf(`{"batch":%q}`, ref.ID)}}
	}

	in := &intake{}
	if err := s.validate(now, s.LimitsOf(ref.Tenant), job, in, &f); err != nil {
		return f, err
	}

	s.pack(job, in, &f)
	f.BodyHash, _ = hashWork(job, nil)
	return f, nil
}

// GetBatch returns one batch of the tenant.
func (h Batches) GetBatch(ctx context.Context, req *pb.GetBatchRequest) (*pb.GetBatchResponse, error) {
	ref, err := h.ParseRef(ctx, req.GetBatchId())
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	m, err := h.read(ctx, ref)
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	return &pb.GetBatchResponse{Batch: m}, nil
}

// batchesPerHold limits the batches that a list visits per hold of the cell's lock.
const batchesPerHold = 32

// ListBatches returns a page of the batches of one class.
func (h Batches) ListBatches(
	ctx context.Context, req *pb.ListBatchesRequest,
) (*pb.ListBatchesResponse, error) {
	s := h.server
	tenant, known, badCaller := s.CallerLanes(ctx)
	class, badClass := wire.ParseClass("class", req.GetClass())
	size, badSize := admit.Page("page_size", req.GetPageSize())
	if err := cmp.Or(badCaller, badClass, badSize); err != nil {
		return nil, s.Fail(ctx, err)
	}

	resp := &pb.ListBatchesResponse{NextPageToken: req.GetPageToken()}
	step := func(v replica.View) (more bool, err error) {
		from := resp.GetNextPageToken()
		resp.NextPageToken = ""
		l := v.State.Lane(cell.Lane{Tenant: tenant, Class: class})
		if l == nil {
			return false, nil
		}

		end := min(size, len(resp.Batches)+batchesPerHold)
		l.Batches(from, func(b *engine.Batch) bool {
			if len(resp.Batches) == end {
				resp.NextPageToken = b.ID
				return false
			}
			resp.Batches = append(resp.Batches, BatchTo(l, b))
			return true
		})
		return resp.GetNextPageToken() != "" && end < size, CheckReadable(l, known[class.Index()])
	}
	if err := s.replica.Read(ctx, func() error { return s.replica.Search(ctx, step) }); err != nil {
		return nil, s.Fail(ctx, err)
	}
	return resp, nil
}

// WaitBatch returns when the batch has finished or the timeout has expired.
func (h Batches) WaitBatch(
	ctx context.Context, req *pb.WaitBatchRequest,
) (*pb.WaitBatchResponse, error) {
	s := h.server
	ref, badName := h.ParseRef(ctx, req.GetBatchId())
	timeout, badTimeout := wire.ParseDuration("timeout", req.GetTimeout())
	timeout, tooLong := admit.Wait("timeout", timeout, admit.WaitMax)
	if err := cmp.Or(badName, badTimeout, tooLong); err != nil {
		return nil, s.Fail(ctx, err)
	}

	pending := func(v replica.View) *engine.Lane {
		if l, b, err := FindBatch(v, ref); err == nil && b.Finished == 0 {
			return l
		}
		return nil
	}
	if err := s.await(ctx, batchWaitID(ref.ID), newWatcher(false), timeout, pending); err != nil {
		return nil, s.abandonedWait(err)
	}

	m, err := h.read(ctx, ref)
	if err != nil {
		return nil, s.Fail(ctx, err)
	}
	return &pb.WaitBatchResponse{Batch: m, Done: m.GetFinishTime() != nil}, nil
}

// batchWaitID gives a batch an id among the job watchers, so that its waits also end when the lane
// leaves or the leadership ends.
func batchWaitID(id string) cell.JobID {
	sum := sha256.Sum256([]byte(id))
	return cell.JobID(sum[:16])
}
