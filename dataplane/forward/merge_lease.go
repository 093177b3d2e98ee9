package forward

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// waitLeaseDefault applies to a Lease that sets no wait.
	waitLeaseDefault = 20 * time.Second
	// waitApart limits a poll at one of a tenant's two homes, because the other may have jobs.
	waitApart = time.Second
)

// mergeLease serves a Lease by a tenant's own worker when the lanes have moved or are apart.
func mergeLease(
	ctx context.Context, req *pb.LeaseRequest,
) (*pb.LeaseResponse, error) {
	e, err := mergeRequestOf(ctx)
	if err != nil {
		return nil, err
	}
	if e.first != nil {
		resp, err := decodeFirst[pb.LeaseRequest, pb.LeaseResponse](ctx, e)
		if err == nil {
			return resp, nil // the next poll goes to the lane's new home
		}
		if !isLaneRejection(itemRejection(err)) {
			return nil, gateway.RelayError(err)
		}
		e.markRejected(e.firstCell, e.redirect.Class)
	}
	req = proto.CloneOf(req)
	until := e.c.arrived.Add(leaseWait(req))
	for {
		to, err := e.targets(ctx, classesOf(req))
		if err != nil {
			return nil, err
		}
		resp, rejected, err := e.poll(ctx, to, req, until)
		if !rejected {
			return resp, err
		}
	}
}

// poll asks the target cells for jobs. Two cells are asked in sequence, alternating which is first.
// It returns true if all of them redirected the call.
func (e *mergeRequest) poll(
	ctx context.Context, to [2]cell.ID, req *pb.LeaseRequest, until time.Time,
) (*pb.LeaseResponse, bool, error) {
	cells := distinct(to[:])
	if len(cells) > 1 && e.f.alternate.Add(1)%2 == 0 {
		cells[0], cells[1] = cells[1], cells[0]
	}
	var last *pb.LeaseResponse
	var failed error
	for i, home := range cells {
		wait := max(time.Until(until), 0)
		switch {
		case len(cells) > 1 && i == 0:
			wait = 0
		case len(cells) > 1:
			wait = min(wait, waitApart)
		}
		req.Wait = durationpb.New(wait)
		resp, s, err := callCell[pb.LeaseRequest, pb.LeaseResponse](ctx, e, home, req, nil)
		switch {
		case s.rejected:
			e.markAllRejected(home, to)
			failed = err
			continue
		case err != nil:
			return nil, false, err
		case len(resp.GetLeases()) > 0:
			return resp, false, nil
		}
		last, req.Session = resp, resp.GetSession()
	}
	if last == nil {
		return nil, true, failed
	}
	return last, false, nil
}

// leaseWait returns how long a Lease waits. An explicit 0 means no wait.
func leaseWait(req *pb.LeaseRequest) time.Duration {
	if req.GetWait() == nil {
		return waitLeaseDefault
	}
	return req.GetWait().AsDuration()
}

// classesOf returns the classes that a worker serves.
func classesOf(req *pb.LeaseRequest) [2]bool {
	var out [2]bool
	for _, c := range cell.Classes() {
		out[c.Index()] = len(req.GetClasses()) == 0
	}
	for _, c := range req.GetClasses() {
		if own := cell.Class(c); own.Valid() { // the enum values match
			out[own.Index()] = true
		}
	}
	if out == [2]bool{} {
		out[cell.ClassInteractive.Index()] = true // the cell rejects the invalid classes
	}
	return out
}

// distinct removes empty and repeated IDs from a list of at most two cells.
func distinct(list []cell.ID) []cell.ID {
	var out []cell.ID
	for i, id := range list {
		if id != "" && (i == 0 || id != list[0]) {
			out = append(out, id)
		}
	}
	return out
}
