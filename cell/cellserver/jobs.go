package cellserver

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/ordering"
	"github.com/fairlead/fairlead/proto/wire"
)

// errNoCaller means that a request reached a handler without passing through a gateway.
var errNoCaller = errors.New("the request has no authenticated caller")

// Jobs serves JobService.
type Jobs struct{ server *Server }

var _ fairleadv1connect.JobServiceHandler = Jobs{}

// Jobs returns the handler of JobService.
func (s *Server) Jobs() Jobs { return Jobs{server: s} }

// CallerTenant returns the tenant of the authenticated caller.
func (s *Server) CallerTenant(ctx context.Context) (cell.TenantID, error) {
	c, ok := s.cfg.Caller(ctx)
	if !ok || c.Tenant == "" {
		return "", errNoCaller
	}
	return c.Tenant, s.predecessors.check(c)
}

// Submit accepts one job.
func (h Jobs) Submit(ctx context.Context, req *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error) {
	h.server.inheritTrace(ctx, req.GetJob())
	call, jobs := &leader.Submit{}, []*fairleadv1.JobSpec{req.GetJob()}
	results, err := h.submit(ctx, call, jobs, func(int) string { return "job." })
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return nil, h.failSubmit(ctx, err, req.GetJob())
	}
	r := results[0]
	return &fairleadv1.SubmitResponse{
		JobId: r.JobID.String(), State: convert.StateTo(r.State), Duplicate: r.Duplicate,
		Sidelined: r.Sidelined, DeadlineWarning: call.DeadlineWarning(r.JobID),
		QuotaWarning:  quotaWarning(call.Standings, req.GetJob().GetOperation()),
		ReplacedJobId: optionalID(r.Replaced),
	}, nil
}

// SubmitBatch accepts or rejects each job separately, and returns a result for each.
func (h Jobs) SubmitBatch(
	ctx context.Context, req *fairleadv1.SubmitBatchRequest,
) (*fairleadv1.SubmitBatchResponse, error) {
	s := h.server
	if err := admit.Batch("jobs", len(req.GetJobs())); err != nil {
		return nil, s.Fail(ctx, err)
	}
	call, prefix := &leader.Submit{}, func(i int) string { return fmt.Sprintf("jobs[%d].", i) }
	results, err := h.submit(ctx, call, req.GetJobs(), prefix)
	if err != nil {
		return nil, h.failSubmit(ctx, err, req.GetJobs()...)
	}
	resp := &fairleadv1.SubmitBatchResponse{Results: make([]*fairleadv1.SubmitResult, len(results))}
	items := make([]fairleadv1.SubmitResult, len(results))
	var away redirectHint
	for i := range results {
		r, item := &results[i], &items[i]
		if r.Err != nil {
			away.addError(r.Err)
			item.Rejection = s.itemRejection(ctx, r.Err)
		} else {
			item.JobId, item.State, item.Duplicate = r.JobID.String(), convert.StateTo(r.State), r.Duplicate
			item.Sidelined, item.DeadlineWarning = r.Sidelined, call.DeadlineWarning(r.JobID)
			item.QuotaWarning = quotaWarning(call.Standings, req.GetJobs()[i].GetOperation())
			item.ReplacedJobId = optionalID(r.Replaced)
		}
		resp.Results[i] = item
	}
	h.measureRejections(ctx, req.GetJobs(), func(i int) string {
		return items[i].GetRejection().GetReason()
	})
	setRefusalForItems(ctx, resp.Results)
	away.send(ctx)
	return resp, nil
}

// submit fills the empty call with the jobs, passes it to the leader, and returns one result per
// job. prefix names a job in errors. After an error the leader may still be using the call.
func (h Jobs) submit(
	ctx context.Context, call *leader.Submit, jobs []*fairleadv1.JobSpec, prefix func(int) string,
) ([]engine.Result, error) {
	s := h.server
	tenant, err := s.CallerTenant(ctx)
	if err != nil {
		return nil, err
	}
	known, err := EpochsOf(ctx)
	if err != nil {
		return nil, err
	}
	results := make([]engine.Result, len(jobs))
	if room := s.replica.CheckCapacity(); room != nil {
		return results, s.rejectAll(ctx, room, tenant, known, jobs, results)
	}
	call.Epochs = known
	in := s.admitAll(tenant, call, jobs, prefix, results)
	if len(call.Items) == 0 {
		return results, nil
	}
	// Other submissions may have arrived in the meantime.
	if room := s.replica.CheckCapacity(); room != nil {
		return results, s.rejectAll(ctx, room, tenant, known, jobs, results)
	}
	bytes := submittedBytes(call.Items)
	s.replica.ReserveDisk(bytes)
	defer s.replica.ReleaseDisk(bytes)
	term := s.replica.Term()
	if err := s.replica.Do(ctx, &leader.Call{Submit: call}); err != nil {
		return nil, err
	}
	if err := h.retryOtherHashes(ctx, call, jobs, in.at); err != nil {
		return nil, err
	}
	unlogged := false
	for k, i := range in.at {
		results[i] = call.Results[k]
		if results[i].Err != nil {
			results[i].Err = s.withRedirect(results[i].Err, tenant)
		}
		unlogged = unlogged || results[i].Err != nil || results[i].Duplicate
	}
	s.putIntake(in)
	s.countHits(tenant, results, call.Hits)
	s.countShed(tenant, call)
	setRateLimitHeaders(ctx, call.Standings, jobs)
	if unlogged {
		s.limited.count(tenant, results)
		return results, s.replica.ConfirmRejection(ctx, term)
	}
	return results, nil
}

// admitAll puts the valid jobs into the call, and the errors of the others into results.
func (s *Server) admitAll(
	tenant cell.TenantID, call *leader.Submit, jobs []*fairleadv1.JobSpec, prefix func(int) string,
	results []engine.Result,
) *intake {
	in, now, limits := s.getIntake(), s.replica.Now(), s.LimitsOf(tenant)
	var invalid ordering.Failures[error]
	for i, job := range jobs {
		if earlier, failed := invalid.Before(job); failed {
			results[i].Err = &leader.BehindError{Earlier: earlier}
			continue
		}
		f := engine.SubmitFact{ID: newJobID(now), Tenant: tenant}
		if err := s.admit(now, limits, job, in, &f); in.late(err) {
			if call.Late == nil {
				call.Late = map[cell.JobID]error{}
			}
			call.Late[f.ID] = convert.Under(prefix(i), err)
		} else if err != nil {
			s.countOversize(tenant, err, len(in.job.Payload.Data) > limits.PayloadBytesMax)
			results[i].Err = convert.Under(prefix(i), err)
			invalid.Add(job, results[i].Err)
			continue
		}
		s.pack(job, in, &f)
		setRank(call, f.ID, job.GetRank())
		in.facts, in.at = append(in.facts, f), append(in.at, i)
	}
	call.Items = in.facts
	return in
}

func submittedBytes(items []engine.SubmitFact) (bytes int64) {
	for i := range items {
		bytes += items[i].Spec.Bytes()
	}
	return bytes
}

// rejectAll rejects every job when the cell has no capacity. A job whose lane is served elsewhere
// gets the lane's error, because that cell may have capacity, and the others get room. It returns
// room if no lane is elsewhere.
func (s *Server) rejectAll(
	ctx context.Context, room error, tenant cell.TenantID, known leader.Epochs,
	jobs []*fairleadv1.JobSpec, results []engine.Result,
) error {
	return s.replica.ReadView(ctx, func(v replica.View) error {
		away := false
		for i, job := range jobs {
			results[i].Err = room
			class, err := wire.ParseClass("class", job.GetClass())
			l := v.State.Lane(cell.Lane{Tenant: tenant, Class: class})
			if err != nil || l == nil {
				continue
			}
			if e, ok := errors.AsType[*engine.LaneError](l.CheckLane(known[class.Index()])); ok {
				results[i].Err, away = e, true
			}
		}
		if !away {
			return room
		}
		return nil
	})
}

// newJobID returns a version 7 UUID (RFC 9562): the time in milliseconds, then 74 random bits. The
// runtime's ChaCha8 is sufficient, since an id is not a secret: the API key determines access to a
// job.
func newJobID(now cell.Instant) cell.JobID {
	var id cell.JobID
	ms := now.Time().UnixMilli()
	binary.BigEndian.PutUint64(id[:8], uint64(ms)<<16|rand.Uint64()>>48) //nolint:gosec // after 1970
	binary.BigEndian.PutUint64(id[8:], rand.Uint64())
	id[6] = id[6]&0x0f | 0x70
	id[8] = id[8]&0x3f | 0x80
	return id
}

// GetJob returns one job of the tenant.
func (h Jobs) GetJob(ctx context.Context, req *fairleadv1.GetJobRequest) (*fairleadv1.GetJobResponse, error) {
	job, err := h.read(ctx, req.GetJobId(), req.GetIncludeLogs())
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	return &fairleadv1.GetJobResponse{Job: job}, nil
}

func (h Jobs) read(ctx context.Context, text string, logs bool) (*fairleadv1.Job, error) {
	n, err := h.parseRef(ctx, text)
	if err != nil {
		return nil, err
	}
	s := h.server
	var job *fairleadv1.Job
	var attempts []engine.Attempt
	err = s.replica.ReadView(ctx, func(v replica.View) error {
		j, err := findJob(v, n)
		if err == nil {
			job = jobWithProgress(v, j, true)
			if logs || j.State == engine.Leased {
				attempts = attemptsOf(v, s.replica.Now(), j)
				job.Attempts = attemptsTo(attempts)
			}
		}
		return err
	})
	if err == nil && logs {
		err = s.keys.addLogs(n.tenant, job, attempts)
	}
	return job, cmp.Or(err, s.keys.decryptJobs(n.tenant, job))
}

// jobRef identifies the job of a request.
type jobRef struct {
	tenant cell.TenantID
	id     cell.JobID
	known  leader.Epochs // the gateway's epochs for the tenant's lanes
}

func (h Jobs) parseRef(ctx context.Context, text string) (jobRef, error) {
	tenant, noTenant := h.server.CallerTenant(ctx)
	known, badEpochs := EpochsOf(ctx)
	id, badID := cell.ParseJobID("job_id", text)
	return jobRef{tenant, id, known}, cmp.Or(noTenant, badEpochs, badID)
}

const (
	// listScanMax limits the jobs visited for one page, so that a selective filter still gets a
	// prompt response. The page is then short or empty, with a token to continue.
	listScanMax = 20_000
	// listPiece limits the steps per hold of the cell's lock. Visiting a job costs one step, and
	// adding it to the page costs listedSteps.
	listPiece   = 256
	listedSteps = 8
)

// ListJobs returns a page of the tenant's jobs, newest first.
func (h Jobs) ListJobs(
	ctx context.Context, req *fairleadv1.ListJobsRequest,
) (*fairleadv1.ListJobsResponse, error) {
	var resp *fairleadv1.ListJobsResponse
	var away redirectHint
	err := h.server.replica.Read(ctx, func() (err error) {
		resp, away, err = h.list(ctx, req)
		return err
	})
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	away.send(ctx)
	return resp, nil
}

func (h Jobs) list(
	ctx context.Context, req *fairleadv1.ListJobsRequest,
) (resp *fairleadv1.ListJobsResponse, away redirectHint, err error) {
	s := h.server
	tenant, noTenant := s.CallerTenant(ctx)
	size, badSize := admit.Page("page_size", req.GetPageSize())
	known, badEpochs := EpochsOf(ctx)
	end, badToken := parseListEnd(req.GetPageToken())
	if err := cmp.Or(noTenant, badSize, badEpochs, badToken); err != nil {
		return nil, away, err
	}
	l := listing{tenant: tenant, end: end, size: size, resp: &fairleadv1.ListJobsResponse{}}
	if l.filter, err = filterOf(req); err != nil {
		return nil, away, err
	}
	l.resp.Whole = req.GetWhole()
	l.at = s.replica.Now()
	err = s.replica.Search(ctx, func(v replica.View) (more bool, err error) {
		if away, err = checkListable(v, tenant, l.class, known); err != nil {
			return false, err
		}
		return l.step(v), nil
	})
	if err != nil {
		return nil, away, err
	}
	return l.resp, away, s.keys.decryptJobs(tenant, l.resp.GetJobs()...)
}

// listing builds a page of a tenant's jobs from the lanes that are open here. It holds the cell's
// lock in short steps. Jobs accepted in between are newer than the page, and a job that changes
// appears as it is when it is visited.
type listing struct {
	filter
	tenant  cell.TenantID
	size    int
	scanned int
	bytes   int     // of payloads and results on the page
	end     listEnd // the last visited job
	resp    *fairleadv1.ListJobsResponse
}

// step visits some more jobs and reports whether the page needs further steps.
func (l *listing) step(v replica.View) (more bool) {
	if !l.mayMatchTenant(v.State.Tenant(l.tenant)) {
		return false
	}
	from, steps := l.end, 0
	v.State.List(l.tenant, from.before(), func(j *engine.Job) bool {
		if from.listed(j) {
			return true
		}
		full := len(l.resp.Jobs) == l.size || l.scanned >= listScanMax
		if full || steps >= listPiece {
			l.end.split = j.Seq == l.end.seq
			more = !full
			if full {
				l.resp.NextPageToken = l.end.token()
			}
			return false
		}
		cost := l.steps(j)
		steps, l.scanned = steps+cost, l.scanned+cost
		l.end = listEnd{seq: j.Seq, class: j.Lane.ID.Class}
		if j.Lane.Mode == cell.ModeOpen && l.matches(j) {
			steps += l.add(v, j)
		}
		return true
	})
	return more
}

// CancelJob cancels a job.
func (h Jobs) CancelJob(
	ctx context.Context, req *fairleadv1.CancelJobRequest,
) (*fairleadv1.CancelJobResponse, error) {
	n, err := h.parseRef(ctx, req.GetJobId())
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	x := &leader.Cancel{Tenant: n.tenant, JobID: n.id, Epochs: n.known}
	job, err := h.change(ctx, &leader.Call{Cancel: x}, &x.Result, n)
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	return &fairleadv1.CancelJobResponse{Job: job, Cancelled: !x.Result.Duplicate}, nil
}

// retryRequest is a message that can override the conditions of the jobs that it retries.
type retryRequest interface {
	GetNow() bool
	GetDropDeadline() bool
}

func overridesOf(req retryRequest) engine.RetryOverrides {
	return engine.RetryOverrides{Now: req.GetNow(), DropDeadline: req.GetDropDeadline()}
}

// RetryJob reruns a job that finished without success.
func (h Jobs) RetryJob(
	ctx context.Context, req *fairleadv1.RetryJobRequest,
) (*fairleadv1.RetryJobResponse, error) {
	n, err := h.parseRef(ctx, req.GetJobId())
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	if err := h.server.replica.CheckCapacity(); err != nil {
		if _, missing := h.read(ctx, req.GetJobId(), false); missing != nil {
			err = missing // the cell that serves the job may have capacity
		}
		return nil, h.server.Fail(ctx, err)
	}
	x := &leader.Retry{Tenant: n.tenant, JobID: n.id, Overrides: overridesOf(req), Epochs: n.known}
	job, err := h.change(ctx, &leader.Call{Retry: x}, &x.Result, n)
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	return &fairleadv1.RetryJobResponse{Job: job}, nil
}

// change passes a call to the leader and returns the job afterwards. The change was just committed,
// so the job is read without confirming leadership or the lane's location.
func (h Jobs) change(
	ctx context.Context, c *leader.Call, result *engine.Result, n jobRef,
) (*fairleadv1.Job, error) {
	s := h.server
	if err := s.replica.Commit(ctx, c, result); err != nil {
		return nil, s.withRedirect(err, n.tenant)
	}
	return replica.Query2(s.replica, func(v replica.View) (*fairleadv1.Job, error) {
		j := v.State.JobOf(n.tenant, n.id)
		if j == nil {
			return nil, Absent(v, n.tenant)
		}
		m := jobTo(j, true)
		return m, s.keys.decryptJobs(n.tenant, m)
	})
}

// WaitJob returns when the job has finished or the timeout has expired.
func (h Jobs) WaitJob(
	ctx context.Context, req *fairleadv1.WaitJobRequest,
) (*fairleadv1.WaitJobResponse, error) {
	s := h.server
	n, badJob := h.parseRef(ctx, req.GetJobId())
	timeout, badTimeout := wire.ParseDuration("timeout", req.GetTimeout())
	timeout, tooLong := admit.Wait("timeout", timeout, admit.WaitMax)
	if err := cmp.Or(badJob, badTimeout, tooLong); err != nil {
		return nil, s.Fail(ctx, err)
	}
	if err := h.await(ctx, n, req.FailedAttempts, timeout); err != nil {
		return nil, s.Fail(ctx, err)
	}
	job, err := h.read(ctx, req.GetJobId(), false)
	if err != nil {
		return nil, s.Fail(ctx, err)
	}
	// The API uses the engine's numbers.
	return &fairleadv1.WaitJobResponse{Job: job, Done: engine.JobState(job.GetState()).Ended()}, nil
}

// await returns when the job has finished, or has more than *failed failed attempts if failed is
// not nil. It also returns when the timeout expires, the cell stops, or the job is not served here.
// It returns an error only if ctx is done.
func (h Jobs) await(ctx context.Context, n jobRef, failed *int32, timeout time.Duration) error {
	w := newWatcher(failed != nil)
	var lane cell.Lane
	h.server.replica.Update(func(v replica.View) {
		j, err := findJob(v, n)
		if err != nil || j.State.Ended() || failed != nil && j.Failed > *failed || v.Leader == nil {
			return
		}
		lane = j.Lane.ID
		h.server.waiters.add(lane, n.id, w)
	})
	if lane == (cell.Lane{}) {
		return nil // the caller's read of the job reports the reason
	}
	return h.server.waitFor(ctx, lane, n.id, w, timeout)
}

const (
	// fullPageBytes ends a page that includes payloads and results early. A page has at least one
	// job.
	fullPageBytes = 1 << 20
	// stepBytes is the number of payload bytes that take as long to copy as one step of a list.
	stepBytes = 1 << 10
)

// add puts a job on the page and returns its cost in steps.
func (l *listing) add(v replica.View, j *engine.Job) (steps int) {
	l.resp.Jobs = append(l.resp.Jobs, jobWithProgress(v, j, l.resp.GetWhole()))
	if !l.resp.GetWhole() {
		return listedSteps
	}
	bytes := len(j.Spec.Content) + len(j.Result.Data) + j.HistoryBytes()
	l.bytes += bytes
	if l.bytes >= fullPageBytes {
		l.size = len(l.resp.GetJobs())
	}
	return listedSteps + bytes/stepBytes
}
