package forward

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// migratingCluster is a testCluster whose cells store jobs, and whose lanes can move between them.
type migratingCluster struct {
	*testCluster
	mu      sync.Mutex
	cells   map[cell.ID]*fakeJobCell
	index   uint64
	jobs    int
	updates sync.WaitGroup // route updates in flight
}

// fakeJobCell is an in-memory JobService and WorkerService that follows the migration protocol. It
// serves one call at a time.
type fakeJobCell struct {
	fairleadv1connect.UnimplementedJobServiceHandler
	fairleadv1connect.UnimplementedWorkerServiceHandler
	w       *migratingCluster
	id      cell.ID
	lanes   map[cell.Lane]*fakeLane
	unaware bool // ignores wire.HeaderLaneForwarded
	calls   int
	reports []*fairleadv1.ReportRequest
}

type fakeLane struct {
	mode  cell.Mode
	epoch cell.Epoch
	jobs  []*fakeJob
}

type fakeJob struct {
	id, operation string
	lane          cell.Lane
	seq           int
	token         string
	done          bool
	taken         int // accepted completions
}

// newMigratingCluster returns the cells a and b, with tenant t-a in a.
func newMigratingCluster(t *testing.T, change func(*Config)) *migratingCluster {
	t.Helper()
	w := &migratingCluster{
		testCluster: newTestCluster(t, map[cell.ID]int{"a": 1, "b": 1}, change),
		cells:       map[cell.ID]*fakeJobCell{}, index: 1,
	}
	for _, id := range []cell.ID{"a", "b"} {
		c := &fakeJobCell{w: w, id: id, lanes: map[cell.Lane]*fakeLane{}}
		w.cells[id] = c
		mux := http.NewServeMux()
		mux.Handle(fairleadv1connect.NewJobServiceHandler(c, gateway.HandlerOptions()...))
		mux.Handle(fairleadv1connect.NewWorkerServiceHandler(c, gateway.HandlerOptions()...))
		w.agents[string(id)+"-1"].serve = mux.ServeHTTP
	}
	for _, class := range cell.Classes() {
		w.cells["a"].lanes[cell.Lane{Tenant: "t-a", Class: class}] = &fakeLane{epoch: 1}
		w.cells["b"].lanes[cell.Lane{Tenant: "t-b", Class: class}] = &fakeLane{epoch: 1}
	}
	return w
}

func lane(class cell.Class) cell.Lane { return cell.Lane{Tenant: "t-a", Class: class} }

// owner returns the cell where the lane is open or fenced.
func (w *migratingCluster) owner(l cell.Lane) (*fakeJobCell, *fakeLane) {
	for _, c := range w.cells {
		if ln := c.lanes[l]; ln != nil && ln.mode <= cell.ModeFenced {
			return c, ln
		}
	}
	panic("no cell has " + l.String())
}

// fence makes the lane reject all calls.
func (w *migratingCluster) fence(l cell.Lane) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ln := w.owner(l)
	ln.mode, ln.epoch = cell.ModeFenced, ln.epoch+1
}

// unfenceLane reopens the lane in its cell, and updates the routes after a delay.
func (w *migratingCluster) unfenceLane(l cell.Lane, later time.Duration) {
	w.mu.Lock()
	c, ln := w.owner(l)
	epoch := ln.epoch + 1
	ln.mode, ln.epoch = cell.ModeOpen, epoch
	w.mu.Unlock()
	w.publishLane(l, c.id, epoch, later)
}

// commitLane moves a fenced lane to a cell. Opening it and updating the routes each have a delay.
func (w *migratingCluster) commitLane(l cell.Lane, to cell.ID, opens, told time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()

	_, ln := w.owner(l)
	target := &fakeLane{mode: cell.ModeStaged, epoch: ln.epoch, jobs: slices.Clone(ln.jobs)}
	ln.mode = cell.ModeStandby
	epoch := ln.epoch + 1
	w.cells[to].lanes[l] = target
	w.publishLane(l, to, epoch, told)

	// Without a delay, the lock keeps the route from arriving before the lane is open.
	if opens > 0 {
		w.mu.Unlock()
		time.Sleep(opens)
		w.mu.Lock()
	}
	target.mode, target.epoch = cell.ModeOpen, epoch
}

// publishLane sends the lane's route to the gateway after a delay, unless it has a newer one by
// then.
func (w *migratingCluster) publishLane(
	l cell.Lane, home cell.ID, epoch cell.Epoch, later time.Duration,
) {
	w.updates.Go(func() {
		time.Sleep(later)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.index++
		w.testCluster.mu.Lock()
		r, _ := w.table.Lane(l.Tenant)
		w.testCluster.mu.Unlock()
		at, since := r.Home(cell.ClassBatch)
		next := route.Lane{
			Tenant: l.Tenant, Cell: r.Cell, Epoch: r.Epoch, BatchCell: at, BatchEpoch: since,
		}
		if l.Class == cell.ClassInteractive {
			next.Cell, next.Epoch = home, epoch
		} else {
			next.BatchCell, next.BatchEpoch = home, epoch
		}
		w.update(route.Update{Index: w.index, Lanes: []route.Lane{next}})
	})
}

// redirectHint returns the lane's redirect hint for a caller with this epoch, or "" if the cell
// serves it.
func (c *fakeJobCell) redirectHint(l cell.Lane, known cell.Epoch) (string, cell.Epoch) {
	ln := c.lanes[l]
	switch {
	case ln == nil:
		return "moved", 0
	case ln.mode == cell.ModeFenced:
		return "moving", ln.epoch
	case ln.mode != cell.ModeOpen, known != 0 && known < ln.epoch && ln.epoch > 1:
		return "moved", ln.epoch
	case known > ln.epoch && ln.epoch > 1:
		return "behind", ln.epoch
	}
	return "", ln.epoch
}

// beginCall begins a call, and returns its caller and the gateway's epochs.
func (c *fakeJobCell) beginCall(ctx context.Context) (cell.TenantID, [2]cell.Epoch) {
	c.calls++
	info, _ := connect.CallInfoForHandlerContext(ctx)
	caller, err := wire.DecodeCaller(info.RequestHeader().Get(wire.HeaderCaller))
	if err != nil {
		panic(err)
	}
	var known [2]cell.Epoch
	for i, text := range strings.Split(info.RequestHeader().Get(wire.HeaderEpochs), ",") {
		if n, err := strconv.ParseUint(text, 10, 64); err == nil {
			known[i] = cell.Epoch(n)
		}
	}
	return caller.Tenant, known
}

func set(ctx context.Context, name, value string) {
	info, _ := connect.CallInfoForHandlerContext(ctx)
	info.ResponseHeader().Set(name, value)
}

// rejectWithRedirect sets the redirect header and returns the rejection.
func rejectWithRedirect(ctx context.Context, what, class string, epoch cell.Epoch) *connect.Error {
	set(ctx, wire.HeaderLane, fmt.Sprintf("%s;%s;%d", what, class, epoch))
	code := connect.CodeUnavailable
	if what == "moved" {
		code = connect.CodeFailedPrecondition
	}
	return rejection.New(code, &fairleadv1.Rejection{Reason: strings.ToUpper(what), Message: what})
}

func (c *fakeJobCell) submit(
	ctx context.Context, tenant cell.TenantID, known [2]cell.Epoch, spec *fairleadv1.JobSpec,
) (*fakeJob, *connect.Error) {
	l := cell.Lane{Tenant: tenant, Class: cell.ClassInteractive}
	if spec.GetClass() == fairleadv1.Class_CLASS_BATCH {
		l.Class = cell.ClassBatch
	}
	if what, epoch := c.redirectHint(l, known[l.Class.Index()]); what != "" {
		return nil, rejectWithRedirect(ctx, what, l.Class.String(), epoch)
	}
	if spec.GetOperation() == "bad" {
		return nil, rejection.New(connect.CodeInvalidArgument, &fairleadv1.Rejection{
			Reason: rejection.ReasonBadField,
		})
	}
	c.w.jobs++
	j := &fakeJob{
		id: fmt.Sprintf("job_%d", c.w.jobs), operation: spec.GetOperation(), lane: l, seq: c.w.jobs,
	}
	c.lanes[l].jobs = append(c.lanes[l].jobs, j)
	return j, nil
}

func (c *fakeJobCell) Submit(
	ctx context.Context, req *fairleadv1.SubmitRequest,
) (*fairleadv1.SubmitResponse, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	tenant, known := c.beginCall(ctx)
	j, err := c.submit(ctx, tenant, known, req.GetJob())
	if err != nil {
		return nil, err
	}
	return &fairleadv1.SubmitResponse{JobId: j.id}, nil
}

func (c *fakeJobCell) SubmitBatch(
	ctx context.Context, req *fairleadv1.SubmitBatchRequest,
) (*fairleadv1.SubmitBatchResponse, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	tenant, known := c.beginCall(ctx)
	resp := &fairleadv1.SubmitBatchResponse{}
	for i, spec := range req.GetJobs() {
		r := &fairleadv1.SubmitResult{}
		resp.Results = append(resp.Results, r)
		j, err := c.submit(ctx, tenant, known, spec)
		if err != nil {
			r.Rejection = rejection.From(err)
			r.Rejection.Code = err.Code().String()
			if r.GetRejection().GetReason() == rejection.ReasonBadField {
				r.Rejection.Field = fmt.Sprintf("jobs[%d].operation", i)
				r.Rejection.Message = r.GetRejection().GetField() + " is bad"
			}
			continue
		}
		r.JobId = j.id
	}
	return resp, nil
}

// find returns a job that is served here, or the rejection.
func (c *fakeJobCell) find(ctx context.Context, id string) (*fakeJob, *connect.Error) {
	tenant, known := c.beginCall(ctx)
	var elsewhere cell.Epoch
	for _, class := range cell.Classes() {
		l := cell.Lane{Tenant: tenant, Class: class}
		ln := c.lanes[l]
		if ln == nil {
			continue
		}
		i := slices.IndexFunc(ln.jobs, func(j *fakeJob) bool { return j.id == id })
		if what, epoch := c.redirectHint(l, known[class.Index()]); i >= 0 && what != "" {
			return nil, rejectWithRedirect(ctx, what, class.String(), epoch)
		}
		if i >= 0 {
			return ln.jobs[i], nil
		}
		if ln.mode > cell.ModeFenced {
			elsewhere = max(elsewhere, ln.epoch)
		}
	}
	if elsewhere > 0 {
		set(ctx, wire.HeaderLane, fmt.Sprintf("moved;any;%d", elsewhere))
	}
	return nil, rejection.New(connect.CodeNotFound, &fairleadv1.Rejection{
		Reason: rejection.ReasonNotFound, Message: "no such job",
	})
}

func (j *fakeJob) proto() *fairleadv1.Job {
	m := &fairleadv1.Job{
		Id: j.id, Operation: j.operation, Class: fairleadv1.Class(j.lane.Class),
		State: fairleadv1.JobState_JOB_STATE_READY,
	}
	if j.done {
		m.State = fairleadv1.JobState_JOB_STATE_SUCCEEDED
	}
	return m
}

func (c *fakeJobCell) GetJob(
	ctx context.Context, req *fairleadv1.GetJobRequest,
) (*fairleadv1.GetJobResponse, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	j, err := c.find(ctx, req.GetJobId())
	if err != nil {
		return nil, err
	}
	return &fairleadv1.GetJobResponse{Job: j.proto()}, nil
}

func (c *fakeJobCell) WaitJob(
	ctx context.Context, req *fairleadv1.WaitJobRequest,
) (*fairleadv1.WaitJobResponse, error) {
	until := time.Now().Add(waitOf(req.GetTimeout(), time.Minute))
	for {
		c.w.mu.Lock()
		j, err := c.find(ctx, req.GetJobId())
		resp := &fairleadv1.WaitJobResponse{}
		if err == nil {
			resp.Job, resp.Done = j.proto(), j.done
		}
		c.w.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if resp.GetDone() || !time.Now().Before(until) {
			return resp, nil
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			return nil, ctx.Err()
		}
	}
}

func (c *fakeJobCell) ListJobs(
	ctx context.Context, req *fairleadv1.ListJobsRequest,
) (*fairleadv1.ListJobsResponse, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	tenant, known := c.beginCall(ctx)
	before := 1 << 30
	if req.GetPageToken() != "" {
		var err error
		if before, err = strconv.Atoi(req.GetPageToken()); err != nil {
			return nil, connect.NewError(connect.CodeInvalidArgument, err)
		}
	}
	var all []*fakeJob
	open := 0
	var refusal *connect.Error
	for _, class := range cell.Classes() {
		l := cell.Lane{Tenant: tenant, Class: class}
		what, epoch := c.redirectHint(l, known[class.Index()])
		wanted := req.GetClass() == 0 || cell.Class(req.GetClass()) == class
		switch {
		case what == "moving" && wanted:
			return nil, rejectWithRedirect(ctx, what, class.String(), epoch)
		case what != "":
			refusal = rejectWithRedirect(ctx, what, class.String(), epoch)
		case wanted:
			open++
			all = append(all, c.lanes[l].jobs...)
		}
	}
	if open == 0 {
		return nil, refusal
	}
	slices.SortFunc(all, func(x, y *fakeJob) int { return y.seq - x.seq })
	resp := &fairleadv1.ListJobsResponse{}
	for _, j := range all {
		if j.seq >= before {
			continue
		}
		if len(resp.Jobs) == int(req.GetPageSize()) {
			resp.NextPageToken = strconv.Itoa(int(resp.Jobs[len(resp.Jobs)-1].GetPriority()))
			break
		}
		m := j.proto()
		m.Priority = int32(j.seq) // where a test finds it
		resp.Jobs = append(resp.Jobs, m)
	}
	return resp, nil
}

func (c *fakeJobCell) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	until := time.Now().Add(req.GetWait().AsDuration())
	for {
		resp := &fairleadv1.LeaseResponse{Session: req.GetSession()}
		c.w.mu.Lock()
		tenant, _ := c.beginCall(ctx)
		for l, ln := range c.lanes {
			if tenant != "" && tenant != l.Tenant || ln.mode != cell.ModeOpen {
				continue
			}
			for _, j := range ln.jobs {
				if j.token == "" && len(resp.Leases) < int(req.GetMaxJobs()) {
					j.token = fmt.Sprintf("%s.%d", c.id, ln.epoch)
					resp.Leases = append(resp.Leases, &fairleadv1.JobLease{
						JobId: j.id, Token: j.token, Tenant: string(l.Tenant),
					})
				}
			}
		}
		c.w.mu.Unlock()
		if len(resp.Leases) > 0 || !time.Now().Before(until) {
			return resp, nil
		}
		if sleep.For(ctx, 50*time.Millisecond) != nil {
			return nil, ctx.Err()
		}
	}
}

// leased finds a job that the worker may access, and returns the reason if this cell does not serve
// it.
func (c *fakeJobCell) leased(
	tenant cell.TenantID, id string,
) (j *fakeJob, what string, epoch cell.Epoch) {
	for l, ln := range c.lanes {
		if tenant != "" && tenant != l.Tenant {
			continue
		}
		if i := slices.IndexFunc(ln.jobs, func(j *fakeJob) bool { return j.id == id }); i >= 0 {
			what, epoch = c.redirectHint(l, 0)
			return ln.jobs[i], what, epoch
		}
	}
	return nil, "", 0
}

func (c *fakeJobCell) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	tenant, _ := c.beginCall(ctx)
	c.reports = append(c.reports, req)
	info, _ := connect.CallInfoForHandlerContext(ctx)
	forwarded := info.RequestHeader().Get(wire.HeaderLaneForwarded) == "1" && !c.unaware
	if forwarded {
		set(ctx, wire.HeaderLaneForwarded, "1")
	}
	resp := &fairleadv1.ReportResponse{}
	notices := func(j *fakeJob, what string, epoch cell.Epoch) *fairleadv1.Rejection {
		r := rejection.From(rejectWithRedirect(ctx, what, "any", epoch))
		if tenant == "" {
			set(ctx, wire.HeaderLaneTenants, string(j.lane.Tenant))
		}
		return r
	}
	for _, o := range req.GetOutcomes() {
		c.flagUnknown(ctx, tenant, o.GetJobId())
		r := &fairleadv1.OutcomeResult{}
		resp.Results = append(resp.Results, r)
		switch j, what, epoch := c.leased(tenant, o.GetJobId()); {
		case j == nil:
			r.Rejection = &fairleadv1.Rejection{Code: "not_found", Reason: rejection.ReasonNotFound}
		case what != "":
			r.Rejection = notices(j, what, epoch)
		case j.token != o.GetToken():
			r.Rejection = &fairleadv1.Rejection{Code: "aborted", Reason: "LEASE_STALE"}
		default:
			if !j.done {
				j.taken++
			}
			j.done, r.State = true, fairleadv1.JobState_JOB_STATE_SUCCEEDED
		}
	}
	for _, x := range req.GetExtensions() {
		c.flagUnknown(ctx, tenant, x.GetJobId())
		switch j, what, epoch := c.leased(tenant, x.GetJobId()); {
		case j == nil && forwarded:
		case j != nil && what != "":
			notices(j, what, epoch)
		case j == nil || j.token != x.GetToken() || j.done:
			resp.Cancels = append(resp.Cancels, &fairleadv1.LeaseRef{
				JobId: x.GetJobId(), Token: x.GetToken(),
			})
		}
	}
	return resp, nil
}

func (c *fakeJobCell) flagUnknown(ctx context.Context, tenant cell.TenantID, id string) {
	if j, _, _ := c.leased(tenant, id); j == nil && tenant == "" {
		set(ctx, wire.HeaderJobUnknown, "1")
	}
}

// gatewayClient is an HTTP client that calls the gateway with an API key.
type gatewayClient struct {
	w   *testCluster
	key gateway.Secret
	to  cell.ID
}

// Do implements [connect.HTTPClient].
func (d gatewayClient) Do(r *http.Request) (*http.Response, error) {
	r.Header.Set("Authorization", "Bearer "+string(d.key))
	if d.to != "" {
		r.Header.Set(wire.HeaderCell, string(d.to))
	}
	rec := httptest.NewRecorder()
	d.w.gateway.ServeHTTP(rec, r)
	resp := rec.Result()
	for name := range resp.Header {
		if strings.HasPrefix(name, wire.HeaderPrefix) {
			return nil, errors.New(name + " has reached the caller")
		}
	}
	resp.ProtoMajor = 2
	return resp, nil
}

// protocols lists the client options of each protocol.
func protocols() map[string][]connect.ClientOption {
	return map[string][]connect.ClientOption{
		"connect": nil, "json": {connect.WithProtoJSON()}, "grpc": {connect.WithGRPC()},
		"grpc-web":  {connect.WithGRPCWeb()},
		"get":       {connect.WithHTTPGet()},
		"gzip":      {connect.WithSendGzip()},
		"grpc-json": {connect.WithGRPC(), connect.WithProtoJSON()},
	}
}

func (w *migratingCluster) jobService(
	options ...connect.ClientOption,
) fairleadv1connect.JobServiceClient {
	return fairleadv1connect.NewJobServiceClient(gatewayClient{w: w.testCluster, key: "t-a"},
		"https://gateway", options...)
}

func (w *migratingCluster) workerService(
	key gateway.Secret, to cell.ID, options ...connect.ClientOption,
) fairleadv1connect.WorkerServiceClient {
	return fairleadv1connect.NewWorkerServiceClient(gatewayClient{
		w: w.testCluster, key: key, to: to,
	}, "https://gateway", options...)
}

// close waits for pending route updates and closes the cluster.
func (w *migratingCluster) close() {
	w.updates.Wait()
	w.testCluster.close()
}
