package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file hides a migration from the caller, by following a request's lane to its new cell.
//
// A gateway's routes always lag a little. Suppose that acme's lane is moving from cell-a to cell-b,
// and the routes still name cell-a:
//
//  1. The gateway sends acme's request to cell-a, with the epochs that it knows.
//  2. cell-a has fenced the lane. It applies nothing, and its response has a redirect header.
//  3. The gateway keeps that response from the caller, and waits for the lane (redirect.go).
//  4. The routes name cell-b. The gateway sends the same bytes there, and returns that response.
//
// A request with several items may be accepted in part. If cell-a takes the 60 batch jobs among
// 100 and redirects the 40 interactive ones, the same bytes must not be sent again. Such a
// procedure has a merge handler (merge.go), which decodes the request, resends only the 40, and
// combines the results.

// followsRedirects reports whether c must follow the redirects of cells.
func followsRedirects(c *call) bool {
	if c.Follows == wire.FollowOwnLane {
		return c.caller.Tenant != "" // the platform has no lane of its own
	}
	return c.Follows != wire.FollowNone
}

// follow sends c to u, and then follows redirects until a cell accepts it. Most responses have no
// redirect and pass through unchanged. It returns a rejection if no cell accepts the request.
func (f *Forwarder) follow(ctx context.Context, c *call, u *upstream, w http.ResponseWriter) error {
	_, hasMergeHandler := f.merge[c.procedure]
	lane, _ := f.cfg.Routes().Lane(c.caller.Tenant)
	if hasMergeHandler && needsBothHomes(c, lane) {
		f.serveMerged(ctx, c, w, &mergeRequest{})
		return nil
	}

	var state redirectState // set up at the first redirect
	for {
		c.setEpochs(lane)

		// An id does not say which lane it is in, so even not_found may not be the last word.
		c.buffersAll = lane.Apart() && c.Follows == wire.FollowID

		sentAt := time.Now()
		laneMoved, err := f.send(ctx, c, u, lane, w)
		if laneMoved {
			f.serveMerged(ctx, c, w, &mergeRequest{})
			return nil
		}
		if passedThrough := c.response == nil; err != nil || passedThrough {
			return err
		}

		redirect, redirected := redirectOf(ctx, c)
		if !redirected && !namesUnknownJob(c.response.header) {
			c.response.writeTo(w)
			return nil
		}

		// The cell may have accepted some items, so the merge handler starts from its response.
		if hasMergeHandler {
			merge := &mergeRequest{first: c.response, firstCell: u.cell, redirect: redirect}
			f.serveMerged(ctx, c, w, merge)
			return nil
		}

		if state.f == nil {
			state = f.newRedirectState(c)
		}
		state.served(sentAt)

		// This is where the request waits during a handover.
		next, err := state.next(ctx, u.cell, redirect)
		if errors.Is(err, errNowhereElse) {
			c.response.writeTo(w)
			return nil
		}
		if err != nil {
			return err
		}

		if u, lane, err = f.retarget(c, next); err != nil {
			return err
		}
	}
}

// redirectOf returns the redirect in c's buffered response, if there is one.
func redirectOf(ctx context.Context, c *call) (wire.Redirect, bool) {
	redirect, ok := wire.DecodeRedirect(c.response.header)
	if !ok && c.buffersAll {
		return notFoundRedirect(ctx, c)
	}
	return redirect, ok
}

// retarget prepares c for another cell. It returns that cell's upstream and the tenant's route,
// which may have changed while the request waited.
func (f *Forwarder) retarget(c *call, to cell.ID) (*upstream, route.Lane, error) {
	table := f.cfg.Routes()
	lane, _ := table.Lane(c.caller.Tenant)

	u, err := f.upstream(table, to)
	if err != nil {
		return nil, lane, err
	}
	if err := c.moveBody(u); err != nil {
		return nil, lane, err
	}

	c.began = time.Now() // the request gets the full time to find this cell's leader
	c.response = nil
	return u, lane, nil
}

func (f *Forwarder) newRedirectState(c *call) redirectState {
	return redirectState{f: f, c: c, tenant: c.caller.Tenant}
}

// setEpochs adds the known epochs of the caller's lanes to the request. From them, a cell can tell
// whether it or the gateway has missed a change.
func (c *call) setEpochs(lane route.Lane) {
	if lane.Tenant != "" {
		c.header[wire.HeaderEpochs] = []string{epochsOf(lane)}
	}
}

// needsBothHomes reports whether c may need both of the tenant's homes, whatever the first one
// responds.
func needsBothHomes(c *call, lane route.Lane) bool {
	switch {
	case c.service == rpc.WorkerServiceName:
		return lane.Apart() // a worker has leases in both
	case c.procedure == rpc.ScheduleServiceCreateScheduleProcedure:
		return lane.Apart() // the id may be in use in either
	case c.procedure == rpc.JobServiceWaitJobsProcedure:
		return lane.Apart() // the jobs may be in either
	case c.procedure == rpc.JobServiceListJobsProcedure:
		// A list may continue with a two-cell page token after the lanes are together again.
		return lane.Apart() || mayContinue(c)
	default:
		return false
	}
}

// notFoundRedirect treats a not_found response as a redirect, because one of the tenant's homes may
// not know about the other.
func notFoundRedirect(ctx context.Context, c *call) (wire.Redirect, bool) {
	// Each protocol puts the error's code in another place, so Connect must decode the response.
	merge := &mergeRequest{c: c, first: c.response}
	_, err := decodeFirst[emptypb.Empty](ctx, merge)

	return absentRedirect, connect.CodeOf(err) == connect.CodeNotFound
}

// errLaneMoved cancels a poll whose lanes have moved.
var errLaneMoved = errors.New("gateway: the lane is in another cell")

// send sends c to u once. If c is a worker's poll and the tenant's lanes move meanwhile, send
// cancels it without a response and returns true. The poll could otherwise wait in one cell while
// its jobs are ready in another.
func (f *Forwarder) send(
	ctx context.Context, c *call, u *upstream, lane route.Lane, w http.ResponseWriter,
) (laneMoved bool, err error) {
	isPoll := c.procedure == rpc.WorkerServiceLeaseProcedure
	if !isPoll || f.cfg.Changed == nil {
		return false, u.once(ctx, c, w)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	watchEnded := make(chan struct{})
	go func() {
		defer close(watchEnded)
		if f.awaitMove(ctx, lane) {
			cancel(errLaneMoved)
		}
	}()
	defer func() {
		cancel(nil)
		<-watchEnded
	}()

	// A response that beat the cancellation stands, because it may carry leases.
	err = u.once(ctx, c, w)
	laneMoved = err != nil && errors.Is(context.Cause(ctx), errLaneMoved)
	return laneMoved, err
}

// awaitMove returns true once a lane's home differs from lane, or false if ctx ends first.
func (f *Forwarder) awaitMove(ctx context.Context, lane route.Lane) bool {
	for {
		// Taking the channel before reading the routes means that no update is missed.
		changed := f.cfg.Changed()

		current, ok := f.cfg.Routes().Lane(lane.Tenant)
		if ok && homesOf(current) != homesOf(lane) {
			return true
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// bufferedBytesMax limits a response that is buffered because it has a redirect. Such a response
// may carry all the leases that a worker asked for. A larger one counts as lost.
const bufferedBytesMax = 64 << 20

// bufferedResponse is a cell's response, held until the forwarder has decided what to tell the
// caller.
type bufferedResponse struct {
	status  int
	header  http.Header
	trailer http.Header
	body    []byte
}

// bufferResponse reads a whole response into memory.
func bufferResponse(resp *http.Response) (*bufferedResponse, error) {
	// The extra byte tells a response at the limit from one above it.
	body, err := io.ReadAll(io.LimitReader(resp.Body, bufferedBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(body) > bufferedBytesMax {
		return nil, fmt.Errorf("gateway: a response about lanes exceeds %d bytes", bufferedBytesMax)
	}

	return &bufferedResponse{
		status:  resp.StatusCode,
		header:  resp.Header,
		trailer: resp.Trailer, // complete only now that the body has been read
		body:    body,
	}, nil
}

// writeTo sends the response to the caller, without the agents' headers.
func (r *bufferedResponse) writeTo(w http.ResponseWriter) {
	copyHeaders(w, r.header)
	copyTrailers(w, r.trailer) // first, because HTTP/1.1 must know that there are any

	w.WriteHeader(r.status)
	gateway.WriteFinal(w, r.body)
}
