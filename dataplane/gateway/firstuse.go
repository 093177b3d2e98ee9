package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// errFirstUse reports that a request names a missing tenant that its API key may create.
var errFirstUse = errors.New("the tenant does not exist yet")

// firstUse is a request that may create its tenant. Only accepted work does that, so the gateway
// decodes the request and sends it to the control plane, which has a cell check it.
type firstUse struct {
	gateway *Gateway
	caller  cell.Caller

	exists bool  // the tenant now exists, so the request is served normally
	err    error // the rejection, if any
}

type firstUseKey struct{}

// serveFirstUse serves a request for which [Gateway.actFor] returned errFirstUse.
func (g *Gateway) serveFirstUse(
	ctx context.Context, w http.ResponseWriter, initial *request, next handlers,
) {
	c := initial.caller
	decoder, err := g.firstUseDecoder()
	if err != nil || !g.enterLookup(c.Key) {
		err = cmp.Or(err, rejectLookups())
		g.countUnadmitted(initial, err)
		g.reject(w, initial.http(ctx), err)
		return
	}

	leave := sync.OnceFunc(func() { g.leaveLookup(c.Key) })
	defer leave()
	u := &firstUse{gateway: g, caller: c}
	decoded := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := u.try(r)
		leave()
		switch {
		case u.exists:
			again := plainRequest(r)
			again.proc, again.caller, again.origin = initial.proc, u.caller, initial.origin
			g.serveAuthorized(ctx, w, again, next)
		case u.err != nil:
			g.countUnadmitted(initial, u.err)
			g.reject(w, r, u.err)
		default:
			maps.Copy(w.Header(), response.header)
			w.WriteHeader(cmp.Or(response.status, http.StatusOK))
			_, _ = w.Write(response.body) // the caller may have disconnected
		}
	})

	// The decoder shares memory by tenant. Invented tenants must not multiply a key's share.
	byKey := &cell.Caller{Key: c.Key, Tenant: cell.TenantID(c.Key)}
	g.serveBounded(context.WithValue(ctx, callerKey{}, byKey), w, initial,
		handlers{plain: decoder.Handler(decoded)})
}

// try offers the request to the control plane and leaves its body unread. It returns the response
// to a request that is malformed or stores nothing, in the caller's protocol.
func (u *firstUse) try(r *http.Request) *callWriter {
	var body []byte
	if held, ok := r.Body.(*bufferedBody); ok {
		body = held.data
	}
	r = r.WithContext(context.WithValue(r.Context(), firstUseKey{}, u))
	r.Body = io.NopCloser(bytes.NewReader(body))
	response := &callWriter{header: http.Header{}}
	typed(firstUseHandlers()[r.URL.Path], u.gateway.cfg.Refusals).ServeHTTP(response, r)
	return response
}

// offer returns nil unless the work succeeds without creating the tenant.
func (u *firstUse) offer(ctx context.Context, work *pb.FirstWork) *pb.FirstWorkResponse {
	c := u.caller
	found, err := u.gateway.cfg.Tenants.FindTenant(ctx, &pb.FindTenantRequest{
		Tenant: string(c.Tenant), Key: c.Key, Create: true, Work: work,
	})
	switch {
	case err != nil:
		u.err = findError(c.Tenant, err)
	case found.GetResponse() != nil:
	case c.Organization != "" && found.GetOrganization() != string(c.Organization):
		u.err = rejectAbsentTenant(c, c.Tenant, nil) // an operator created it meanwhile
	default:
		u.exists = true
		u.caller.Epoch = cell.Epoch(found.GetEpoch())
	}
	return found.GetResponse()
}

// firstUseHandlers has a handler for each procedure that may create a tenant.
var firstUseHandlers = sync.OnceValue(func() map[string]http.Handler {
	all := map[string]http.Handler{}
	addFirstUse(all, rpc.JobServiceSubmitProcedure,
		func(req *pb.SubmitRequest) *pb.FirstWork {
			return &pb.FirstWork{Request: &pb.FirstWork_Submit{Submit: req}}
		}, func(*pb.FirstWorkResponse) *pb.SubmitResponse { return nil })
	addFirstUse(all, rpc.JobServiceSubmitBatchProcedure,
		func(req *pb.SubmitBatchRequest) *pb.FirstWork {
			return &pb.FirstWork{Request: &pb.FirstWork_SubmitBatch{SubmitBatch: req}}
		}, (*pb.FirstWorkResponse).GetSubmitBatch)
	addFirstUse(all, rpc.BatchServiceCreateBatchProcedure,
		func(req *pb.CreateBatchRequest) *pb.FirstWork {
			return &pb.FirstWork{Request: &pb.FirstWork_CreateBatch{CreateBatch: req}}
		}, func(*pb.FirstWorkResponse) *pb.CreateBatchResponse { return nil })
	addFirstUse(all, rpc.ScheduleServiceCreateScheduleProcedure,
		func(req *pb.CreateScheduleRequest) *pb.FirstWork {
			return &pb.FirstWork{Request: &pb.FirstWork_CreateSchedule{CreateSchedule: req}}
		}, (*pb.FirstWorkResponse).GetCreateSchedule)
	return all
})

func addFirstUse[Q, A any](
	all map[string]http.Handler, procedure string,
	wrap func(*Q) *pb.FirstWork, unwrap func(*pb.FirstWorkResponse) *A,
) {
	all[procedure] = connect.NewUnaryHandlerSimple(procedure,
		func(ctx context.Context, req *Q) (*A, error) {
			u, _ := ctx.Value(firstUseKey{}).(*firstUse) // only try calls the handlers
			return cmp.Or(unwrap(u.offer(ctx, wrap(req))), new(A)), nil
		}, HandlerOptions()...)
}
