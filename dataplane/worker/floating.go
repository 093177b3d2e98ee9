package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/dataplane/client"
	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// assignIntervalDefault applies until the server names an interval.
	assignIntervalDefault = 10 * time.Second
	assignIntervalMin     = 100 * time.Millisecond
)

// floating follows the control plane's assignments for a worker that names no cell.
type floating struct {
	session *session
	fleet   rpc.FleetServiceClient
	request *pb.AssignRequest // the fields that never change
	conn    *client.Conn      // names no cell
}

// newFloating returns nil if the worker is pinned.
func (w *Worker) newFloating(s *session) *floating {
	if w.conn == nil || s.cfg.Client.Cell != "" || s.cfg.Group != 0 {
		return nil
	}
	return &floating{
		session: s, fleet: rpc.NewFleetServiceClient(w.conn.HTTP, w.conn.URL, w.conn.Options...),
		conn: w.conn,
		request: &pb.AssignRequest{
			Session: s.id, Worker: s.cfg.Name, Operations: w.operations, Slots: int32(s.cfg.Slots),
			Labels: s.cfg.Labels, Classes: s.classes,
		},
	}
}

// start retries the first Assign call, and then follows the assignments in the background until ctx
// ends. It reports whether the worker may lease.
func (f *floating) start(ctx context.Context) bool {
	s := f.session
	caller := &caller{session: s, call: "lease"}
	interval, err := f.assignFirst(ctx)
	for err != nil {
		if ctx.Err() != nil || !caller.again(ctx, client.AsError(err)) {
			return false
		}
		interval, err = f.assignFirst(ctx)
	}
	caller.answered()

	s.calls.Go(func() {
		f.follow(ctx, interval)
		f.leave(context.WithoutCancel(ctx))
	})
	return true
}

// assignFirst is like assign. But if a proxy blocks the call, or the server rejects it for a
// reason that a Lease will explain, the worker leases without naming a cell.
func (f *floating) assignFirst(ctx context.Context) (time.Duration, error) {
	interval, err := f.assign(ctx)
	if err == nil {
		return interval, nil
	}

	proxy, ok := errors.AsType[*client.ForeignError](err)
	if blocked := ok && !proxy.MayBeApplied(); !blocked && slices.Contains([]connect.Code{
		connect.CodeUnavailable, connect.CodeDeadlineExceeded, connect.CodeCanceled,
		connect.CodeResourceExhausted, connect.CodeInvalidArgument,
	}, client.AsError(err).Code) {
		return 0, err
	}
	return assignIntervalDefault, nil
}

// follow calls Assign until ctx ends. After a failure, the worker stays where it is.
func (f *floating) follow(ctx context.Context, interval time.Duration) {
	for wasShared := false; ; {
		// The control plane counts the worker in one cell until it hears that the worker is shared.
		shared := f.session.assignment().shared
		if urgent := shared && !wasShared; !urgent && client.Pause(ctx, interval) != nil {
			return
		}
		wasShared = shared

		if next, err := f.assign(ctx); err == nil {
			interval = next
		}
	}
}

// assign asks for the worker's cell, moves there, and returns the time until the next call.
func (f *floating) assign(ctx context.Context) (time.Duration, error) {
	from, req := f.session.assignment(), proto.CloneOf(f.request)
	req.SlotsBusy = min(req.GetSlots(), int32(f.session.snapshot().Running))
	req.Cell, req.Group, req.Shared = from.cell, from.group, from.shared

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := f.fleet.Assign(ctx, req)
	if err != nil {
		return 0, err
	}

	if to := assignmentOf(resp); to != from {
		err = f.move(to, resp.GetReason())
	}
	interval := cmp.Or(resp.GetInterval().AsDuration(), assignIntervalDefault)
	return max(assignIntervalMin, interval), err
}

// move begins a new visit.
func (f *floating) move(to assignment, reason string) error {
	s := f.session
	v := newVisit(to, newRemote(f.conn))
	switch {
	case to.shared:
		v.links = &links{gateway: f.conn, cfg: s.cfg.Client}
		s.log.Info("serving all cells")
	case to.unassigned:
		v.service = noCell{}
		s.log.Warn("no cell is assigned to this worker; waiting", "reason", reason)
	case to.cell != "":
		conn, err := dialCell(s.cfg.Client, to.cell)
		if err != nil {
			return err
		}
		v.conn, v.service = conn, newRemote(conn)
		s.log.Info("assigned to a cell", "cell", to.cell, "reason", reason)
	}

	s.move(v)
	return nil
}

// leave tells the control plane that the worker is shutting down.
func (f *floating) leave(ctx context.Context) {
	last := f.session.assignment()
	if last == (assignment{}) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, farewellTimeout)
	defer cancel()
	req := proto.CloneOf(f.request)
	req.Leaving, req.Shared = true, last.shared
	_, _ = f.fleet.Assign(ctx, req) // if it fails, the worker counts as lost
}

// noCell is the [Service] of an unassigned worker. It never has a job.
type noCell struct{}

// Lease implements [Service].
func (noCell) Lease(ctx context.Context, req *pb.LeaseRequest) (*pb.LeaseResponse, error) {
	return &pb.LeaseResponse{}, client.Pause(ctx, req.GetWait().AsDuration())
}

// Report implements [Service].
func (noCell) Report(context.Context, *pb.ReportRequest) (*pb.ReportResponse, error) {
	return &pb.ReportResponse{}, nil
}
