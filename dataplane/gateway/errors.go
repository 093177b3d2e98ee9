package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// badKey does not say which of the three cases applies, because that would help an attacker who
// tests leaked keys.
const badKey = "the API key is unknown, revoked or expired: check it, or have an admin create another"

func rejectKey(message string) error {
	return rejection.New(connect.CodeUnauthenticated, &pb.Rejection{
		Reason: rejection.ReasonUnauthenticated, Message: message,
	})
}

// rejectNoKeys is used when the gateway has no recent keys from the control plane, so the API key
// may well be valid.
func rejectNoKeys() error {
	return Unavailable(rejection.ReasonNotApplied,
		"this gateway cannot verify API keys because it has not heard from the control plane "+
			"recently: nothing was done, try again")
}

func rejectScope(procedure string, proc wire.Procedure, c cell.Caller) error {
	return Denied(rejection.ReasonScopeMissing, fmt.Sprintf(
		"%s needs the scope %s, but API key %s has only %s: use a key with that scope, or have "+
			"an admin create one",
		shortName(procedure), requiredScopes(proc), c.Key, scopes(c.Permissions)))
}

func rejectPlatformOnly(procedure string, proc wire.Procedure, c cell.Caller) error {
	return Denied(rejection.ReasonScopeMissing, fmt.Sprintf(
		"%s needs a platform API key with the scope %s, but key %s belongs to tenant %s: use a "+
			"platform key",
		shortName(procedure), requiredScopes(proc), c.Key, c.Tenant))
}

// RejectProcedure returns the rejection for a path that is not a known procedure.
func RejectProcedure(path string) error {
	return Denied(rejection.ReasonNotAllowed, fmt.Sprintf(
		"%.200q is not a procedure that an API key may call: procedures look like "+
			"/fairlead.v1.JobService/Submit", path))
}

func rejectInternal(procedure string) error {
	return Denied(rejection.ReasonNotAllowed, fmt.Sprintf(
		"%s is only for the cluster's agents, which authenticate with a certificate: no API key "+
			"may call it", shortName(procedure)))
}

// rejectAnonymous rejects an anonymous request beyond its in-flight limit. The caller is unknown,
// so the limit belongs to the process.
func rejectAnonymous(procedure string, bound int) error {
	return rejection.New(connect.CodeUnavailable, &pb.Rejection{
		Reason: strings.ToUpper(LimitJoins), Limit: LimitJoins, Value: int64(bound) + 1, Bound: int64(bound),
		RetryAfter: durationpb.New(time.Second),
		Message: fmt.Sprintf("%d requests of %s are in flight, which is the maximum that %s "+
			"allows: try again", bound, shortName(procedure), LimitJoins),
	})
}

func rejectContentType(contentType string) error {
	return rejection.New(connect.CodeInvalidArgument, &pb.Rejection{
		Reason: rejection.ReasonBadField, Field: "Content-Type",
		Message: fmt.Sprintf("the content type %.80q is not supported: send JSON as "+
			"application/json", contentType),
	})
}

func rejectRequestBytes(length, bound int64) error {
	return rejection.New(connect.CodeResourceExhausted, &pb.Rejection{
		Reason: strings.ToUpper(LimitRequestBytes), Limit: LimitRequestBytes, Scope: string(cell.ScopeTenant),
		Value: length, Bound: bound,
		Message: fmt.Sprintf("the request has at least %d bytes, but the limit is %d: split the "+
			"batch, or pass a reference instead of the data",
			length, bound),
	})
}

func rejectRate(tenant cell.TenantID, rate int64, level float64, wait time.Duration) error {
	return rejection.New(connect.CodeResourceExhausted, &pb.Rejection{
		Reason: strings.ToUpper(LimitRequestRate), Limit: LimitRequestRate, Scope: string(cell.ScopeTenant),
		Value: int64(level), Bound: rate, RetryAfter: durationpb.New(wait),
		Message: fmt.Sprintf("tenant %s exceeded its API rate limit of %d request units per "+
			"second (%s): nothing was done; batch calls, list and explain less often, or ask the "+
			"operator for a higher limit",
			tenant, rate, LimitRequestRate),
	})
}

// rejectBadKeys is used when an address sends more invalid keys than can be delayed.
func rejectBadKeys(rate int64) error {
	return rejection.New(connect.CodeResourceExhausted, &pb.Rejection{
		Reason: strings.ToUpper(LimitBadKeys), Limit: LimitBadKeys, Value: rate + 1, Bound: rate,
		RetryAfter: durationpb.New(badKeyDelay),
		Message: fmt.Sprintf("%s, and this address sends more than %d such requests per second (%s)",
			badKey, rate, LimitBadKeys),
	})
}

// rejectConnection rejects a request on an excess connection, which is then closed.
func rejectConnection(limit string, bound int) error {
	r := &pb.Rejection{
		Reason: strings.ToUpper(limit), Limit: limit, Value: int64(bound) + 1, Bound: int64(bound),
		RetryAfter: durationpb.New(time.Second),
		Message: fmt.Sprintf("%d connections are open, which is the maximum that %s allows: "+
			"nothing was done, try again", bound, limit),
	}
	if limit == LimitConnections {
		return rejection.New(connect.CodeUnavailable, r)
	}
	r.Message = fmt.Sprintf("this address has %d open connections or forwarded requests, which "+
		"is the maximum that %s allows: use fewer, or add a load balancer's address to "+
		"trusted-proxies",
		bound, limit)
	return rejection.New(connect.CodeResourceExhausted, r)
}

func rejectRequestMemory() error {
	return rejection.New(connect.CodeResourceExhausted, &pb.Rejection{
		Reason: strings.ToUpper(LimitRequestMemory), Limit: LimitRequestMemory, Scope: string(cell.ScopeTenant),
		Value: RequestMemoryMax + 1, Bound: RequestMemoryMax,
		Message: fmt.Sprintf("the request would take more than %d bytes of memory when decoded: "+
			"split it", RequestMemoryMax),
	})
}

// rejectDecoding rejects a request that got no memory for decoding.
func rejectDecoding(tenant cell.TenantID, denial *limit.Denial) error {
	r := &pb.Rejection{
		Reason: strings.ToUpper(LimitDecodingBytes), Limit: LimitDecodingBytes, Scope: string(cell.ScopeCell),
		Value: denial.Value, Bound: denial.Bound, RetryAfter: durationpb.New(RetryAfter),
		Message: fmt.Sprintf("requests of all callers would take %d bytes of memory, but the "+
			"limit is %d: nothing was done, try again later",
			denial.Value, denial.Bound),
	}
	if !denial.OverShare {
		return rejection.New(connect.CodeUnavailable, r)
	}
	owner := "the platform's callers"
	if tenant != "" {
		owner = "tenant " + string(tenant)
	}
	r.Scope = string(cell.ScopeTenant)
	r.Message = fmt.Sprintf("requests of %s would take %d bytes of memory at a time, but the "+
		"limit is %d: nothing was done, send fewer at once or smaller ones",
		owner, denial.Value, denial.Bound)
	return rejection.New(connect.CodeResourceExhausted, r)
}

// rejectDecodeWork rejects a large request that got no CPU slot for decoding.
func rejectDecodeWork(tenant cell.TenantID, denial *limit.Denial) error {
	code, scope, owner := connect.CodeUnavailable, cell.ScopeCell, "all callers"
	if denial.OverShare || denial.MostWaiters {
		code, scope, owner = connect.CodeResourceExhausted, cell.ScopeTenant, "tenant "+string(tenant)
	}
	return rejection.New(code, &pb.Rejection{
		Reason: strings.ToUpper(LimitDecodingTurns), Limit: LimitDecodingTurns, Scope: string(scope),
		Value: denial.Value, Bound: denial.Bound,
		RetryAfter: durationpb.New(RetryAfter),
		Message: fmt.Sprintf("too many large requests of %s are being decoded (%s): nothing was "+
			"done, send fewer at once or smaller ones",
			owner, LimitDecodingTurns),
	})
}

func rejectRequests(c cell.Caller, bound int) error {
	_, r, _ := rejection.Of(&cell.LimitError{
		Limit: LimitRequestsPerKey, Scope: cell.ScopeTenant, Value: int64(bound) + 1,
		Bound: int64(bound), RetryAfter: time.Second,
		Remedy: "wait for this API key's requests to complete, or spread the callers over more keys",
	})
	owner := "key " + c.Key
	if c.Named {
		owner += " for tenant " + string(c.Tenant)
	}
	r.Message = fmt.Sprintf("%s has %d requests in flight, which is the maximum that %s allows: "+
		"wait for some to complete, or batch them",
		owner, bound, LimitRequestsPerKey)
	return rejection.New(connect.CodeResourceExhausted, r)
}

// Denied returns a permission_denied rejection.
func Denied(reason, message string) error {
	return rejection.New(connect.CodePermissionDenied, &pb.Rejection{Reason: reason, Message: message})
}

// shortName returns a procedure's name without its package, such as JobService/Submit.
func shortName(procedure string) string {
	return procedure[strings.LastIndexByte(procedure[:strings.LastIndexByte(procedure, '/')], '.')+1:]
}

func scopes(ps []cell.Permission) string {
	if len(ps) == 0 {
		return "none"
	}
	names := make([]string, 0, len(ps))
	for _, p := range ps {
		names = append(names, p.String())
	}
	return strings.Join(names, ", ")
}

func (g *Gateway) reject(w http.ResponseWriter, r *http.Request, err error) {
	WriteError(g.cfg.Refusals, g.log, w, r, err)
}

// errorWriter encodes an error in the protocol of a request.
var errorWriter = connect.NewErrorWriter()

// WriteError responds with err in the protocol of r, and counts it in refusals, which may be nil.
func WriteError(
	refusals *Refusals, log *slog.Logger, w http.ResponseWriter, r *http.Request, err error,
) {
	refusals.record(r, err)
	if connect.CodeOf(err) == connect.CodeUnauthenticated {
		// This is not error metadata, because gRPC would send that as a trailer, which is not
		// allowed.
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	// The server drains the rest of the body, which must not tie up the connection for long.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(headerTimeout))
	if limit := rejection.From(err).GetLimit(); limit == LimitRequestBytes ||
		limit == LimitRequestMemory {
		w = tooLarge{w}
	}
	out := &stickyWriter{ResponseWriter: w}
	if wErr := cmp.Or(errorWriter.Write(out, r, err), out.err); wErr != nil {
		log.DebugContext(r.Context(), "the caller disconnected before it received a rejection",
			"error", wErr)
	}
}

// stickyWriter keeps the first write error instead of returning it. Connect's ErrorWriter panics
// when a write to a stream fails (connect-go 1.21).
type stickyWriter struct {
	http.ResponseWriter
	err error
}

// Write implements [http.ResponseWriter].
func (w *stickyWriter) Write(b []byte) (int, error) {
	if w.err == nil {
		_, w.err = w.ResponseWriter.Write(b)
	}
	return len(b), nil
}

// tooLarge replaces Connect's status 429 with 413. The code in the body stays resource_exhausted,
// as in gRPC, but a client that looks only at the status would retry a request that can never
// succeed.
type tooLarge struct{ http.ResponseWriter }

// WriteHeader implements [http.ResponseWriter].
func (w tooLarge) WriteHeader(status int) {
	if status == http.StatusTooManyRequests {
		status = http.StatusRequestEntityTooLarge
	}
	w.ResponseWriter.WriteHeader(status)
}

// RetryAfter is the usual retry delay in rejections. A leader election takes about as long.
const RetryAfter = time.Second

// Unavailable returns an unavailable rejection that asks for a retry after [RetryAfter].
func Unavailable(reason, message string) error {
	return rejection.New(connect.CodeUnavailable, &pb.Rejection{
		Reason: reason, Message: message, RetryAfter: durationpb.New(RetryAfter),
	})
}

// RejectBody converts an error from reading a body: it returns the rejection in err, or else
// reports a timeout.
func RejectBody(err error) error {
	if ce, ok := errors.AsType[*connect.Error](err); ok {
		return ce
	}
	return rejection.New(connect.CodeInvalidArgument, &pb.Rejection{
		Reason: rejection.ReasonBadField, Field: "body",
		Message: fmt.Sprintf("the request body did not arrive within %v: nothing was done",
			bodyReadMax),
	})
}

// RelayError returns another agent's error for the caller, without any metadata except Retry-After.
func RelayError(err error) error {
	ce, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	out := connect.NewError(ce.Code(), errors.New(ce.Message()))
	for _, d := range ce.Details() {
		out.AddDetail(d)
	}
	if after := ce.Meta().Get(rejection.HeaderRetryAfter); after != "" {
		out.Meta().Set(rejection.HeaderRetryAfter, after)
	}
	return out
}
