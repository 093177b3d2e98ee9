package workertest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// Recorder stands in for the server of a handler that submits jobs. It records the jobs, and runs
// none. It is safe for concurrent use.
//
// As on a server, a repeated idempotency key returns the first job, or [client.ErrAlreadyExists] if
// the jobs differ. Run a handler twice to check that a retry submits nothing new. The recorder
// validates only the operation's name, and applies no limits, unique keys or rules of batches.
type Recorder struct {
	// Client is the client to give to the handler. It can submit jobs, and create and close
	// batches. Its other calls return an error.
	Client *client.Client

	mu    sync.Mutex
	jobs  []Job
	byKey map[tenantKey]Job
}

// Job is a job that a [Recorder] has accepted.
type Job struct {
	ID        string
	Tenant    string // as given to [client.Client.ForTenant], or empty without it
	Operation string
	Payload   client.Payload // to pass to [client.Decode] or [Run]
	Spec      *pb.JobSpec    // the job as it was sent, with all its options
}

// tenantKey is an idempotency key, which is unique within its tenant.
type tenantKey struct{ tenant, key string }

// NewRecorder returns an empty recorder. It opens no port, and is closed when the test ends.
func NewRecorder(tb testing.TB) *Recorder {
	tb.Helper()
	r := &Recorder{byKey: map[tenantKey]Job{}}
	mux := http.NewServeMux()
	serve(mux, sdkrpc.JobServiceSubmitBatchProcedure, r.submitBatch)
	serve(mux, sdkrpc.BatchServiceCreateBatchProcedure, createBatch)
	serve(mux, sdkrpc.BatchServiceCloseBatchProcedure, r.closeBatch)
	mux.HandleFunc("/", rejectCall)

	c, err := client.New(client.Config{
		Addr: "http://workertest.invalid", HTTPClient: httptest.NewTestServer(tb, mux).Client(),
		PlainCalls: true,
	})
	if err != nil {
		tb.Fatalf("workertest: %v", err)
	}
	tb.Cleanup(c.Close)
	r.Client = c
	return r
}

// Jobs returns the accepted jobs in order, including the follow-up jobs of batches.
func (r *Recorder) Jobs() []Job {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.jobs)
}

// serve adds a method that is called with the request's tenant.
func serve[Q, A any](mux *http.ServeMux, procedure string, do func(string, *Q) (*A, error)) {
	handle := func(_ context.Context, req *connect.Request[Q]) (*connect.Response[A], error) {
		tenant, err := cell.UnescapeID("tenant", req.Header().Get("Fairlead-Tenant"))
		if err != nil {
			return nil, err
		}
		answer, err := do(tenant, req.Msg)
		return connect.NewResponse(answer), err
	}
	mux.Handle(procedure, connect.NewUnaryHandler(procedure, handle))
}

// rejectCall avoids the code unimplemented, which a client takes for a proxy's error and retries.
func rejectCall(w http.ResponseWriter, req *http.Request) {
	err := connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf(
		"a workertest.Recorder only records jobs: test %s with fairlead dev --ephemeral",
		req.URL.Path))
	_ = connect.NewErrorWriter().Write(w, req, err) // the caller may be gone
}

func (r *Recorder) submitBatch(
	tenant string, req *pb.SubmitBatchRequest,
) (*pb.SubmitBatchResponse, error) {
	answer := &pb.SubmitBatchResponse{}
	for i, spec := range req.GetJobs() {
		answer.Results = append(answer.Results, r.accept(tenant, fmt.Sprintf("jobs[%d]", i), spec))
	}
	return answer, nil
}

func createBatch(_ string, req *pb.CreateBatchRequest) (*pb.CreateBatchResponse, error) {
	return &pb.CreateBatchResponse{Batch: &pb.Batch{
		Id: req.GetBatchId(), Class: req.GetClass(), State: pb.BatchState_BATCH_STATE_OPEN,
	}}, nil
}

func (r *Recorder) closeBatch(
	tenant string, req *pb.CloseBatchRequest,
) (*pb.CloseBatchResponse, error) {
	batch := &pb.Batch{Id: req.GetBatchId(), State: pb.BatchState_BATCH_STATE_CLOSED}
	for _, follower := range []struct {
		field string
		spec  *pb.JobSpec
		id    *string
	}{
		{"then", req.GetThen(), &batch.ThenJobId},
		{"on_success", req.GetOnSuccess(), &batch.OnSuccessJobId},
		{"on_failure", req.GetOnFailure(), &batch.OnFailureJobId},
	} {
		if follower.spec == nil {
			continue
		}

		_, err := cell.ParseOperation(follower.field+".operation", follower.spec.GetOperation())
		if rejected, invalid := rejection.Error(err); invalid {
			return nil, rejected
		}

		// Closing a batch again submits no job twice, whatever idempotency keys the jobs have.
		key := tenantKey{tenant, "\x00" + batch.GetId() + "/" + follower.field}
		job, _ := r.record(key, follower.spec)
		*follower.id = job.ID
	}
	return &pb.CloseBatchResponse{Batch: batch}, nil
}

// accept answers the submission of one job, which errors call field.
func (r *Recorder) accept(tenant, field string, spec *pb.JobSpec) *pb.SubmitResult {
	if _, err := cell.ParseOperation(field+".operation", spec.GetOperation()); err != nil {
		_, rejected, _ := rejection.Of(err)
		return &pb.SubmitResult{Rejection: rejected}
	}

	job, duplicate := r.record(tenantKey{tenant, spec.GetIdempotencyKey()}, spec)
	if duplicate && !proto.Equal(bodyOf(job.Spec), bodyOf(spec)) {
		return &pb.SubmitResult{Rejection: &pb.Rejection{
			Code: connect.CodeAlreadyExists.String(), Reason: "KEY_TAKEN", Field: "idempotency_key",
			ExistingJobId: job.ID,
			Message: fmt.Sprintf("idempotency key %q was already used for %s with a different "+
				"body: use another key, or the same body", spec.GetIdempotencyKey(), job.ID),
		}}
	}
	return &pb.SubmitResult{JobId: job.ID, State: pb.JobState_JOB_STATE_READY, Duplicate: duplicate}
}

// record returns the job that has the key, and adds it if there is none.
func (r *Recorder) record(key tenantKey, spec *pb.JobSpec) (job Job, duplicate bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	job, duplicate = r.byKey[key]
	if duplicate {
		return job, true
	}

	job = Job{
		ID: fmt.Sprintf("job_00000000-0000-7000-8001-%012d", len(r.jobs)+1), Tenant: key.tenant,
		Operation: spec.GetOperation(), Payload: client.PayloadOf(spec.GetPayload()), Spec: spec,
	}
	r.jobs, r.byKey[key] = append(r.jobs, job), job
	return job, false
}

// bodyOf returns spec without the fields that may differ when a submission is repeated.
func bodyOf(spec *pb.JobSpec) *pb.JobSpec {
	body := proto.CloneOf(spec)
	body.NotBefore, body.Delay, body.Deadline, body.DeadlineAfter = nil, nil, nil, nil
	body.Traceparent, body.BatchParent, body.ParentJobId, body.RetryKey = "", "", "", false
	return body
}
