package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file defines the order of the gateway's checks. The first check that fails decides the
// response, and nothing reads the body before step 5.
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

// serve runs steps 1 and 2. It returns the caller for the access log, or the zero caller.
func (g *Gateway) serve(w http.ResponseWriter, r *http.Request, next http.Handler) cell.Caller {
	from, leave, err := g.admitAddress(r)
	if err != nil {
		w.Header().Set("Connection", "close")
		g.reject(w, r, err)
		return cell.Caller{}
	}
	defer leave()

	path := r.URL.Path
	proc, ok := wire.Lookup(path)
	switch {
	case !ok:
		g.reject(w, r, RejectProcedure(path))
	case proc.Internal():
		g.reject(w, r, rejectInternal(path))
	case !proc.Anonymous:
		return g.serveWithKey(w, r, proc, from, next)
	case !g.enterAnonymous(path, proc.InFlightMax):
		g.reject(w, r, rejectAnonymous(path, proc.InFlightMax))
	default:
		defer g.leaveAnonymous(path, proc.InFlightMax)
		g.serveBounded(w, r, proc, next)
	}
	return cell.Caller{}
}

// serveWithKey runs steps 3 to 5.
func (g *Gateway) serveWithKey(
	w http.ResponseWriter, r *http.Request, proc wire.Procedure, from netip.Addr, next http.Handler,
) cell.Caller {
	c, err := g.authenticate(r, from)
	if err == nil {
		err = checkScope(proc, r.URL.Path, c)
	}
	if err == nil {
		c, err = g.actFor(r, proc, c)
	}
	switch {
	case err == nil:
		g.serveAuthorized(w, r, proc, c, next)
	case errors.Is(err, errFirstUse):
		g.serveFirstUse(w, r, proc, c, next) // calls serveAuthorized once the tenant exists
	default:
		g.reject(w, r, err)
	}
	return c
}

// serveAuthorized runs step 6, and throttles the rejections of later steps.
func (g *Gateway) serveAuthorized(
	w http.ResponseWriter, r *http.Request, proc wire.Procedure, c cell.Caller, next http.Handler,
) {
	var err error
	if c.Operates() && g.cfg.Accesses != nil {
		err = g.cfg.Accesses.add(r.Context(), c, r.URL.Path, proc.Scope == cell.PermissionSubmit)
	}
	if proc.AllTenants != 0 && g.cfg.Accesses != nil {
		err = g.cfg.Accesses.addForAll(r.Context(), c, r.URL.Path, proc.AllTenants)
	}
	if err != nil {
		g.reject(w, r, err)
		return
	}
	arrived, out := time.Now(), &rejectionWriter{ResponseWriter: w}
	r = r.WithContext(context.WithValue(r.Context(), callerKey{}, &c))
	if r.URL.Path == fairleadv1connect.StreamServiceCallProcedure {
		err = g.serveStream(w, r, c, next)
	} else {
		err = g.serveLimited(out, r, proc, c, next)
	}
	if err != nil {
		g.throttle.delay(r, c.Bounded(), arrived, 1)
		g.reject(w, r, err)
	} else if out.jobs > 0 {
		g.throttle.delay(r, c.Bounded(), arrived, out.jobs)
		out.release()
	}
}

// serveLimited runs steps 7 to 9 and installs step 11. It returns the rejection of step 7 or 8.
func (g *Gateway) serveLimited(
	out *rejectionWriter, r *http.Request, proc wire.Procedure, c cell.Caller, next http.Handler,
) error {
	leave, err := g.cfg.Rates.admit(c.Bounded(), proc, r.ContentLength)
	if err != nil {
		return err
	}
	defer leave()
	if bound, ok := g.enter(c); !ok {
		return rejectRequests(c, bound)
	}
	defer g.leave(c)
	w, r, end := g.watchKey(out, r, proc)
	defer end()
	if r.URL.Path == fairleadv1connect.JobServiceSubmitProcedure {
		next = g.cache.handler(out, c.Tenant, next)
	}
	g.serveBounded(w, r, proc, next)
	return nil
}

// serveBounded runs step 10.
func (g *Gateway) serveBounded(
	w http.ResponseWriter, r *http.Request, proc wire.Procedure, next http.Handler,
) {
	bound := cmp.Or(proc.BytesMax, RequestBytesMax)
	if err := checkBody(r, bound); err != nil {
		g.reject(w, r, err)
		return
	}
	if !proc.StreamsBody {
		r.Body = &boundedBody{ReadCloser: http.MaxBytesReader(w, r.Body, bound), bound: bound}
	}
	next.ServeHTTP(w, r)
}
