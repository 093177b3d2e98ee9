package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	// assignIntervalDefault applies until the server names an interval.
	assignIntervalDefault = 10 * time.Second
	assignIntervalMin     = 100 * time.Millisecond
	// formerCellTimeout limits a call to a former cell, which may be down.
	formerCellTimeout = time.Second
)

// floating is the [Service] of a worker that names no cell. It leases from the cell that the
// control plane assigns, and sends each outcome and extension to the cell that granted the lease.
// The session above it is unaware of cells.
type floating struct {
	session *session
	fleet   rpc.FleetServiceClient
	request *pb.AssignRequest // the fields that never change
	dial    func(cell string) (*client.Conn, error)
	started chan time.Duration // capacity 1: the first interval, which starts run

	mu        sync.Mutex
	current   *visit // nil until the first Assign
	former    []*visit
	visits    int
	grants    map[leaseKey]*visit
	interrupt context.CancelFunc // ends the open Lease
}

// visit is a worker's time in one cell and group. Each has its own session, so that a worker that
// returns to a cell cannot disturb its earlier leases there.
type visit struct {
	cell    string // empty if the gateway chooses
	group   int32
	session string
	remote  *remote // nil while the worker is unassigned
	calls   int     // in flight
	leases  int
	left    time.Time
	last    *pb.LeaseRequest         // nil before the first Lease and after the farewell
	unsent  map[leaseKey]*pb.Outcome // outcomes that a former cell has not received
}

// float makes the session float, unless the worker is pinned. Assignments end with leasing. The
// returned function must be called after the session's last call.
func (w *Worker) float(base, leasing context.Context, s *session) (end func() error) {
	if w.conn == nil || s.cfg.Client.Cell != "" || s.cfg.Group != 0 {
		return func() error { return nil }
	}
	f := &floating{
		session: s, fleet: rpc.NewFleetServiceClient(w.conn.HTTP, w.conn.URL, w.conn.Options...),
		started: make(chan time.Duration, 1), grants: map[leaseKey]*visit{}, interrupt: func() {},
		request: &pb.AssignRequest{
			Session: s.id, Worker: s.cfg.Name, Operations: w.operations, Slots: int32(s.cfg.Slots),
			Labels: s.cfg.Labels, Classes: s.classes,
		},
		dial: func(cell string) (*client.Conn, error) {
			if cell == "" {
				return w.conn, nil
			}
			cfg := s.cfg.Client
			cfg.Cell = cell // a stream carries one cell's calls, so each visit needs its own
			return client.Dial(cfg)
		},
	}
	s.service = f
	stopFormer := background(base, f.runFormer)
	stopAssignments := background(leasing, func(ctx context.Context) {
		f.run(ctx)
		f.leave(base)
	})
	return func() error {
		stopFormer()
		stopAssignments()
		return f.close(base)
	}
}

// run follows the control plane's assignments until ctx ends.
func (f *floating) run(ctx context.Context) {
	var interval time.Duration
	select {
	case interval = <-f.started:
	case <-ctx.Done():
		return
	}
	for client.Pause(ctx, interval) == nil {
		if next, err := f.assign(ctx); err == nil { // otherwise the worker stays where it is
			interval = next
		}
	}
}

// assign asks for the worker's cell, moves there, and returns the time until the next call.
func (f *floating) assign(ctx context.Context) (time.Duration, error) {
	req := proto.CloneOf(f.request)
	req.SlotsBusy = min(req.GetSlots(), int32(f.session.snapshot().Running))
	f.mu.Lock()
	if v := f.current; v != nil {
		req.Cell, req.Group = v.cell, v.group
	}
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := f.fleet.Assign(ctx, req)
	if err != nil {
		return 0, err
	}
	interval := cmp.Or(resp.GetInterval().AsDuration(), assignIntervalDefault)
	return max(assignIntervalMin, interval), f.move(resp)
}

// start makes the first Assign call. If the server or a proxy does not know that call, or rejects
// it for a reason that a Lease will explain, the worker leases without naming a cell.
func (f *floating) start(ctx context.Context) error {
	interval, err := f.assign(ctx)
	if err != nil {
		e := client.AsError(err)
		proxy, ok := errors.AsType[*client.ForeignError](err)
		if blocked := ok && !proxy.MayBeApplied(); !blocked && slices.Contains([]connect.Code{
			connect.CodeUnavailable, connect.CodeDeadlineExceeded, connect.CodeCanceled,
			connect.CodeResourceExhausted, connect.CodeInvalidArgument,
		}, e.Code) {
			return err
		}
		if interval, err = assignIntervalDefault, f.move(&pb.AssignResponse{}); err != nil {
			return err
		}
	}
	f.started <- interval
	return nil
}

// move begins a new visit if the assignment has changed.
func (f *floating) move(to *pb.AssignResponse) error {
	f.mu.Lock()
	from := f.current
	f.mu.Unlock()
	if from != nil && from.cell == to.GetCell() && from.group == to.GetGroup() &&
		(from.remote == nil) == to.GetUnassigned() {
		return nil
	}
	v := &visit{cell: to.GetCell(), group: to.GetGroup(), session: f.session.id}
	if to.GetUnassigned() {
		f.session.log.Warn("no cell is assigned to this worker; waiting", "reason", to.GetReason())
	} else if conn, err := f.dial(v.cell); err != nil {
		return err
	} else {
		v.remote = newRemote(conn)
		if v.cell != "" {
			f.session.log.Info("assigned to a cell", "cell", v.cell, "reason", to.GetReason())
		}
	}
	f.mu.Lock()
	f.visits++
	if from != nil {
		v.session = fmt.Sprintf("%s-%d", v.session, f.visits)
		if from.remote != nil {
			f.former, from.left = append(f.former, from), time.Now()
		}
	}
	f.current = v
	f.mu.Unlock()
	if from != nil {
		f.announce()
	}
	return nil
}

// announce replaces the open Lease, because the worker's cell or its slots there have changed.
func (f *floating) announce() {
	f.session.offerAgain()
	f.mu.Lock()
	interrupt := f.interrupt
	f.mu.Unlock()
	interrupt()
}

// Lease implements [Service]. It offers the current cell the slots that former cells do not use.
func (f *floating) Lease(ctx context.Context, req *pb.LeaseRequest) (*pb.LeaseResponse, error) {
	if f.visit() == nil {
		if err := f.start(ctx); err != nil {
			return nil, err
		}
	}
	call, interrupt := context.WithCancel(ctx)
	defer interrupt()
	f.mu.Lock()
	v, req := f.current, proto.CloneOf(req)
	f.interrupt = interrupt
	req.Session, req.Group, req.Floating = v.session, v.group, v.cell != ""
	held := len(req.GetHeld())
	req.Held = slices.DeleteFunc(req.GetHeld(), func(r *pb.LeaseRef) bool {
		return f.awayLocked(r) != nil
	})
	if away := int32(held - len(req.GetHeld())); away > 0 {
		req.Slots, req.Prefetch = req.GetSlots()-away, 0
	}
	if v.remote == nil || req.GetSlots() < 1 {
		f.mu.Unlock()
		_ = client.Pause(call, req.GetWait().AsDuration()) // an interruption is no error
		return &pb.LeaseResponse{}, nil
	}
	v.last = req
	v.calls++
	f.mu.Unlock()
	resp, err := v.remote.Lease(call, req)
	f.finish(v, resp.GetLeases())
	if err != nil && call.Err() != nil && ctx.Err() == nil {
		return &pb.LeaseResponse{}, nil // the next Lease or the farewell releases any lost grants
	}
	return resp, err
}

func (f *floating) visit() *visit {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// leaseRef is implemented by the messages that name a lease.
type leaseRef interface {
	GetJobId() string
	GetToken() string
}

func keyOf(r leaseRef) leaseKey { return leaseKey{r.GetJobId(), r.GetToken()} }

// awayLocked returns the visit that a lease belongs to, or nil if that is the current one.
func (f *floating) awayLocked(r leaseRef) *visit {
	if len(f.former) == 0 {
		return nil
	}
	if v := f.grants[keyOf(r)]; v != f.current {
		return v
	}
	return nil
}

// finish records the end of a call and the leases that it brought.
func (f *floating) finish(v *visit, leases []*pb.JobLease) {
	f.mu.Lock()
	defer f.mu.Unlock()
	v.calls--
	for _, l := range leases {
		if f.grants[keyOf(l)] == nil {
			f.grants[keyOf(l)] = v
			v.leases++
		}
	}
}

func (f *floating) forgetLocked(key leaseKey) {
	if v := f.grants[key]; v != nil {
		v.leases--
		delete(f.grants, key)
	}
}

// Report implements [Service]. All extensions must belong to one cell; see [session.byCell].
func (f *floating) Report(ctx context.Context, req *pb.ReportRequest) (*pb.ReportResponse, error) {
	f.mu.Lock()
	v, outcomes := f.current, req.GetOutcomes()
	if x := req.GetExtensions(); len(x) > 0 {
		v = cmp.Or(f.awayLocked(x[0]), v)
	}
	var away map[*visit][]int // indexes of outcomes
	for i, o := range outcomes {
		if former := f.awayLocked(o); former != nil {
			if away == nil {
				away = map[*visit][]int{}
			}
			away[former] = append(away[former], i)
		}
	}
	f.mu.Unlock()
	var resp *pb.ReportResponse
	var err error
	if away == nil {
		resp, err = f.send(ctx, v, req, outcomes)
	} else {
		resp, err = f.split(ctx, v, req, away)
	}
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	for i, o := range outcomes {
		// The session reports a lease again if its result was rejected as invalid.
		if results := resp.GetResults(); i >= len(results) || o.GetSuccess() == nil ||
			results[i].GetRejection().GetReason() != rejection.ReasonBadField {
			f.forgetLocked(keyOf(o))
		}
	}
	f.mu.Unlock()
	return resp, nil
}

// send makes a Report in a visit's session, with the given outcomes in place of req's.
func (f *floating) send(
	ctx context.Context, v *visit, req *pb.ReportRequest, outcomes []*pb.Outcome,
) (*pb.ReportResponse, error) {
	if v == nil || v.remote == nil {
		return &pb.ReportResponse{}, nil
	}
	f.mu.Lock()
	v.calls++
	f.mu.Unlock()
	resp, err := v.remote.Report(ctx, &pb.ReportRequest{
		Session: v.session, Sequence: req.GetSequence(), MaxJobs: req.GetMaxJobs(),
		Outcomes: outcomes, Extensions: req.GetExtensions(),
	})
	f.finish(v, resp.GetLeases())
	return resp, err
}

// split serves a Report that has outcomes for former cells. If one of those does not respond, its
// outcomes are retried in the background, so that it cannot delay the current cell's.
func (f *floating) split(
	ctx context.Context, current *visit, req *pb.ReportRequest, away map[*visit][]int,
) (*pb.ReportResponse, error) {
	all := req.GetOutcomes()
	merged := &pb.ReportResponse{Results: make([]*pb.OutcomeResult, len(all))}
	for v, indexes := range away {
		outcomes := make([]*pb.Outcome, len(indexes))
		for k, i := range indexes {
			outcomes[k], merged.Results[i] = all[i], &pb.OutcomeResult{}
		}
		resp := f.sendFormer(ctx, v, outcomes)
		for k, result := range resp.GetResults()[:min(len(indexes), len(resp.GetResults()))] {
			merged.Results[indexes[k]] = result
		}
		merged.Cancels = append(merged.Cancels, resp.GetCancels()...)
	}
	var here []*pb.Outcome
	for i, o := range all {
		if merged.GetResults()[i] == nil {
			here = append(here, o)
		}
	}
	resp, err := f.send(ctx, current, req, here)
	if err != nil {
		return nil, err
	}
	results := resp.GetResults()
	for i := range all {
		if merged.GetResults()[i] == nil && len(results) > 0 {
			merged.Results[i], results = results[0], results[1:]
		}
	}
	resp.Results, resp.Cancels = merged.GetResults(), append(resp.Cancels, merged.GetCancels()...)
	return resp, nil
}

// sendFormer tries once to deliver outcomes to a former cell, and keeps them for later if it fails.
func (f *floating) sendFormer(
	ctx context.Context, v *visit, outcomes []*pb.Outcome,
) *pb.ReportResponse {
	ctx, cancel := context.WithTimeout(ctx, formerCellTimeout)
	defer cancel()
	resp, err := f.send(ctx, v, nil, outcomes)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, o := range outcomes {
		if err == nil || connect.CodeOf(err) == connect.CodeNotFound && rejection.From(err) != nil {
			delete(v.unsent, keyOf(o)) // delivered, or the cell no longer exists
			continue
		}
		if v.unsent == nil {
			v.unsent = map[leaseKey]*pb.Outcome{}
		}
		v.unsent[keyOf(o)] = o
	}
	return resp
}

// runFormer reports to the former cells until ctx ends.
func (f *floating) runFormer(ctx context.Context) {
	const every = 250 * time.Millisecond
	for away := 0; client.Pause(ctx, every) == nil; {
		f.mu.Lock()
		moved := len(f.former) > 0
		f.mu.Unlock()
		if !moved {
			away = 0
			continue
		}
		was := away
		away = f.prune()
		if away != was {
			f.announce() // the current cell gets each slot as it becomes free
		}
		f.settle(ctx)
	}
}

// prune forgets the former cells' leases that the session has dropped without a report, and returns
// how many remain.
func (f *floating) prune() (away int) {
	s := f.session
	s.mu.Lock()
	defer s.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, v := range f.grants {
		switch {
		case v == f.current:
		case s.ledger.held[key] != nil:
			away++
		case time.Since(v.left) > 2*callTimeout: // until then it may be on its way to the session
			f.forgetLocked(key)
		}
	}
	return away
}

// settle tells former cells that the worker has left, retries their outcomes, and closes the visits
// that have nothing left.
func (f *floating) settle(ctx context.Context) {
	f.mu.Lock()
	former := slices.Clone(f.former)
	f.mu.Unlock()
	for _, v := range former {
		f.farewell(ctx, v)
		f.mu.Lock()
		unsent := slices.Collect(maps.Values(v.unsent))
		done := len(unsent) == 0 && v.leases == 0 && v.calls == 0 && v.last == nil
		if done {
			f.former = slices.DeleteFunc(f.former, func(x *visit) bool { return x == v })
		}
		f.mu.Unlock()
		if done {
			v.remote.conn.Close()
		} else if len(unsent) > 0 {
			f.sendFormer(ctx, v, unsent[:min(len(unsent), reportOutcomesRetried)])
		}
	}
}

// reportOutcomesRetried keeps a retried Report within the request size limit.
const reportOutcomesRetried = 16

// farewell sends a former cell a last Lease, once no call can bring more leases. The cell then
// stops counting the worker's free slots, and releases grants that never arrived. If the call
// fails, the cell does both when the session and the leases expire.
func (f *floating) farewell(ctx context.Context, v *visit) {
	f.mu.Lock()
	if v.last == nil || v.calls > 0 {
		f.mu.Unlock()
		return
	}
	req := proto.CloneOf(v.last)
	req.Sequence++
	req.Leaving, req.Wait, req.Held = true, durationpb.New(0), nil
	for key, of := range f.grants {
		if of == v {
			req.Held = append(req.Held, &pb.LeaseRef{JobId: key.job, Token: key.token})
		}
	}
	for key := range v.unsent {
		req.Held = append(req.Held, &pb.LeaseRef{JobId: key.job, Token: key.token})
	}
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, formerCellTimeout)
	defer cancel()
	_, _ = v.remote.Lease(ctx, req)
	f.mu.Lock()
	v.last = nil
	f.mu.Unlock()
}

// leave tells the control plane that the worker is shutting down.
func (f *floating) leave(ctx context.Context) {
	if v := f.visit(); v == nil || v.cell == "" && v.remote != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, formerCellTimeout)
	defer cancel()
	req := proto.CloneOf(f.request)
	req.Leaving = true
	_, _ = f.fleet.Assign(ctx, req) // if it fails, the worker counts as lost
}

// close tries the former cells once more and closes all connections.
func (f *floating) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, formerCellTimeout)
	defer cancel()
	f.settle(ctx)
	unsent := 0
	for _, v := range append(f.former, f.current) {
		if v != nil && v.remote != nil {
			unsent += len(v.unsent)
			v.remote.conn.Close()
		}
	}
	if unsent > 0 {
		return fmt.Errorf("%w: %d", ErrUnreported, unsent)
	}
	return nil
}

// byCell divides attempts by the cell that granted them.
func (s *session) byCell(attempts []*attempt) [][]*attempt {
	f, ok := s.service.(*floating)
	if !ok {
		return [][]*attempt{attempts}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	groups := map[*visit][]*attempt{}
	for _, a := range attempts {
		groups[f.grants[a.key]] = append(groups[f.grants[a.key]], a)
	}
	current := groups[f.current] // goes first, because a former cell may be down
	delete(groups, f.current)
	return slices.AppendSeq([][]*attempt{current}, maps.Values(groups))
}

// streaming reports whether the service's calls use a stream now.
func streaming(service Service) bool {
	r, _ := service.(*remote)
	if f, ok := service.(*floating); ok {
		if v := f.visit(); v != nil {
			r = v.remote
		}
	}
	return r != nil && r.conn.Streaming()
}
