package gateway

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/fairlead/fairlead/cell"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	protoType     = "application/proto"
	jsonType      = "application/json"
	timeoutHeader = "Connect-Timeout-Ms"
)

// streamedProcedures lists the calls that are frequent enough to benefit from a stream.
var streamedProcedures = []string{
	rpc.JobServiceSubmitProcedure,
	rpc.JobServiceSubmitBatchProcedure,
	rpc.WorkerServiceLeaseProcedure,
	rpc.WorkerServiceReportProcedure,
}

// Call is a unary call that arrived on a stream, from an SDK or from a gateway. It belongs to
// whoever is serving it.
type Call struct {
	Procedure string
	Header    http.Header   // has no credentials
	Timeout   time.Duration // as an SDK gave it, or else 0; the context has the deadline
	Body      []byte
}

// CallHandler serves admitted calls without an HTTP request. The caller is in the context.
type CallHandler interface {
	// ServeCall responds to c as the procedure's HTTP handler would. If it returns false, it has
	// done nothing, and that handler gets the call.
	ServeCall(ctx context.Context, w http.ResponseWriter, c *Call) bool
}

// Request returns c as a plain request, for the rare cases that only an HTTP handler covers.
func (c *Call) Request(ctx context.Context) *http.Request {
	r := http.Request{
		Method: http.MethodPost, URL: &url.URL{Path: c.Procedure}, Header: c.Header.Clone(),
		Proto: "HTTP/2.0", ProtoMajor: 2, Body: callBody{c}, ContentLength: int64(len(c.Body)),
	}
	SetTimeout(r.Header, c.Timeout)
	return r.WithContext(ctx)
}

// SetTimeout sets the Connect protocol's timeout header, unless d is 0.
func SetTimeout(h http.Header, d time.Duration) {
	if d > 0 {
		h.Set(timeoutHeader, strconv.FormatInt(d.Milliseconds(), 10))
	}
}

// callBody drops a call's bytes once they are read, because no limit counts them while it waits.
type callBody struct{ *Call }

func (b callBody) Read(p []byte) (int, error) {
	n := copy(p, b.Body)
	b.Body = b.Body[n:]
	if len(b.Body) > 0 {
		return n, nil
	}
	b.Body = nil
	return n, io.EOF
}

// Close implements [io.Closer].
func (callBody) Close() error { return nil }

// request is what admission knows of a plain request or a call. Both pass the same functions.
type request struct {
	path   string
	proc   wire.Procedure
	header http.Header
	length int64 // of the body; negative if unknown
	caller cell.Caller

	// These are for the gateway's checks only. origin has the client's address and credentials:
	// it is the plain request itself, or the one that opened the call's stream.
	origin  *http.Request
	tenants []string // the values of [wire.HeaderTenant]

	// Exactly one of these is set.
	plain *http.Request
	call  *Call
}

func plainRequest(r *http.Request) *request {
	return &request{
		path: r.URL.Path, header: r.Header, length: r.ContentLength,
		origin: r, tenants: r.Header[wire.HeaderTenant], plain: r,
	}
}

func callRequest(c *Call) *request {
	return &request{path: c.Procedure, header: c.Header, length: int64(len(c.Body)), call: c}
}

// http returns r as a plain request that the caller may modify.
func (r *request) http(ctx context.Context) *http.Request {
	if r.call != nil {
		return r.call.Request(ctx)
	}
	return r.plain.WithContext(ctx)
}

// timeout returns how long the caller waits, or false if it has not said.
func (r *request) timeout() (time.Duration, bool) {
	if r.call != nil {
		return r.call.Timeout, r.call.Timeout > 0
	}
	return TimeoutOf(r.header)
}

// handlers serves admitted requests.
type handlers struct {
	plain http.Handler
	calls CallHandler // optional
}

// serve passes r on with its body limited to bound bytes, unless bound is 0.
func (h handlers) serve(ctx context.Context, w http.ResponseWriter, r *request, bound int64) {
	if r.call != nil && h.calls != nil && h.calls.ServeCall(ctx, w, r.call) {
		return
	}
	plain := r.http(ctx)
	if bound > 0 {
		plain.Body = &boundedBody{
			ReadCloser: http.MaxBytesReader(w, plain.Body, bound), bound: bound,
		}
	}
	h.plain.ServeHTTP(w, plain)
}
