package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"github.com/fairlead/fairlead/cell"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file defines the order of the gateway's checks, for plain requests and for calls on a stream
// alike.
//
// All tenants share a gateway's memory and CPU, so a rejection must cost less than the work that it
// prevents. Suppose that acme may send 100 requests a second, and sends 5,000 of 1 MiB each.
// Decoding them first would take about 5 GiB of buffers a second. The checks that need only the
// headers therefore come first, and 4,900 of those requests end at step 7 without being decoded.
//
// The first check that fails decides the response, and nothing reads the body before step 5.
//
//	 1. connection and address limits
//	 2. the procedure exists and is public; an anonymous one has its own limit and skips to 10
//	 3. authentication
//	 4. scope
//	 5. tenant; on first use, step 10 runs early and the control plane checks the request
//	 6. audit of an operator's access; a stream forks here, and each of its calls starts at 1
//	 7. the tenant's rate limit and calls in flight
//	 8. the API key's requests in flight
//	 9. from here on, the request ends if its API key is revoked
//	10. body size and content type
//	11. cached submit_rate rejections
//
// Rejections from steps 7, 8 and 11, and a cell's rejections for lack of capacity, are throttled
// after the request has released everything it held. The agent that serves the request then applies
// [Decoder] and [Pacer], in that order.
//
// Each function below runs some steps and calls the next function. Whatever a step takes, such as a
// place among the requests in flight, is thus held until the response has been written.

// serve runs steps 1 and 2.
func (g *Gateway) serve(ctx context.Context, w http.ResponseWriter, r *request, next handlers) {
	from, leave, err := g.admitAddress(r.origin)
	if err != nil {
		w.Header().Set("Connection", "close") // an open connection would still use resources
		g.countUnadmitted(r, err)
		g.reject(w, r.http(ctx), err)
		return
	}
	defer leave()

	// A procedure without a row in the table is rejected, so a new RPC is never open by accident.
	var known bool
	r.proc, known = wire.Lookup(r.path)

	switch {
	case !known:
		g.reject(w, r.http(ctx), RejectProcedure(r.path))
	case r.proc.Internal():
		g.reject(w, r.http(ctx), rejectInternal(r.path))
	case r.proc.Anonymous:
		g.serveAnonymous(ctx, w, r, next)
	default:
		g.serveWithKey(ctx, w, r, from, next)
	}
}

// serveAnonymous serves a procedure that needs no API key. There is no tenant or key whose limits
// could apply, so all of its callers share one limit.
func (g *Gateway) serveAnonymous(
	ctx context.Context, w http.ResponseWriter, r *request, next handlers,
) {
	if !g.enterAnonymous(r.path, r.proc.InFlightMax) {
		g.reject(w, r.http(ctx), rejectAnonymous(r.path, r.proc.InFlightMax))
		return
	}
	defer g.leaveAnonymous(r.path, r.proc.InFlightMax)

	g.serveBounded(ctx, w, r, next)
}

// serveWithKey runs steps 3 to 5, which set the request's caller.
func (g *Gateway) serveWithKey(
	ctx context.Context, w http.ResponseWriter, r *request, from netip.Addr, next handlers,
) {
	// The scope comes before the tenant, so that an API key cannot create a tenant or learn of one
	// through a procedure that it may not call.
	caller, err := g.authenticate(r, from)
	if err == nil {
		err = checkScope(r.proc, r.path, caller)
		g.keyActivity.noteValid(r.proc, caller, err == nil)
	}
	if err == nil {
		caller, err = g.actFor(ctx, r, caller)
	}
	r.caller = caller

	switch {
	case err == nil:
		g.serveAuthorized(ctx, w, r, next)
	case errors.Is(err, errFirstUse):
		g.serveFirstUse(ctx, w, r, next) // calls serveAuthorized once the tenant exists
	default:
		g.countUnadmitted(r, err)
		g.reject(w, r.http(ctx), err)
	}
}

// serveAuthorized runs step 6, and throttles the rejections of later steps.
func (g *Gateway) serveAuthorized(
	ctx context.Context, w http.ResponseWriter, r *request, next handlers,
) {
	g.keyActivity.noteAuthorized(r.proc, r.caller)
	if err := g.auditAccess(ctx, r); err != nil {
		g.reject(w, r.http(ctx), err)
		return
	}

	arrived := time.Now()
	out := &rejectionWriter{ResponseWriter: w}
	ctx = context.WithValue(ctx, callerKey{}, &r.caller)

	// A stream stays open for many calls, so the limits apply to each of those instead.
	var err error
	if r.path == rpc.StreamServiceCallProcedure {
		err = g.serveStream(w, r.http(ctx), r.caller, next)
	} else {
		err = g.serveLimited(ctx, out, r, next)
	}

	// The request has released its memory and its places by now, so a delay blocks no other.
	rejectedHere := err != nil
	rejectedLater := out.jobs > 0 // by a cell or the cache; out has held that response back
	switch {
	case rejectedHere:
		g.throttle.delay(ctx, r, arrived, 1)
		g.reject(w, r.http(ctx), err)
	case rejectedLater:
		g.throttle.delay(ctx, r, arrived, out.jobs)
		out.release()
	}
}

// auditAccess records an operator's access to one tenant's jobs or to those of all tenants. It
// returns a rejection for a change that cannot be recorded.
func (g *Gateway) auditAccess(ctx context.Context, r *request) error {
	if g.cfg.Accesses == nil {
		return nil
	}

	// A procedure for all tenants rejects a named tenant, so at most one case applies.
	switch {
	case r.proc.AllTenants != 0:
		caller := r.caller
		caller.Tenant = wire.AuditAllTenants
		isChange := r.proc.AllTenants == wire.AuditChange
		return g.cfg.Accesses.add(ctx, caller, r.path, isChange)
	case r.caller.Operates():
		isChange := r.proc.Scope == cell.PermissionSubmit
		return g.cfg.Accesses.add(ctx, r.caller, r.path, isChange)
	default:
		return nil
	}
}

// serveLimited runs steps 7 to 9 and installs step 11. It returns the rejection of step 7 or 8
// instead of writing it, so that its caller can delay it after the deferred calls have run.
func (g *Gateway) serveLimited(
	ctx context.Context, out *rejectionWriter, r *request, next handlers,
) error {
	// An operator counts against no tenant, because it must get through to one that is flooding.
	leaveTenant, err := g.cfg.Rates.admit(r.caller.Bounded(), r.proc, r.length)
	if err != nil {
		return err
	}
	defer leaveTenant()

	if limit, ok := g.enter(r.caller); !ok {
		return rejectRequests(r.caller, limit)
	}
	defer g.leave(r.caller)

	// A poll or an upload can outlast its API key.
	ctx, w, stopWatching := g.watchKey(ctx, out, r)
	defer stopWatching()

	g.serveBounded(ctx, w, r, g.cache.before(out, r, next))
	return nil
}

// serveBounded runs step 10, and passes the request on.
func (g *Gateway) serveBounded(
	ctx context.Context, w http.ResponseWriter, r *request, next handlers,
) {
	bytesMax := cmp.Or(r.proc.BytesMax, RequestBytesMax)
	if err := checkBody(r, bytesMax); err != nil {
		g.reject(w, r.http(ctx), err)
		return
	}

	// A request need not declare its length, so the limit also applies while the body is read.
	if r.proc.StreamsBody {
		bytesMax = 0 // a stream's total length has no limit
	}
	next.serve(ctx, w, r, bytesMax)
}
