package worker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// fakeGateway serves one floating worker from several cells, without a network. It fails the test
// if the worker breaks the protocol.
type fakeGateway struct {
	t   *testing.T
	mux *http.ServeMux

	mu         sync.Mutex
	assignment *pb.AssignResponse
	ready      []*pb.JobLease
	jobs       int
	granted    map[string]route          // by token, until the outcome is accepted
	lastLeases map[string][]*pb.JobLease // by session, the response to its last Lease
	faults     map[string]cellFault
	replies    map[routeSequence]*pb.ReportResponse
	excess     int // jobs that the next Lease gets beyond its capacity
	wake       chan struct{}
	log        gatewayLog
}

type route struct{ cell, session string }

type routeSequence struct {
	route
	sequence int64
}

// cellFault delays each Report to a cell and then fails it, if err is set.
type cellFault struct {
	delay time.Duration
	err   error
}

type gatewayLog struct {
	assigns []*pb.AssignRequest
	leases  []*pb.LeaseRequest
	reports []*pb.ReportRequest // those with outcomes
}

func (l gatewayLog) lastLease() *pb.LeaseRequest { return l.leases[len(l.leases)-1] }

func newFakeGateway(t *testing.T) *fakeGateway {
	g := &fakeGateway{
		t: t, mux: http.NewServeMux(), wake: make(chan struct{}), granted: map[string]route{},
		faults: map[string]cellFault{}, replies: map[routeSequence]*pb.ReportResponse{},
		lastLeases: map[string][]*pb.JobLease{},
	}
	g.assign(&pb.AssignResponse{MayShare: true, Cell: "ignored", Group: 3, Unassigned: true})
	g.mux.Handle(rpc.NewWorkerServiceHandler(g))
	g.mux.Handle(rpc.NewFleetServiceHandler(g))
	return g
}

func (g *fakeGateway) client() client.Config {
	return client.Config{Addr: "http://127.0.0.1:26000", HTTPClient: &http.Client{Transport: g}}
}

// start runs a worker whose jobs take the time given to add.
func (g *fakeGateway) start(cfg Config) *running {
	return g.startWith(cfg, func(ctx context.Context, task *Task) (client.Payload, error) {
		run, err := time.ParseDuration(task.Labels["run"])
		return client.Payload{}, cmp.Or(err, client.Pause(ctx, run))
	})
}

func (g *fakeGateway) startWith(cfg Config, h HandlerFunc) *running {
	cfg.Client = g.client()
	r := start(g.t, nil, cfg, h)
	g.t.Cleanup(func() { <-r.done })
	return r
}

type cellKey struct{}

func (g *fakeGateway) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := context.WithValue(req.Context(), cellKey{}, req.Header.Get("Fairlead-Cell"))
	recorder := httptest.NewRecorder()
	g.mux.ServeHTTP(recorder, req.WithContext(ctx))
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return recorder.Result(), nil
}

// add makes n jobs ready in a cell. Their tenant has the cell's name.
func (g *fakeGateway) add(cell string, n int, run time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for range n {
		g.jobs++
		g.ready = append(g.ready, &pb.JobLease{
			JobId: fmt.Sprint("job-", g.jobs), Token: fmt.Sprint(g.jobs), Tenant: cell,
			Operation: "op", Labels: map[string]string{"run": run.String()},
		})
	}
	close(g.wake)
	g.wake = make(chan struct{})
}

func (g *fakeGateway) assign(to *pb.AssignResponse) {
	g.mu.Lock()
	defer g.mu.Unlock()
	to.Interval = durationpb.New(time.Second)
	g.assignment = to
}

func (g *fakeGateway) setFault(cell string, f cellFault) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.faults[cell] = f
}

func (g *fakeGateway) calls() gatewayLog {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.log
}

func (g *fakeGateway) Assign(_ context.Context, req *pb.AssignRequest) (*pb.AssignResponse, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log.assigns = append(g.log.assigns, req)
	return g.assignment, nil
}

func (g *fakeGateway) Lease(ctx context.Context, req *pb.LeaseRequest) (*pb.LeaseResponse, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	cell, _ := ctx.Value(cellKey{}).(string)
	g.log.leases = append(g.log.leases, req)
	g.checkLeaseLocked(cell, req)
	g.releaseUnlistedLocked(req)
	if req.GetLeaving() {
		return &pb.LeaseResponse{}, nil
	}

	free := int(req.GetSlots()) - len(req.GetHeld()) + stalledIn(req)
	room := min(int(req.GetMaxJobs()), free+int(req.GetPrefetch())) + g.excess
	g.excess = 0
	ctx, cancel := context.WithTimeout(ctx, req.GetWait().AsDuration())
	defer cancel()
	for {
		leases := g.grantLocked(route{cell, req.GetSession()}, room)
		if len(leases) > 0 || req.GetShared() && free <= 0 {
			g.lastLeases[req.GetSession()] = leases
			return &pb.LeaseResponse{Leases: leases}, nil
		}

		wake := g.wake
		g.mu.Unlock()
		select {
		case <-wake:
			g.mu.Lock()
		case <-ctx.Done():
			g.mu.Lock()
			return &pb.LeaseResponse{}, nil
		}
	}
}

// releaseUnlistedLocked takes back the grants that never arrived, as a cell does. A worker may
// interrupt a Lease just as it is answered.
func (g *fakeGateway) releaseUnlistedLocked(req *pb.LeaseRequest) {
	for _, l := range g.lastLeases[req.GetSession()] {
		listed := slices.ContainsFunc(req.GetHeld(), func(ref *pb.LeaseRef) bool {
			return ref.GetToken() == l.GetToken()
		})
		if _, unreported := g.granted[l.GetToken()]; unreported && !listed {
			delete(g.granted, l.GetToken())
			g.ready = append(g.ready, l)
		}
	}
	delete(g.lastLeases, req.GetSession())
}

func stalledIn(req *pb.LeaseRequest) (n int) {
	for _, ref := range req.GetHeld() {
		if ref.GetStalled() {
			n++
		}
	}
	return n
}

func (g *fakeGateway) checkLeaseLocked(cell string, req *pb.LeaseRequest) {
	valid := cell != "" && len(req.GetLabels()) == 0 && stalledIn(req) == 0
	if req.GetShared() {
		valid = cell == "" && req.GetReportSequence() == 0 && req.GetGroup() == 0
	}
	if !valid || !req.GetFloating() || req.GetSlots() < 1 {
		g.t.Errorf("invalid Lease for cell %q: %v", cell, req)
	}

	for _, ref := range req.GetHeld() {
		named := route{cell + ref.GetCell(), req.GetSession()} // exactly one names the cell
		if by, ok := g.granted[ref.GetToken()]; ok && by != named {
			g.t.Errorf("a lease of %v is listed for %v", by, named)
		}
	}
}

// grantLocked grants the oldest jobs of a cell, or of all cells if none is named.
func (g *fakeGateway) grantLocked(to route, most int) (leases []*pb.JobLease) {
	g.ready = slices.DeleteFunc(g.ready, func(l *pb.JobLease) bool {
		if len(leases) >= most || to.cell != "" && to.cell != l.GetTenant() {
			return false
		}
		if to.cell == "" {
			l.Cell = l.GetTenant()
		}
		g.granted[l.GetToken()] = route{l.GetTenant(), to.session}
		leases = append(leases, l)
		return true
	})
	return leases
}

func (g *fakeGateway) Report(
	ctx context.Context, req *pb.ReportRequest,
) (*pb.ReportResponse, error) {
	cell, _ := ctx.Value(cellKey{}).(string)
	g.mu.Lock()
	fault := g.faults[cell]
	if len(req.GetOutcomes()) > 0 {
		g.log.reports = append(g.log.reports, req)
	}
	g.mu.Unlock()
	if err := client.Pause(ctx, fault.delay); err != nil {
		return nil, connect.NewError(connect.CodeDeadlineExceeded, err)
	}
	if fault.err != nil {
		return nil, fault.err
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	from, sequence := route{cell, req.GetSession()}, req.GetSequence()
	if sequence == 0 {
		return g.extendLocked(from, req), nil
	}
	if sequence > 1 && g.replies[routeSequence{from, sequence - 1}] == nil {
		g.t.Errorf("%v skipped Report %d", from, sequence-1)
	}
	key := routeSequence{from, sequence}
	if g.replies[key] == nil {
		g.replies[key] = g.acceptLocked(from, req)
	}
	return g.replies[key], nil
}

func (g *fakeGateway) extendLocked(from route, req *pb.ReportRequest) *pb.ReportResponse {
	answer := &pb.ReportResponse{}
	for _, x := range req.GetExtensions() {
		if by, ok := g.granted[x.GetToken()]; ok && by != from {
			g.t.Errorf("a lease of %v is extended in %v", by, from)
		}
		if x.GetCheckpoint() != nil {
			answer.Checkpoints = append(answer.Checkpoints,
				&pb.CheckpointResult{JobId: x.GetJobId(), Token: x.GetToken()})
		}
	}
	return answer
}

// acceptLocked ends the jobs of a Report. Not even a released job runs again.
func (g *fakeGateway) acceptLocked(from route, req *pb.ReportRequest) *pb.ReportResponse {
	answer := &pb.ReportResponse{Leases: g.grantLocked(from, int(req.GetMaxJobs()))}
	for _, o := range req.GetOutcomes() {
		if by := g.granted[o.GetToken()]; by != from {
			g.t.Errorf("a lease of %v is reported to %v", by, from)
		}
		delete(g.granted, o.GetToken())

		result := &pb.OutcomeResult{}
		if o.GetFailure().GetFatal() {
			result.State = pb.JobState_JOB_STATE_FAILED
		}
		answer.Results = append(answer.Results, result)
	}
	return answer
}
