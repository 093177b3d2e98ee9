// Package rejection encodes and decodes the API's typed errors, for both servers and clients.
//
// Start with [New], which every rejection goes through so that all protocols carry the same facts:
// the [pb.Rejection] itself, ErrorInfo and RetryInfo for tools that know Google's error
// model, and a Retry-After header for plain HTTP tools. [From] reads them back.
//
// The package converts only the typed errors of package cell. For any other error, the server
// decides how much of it may leave the process.
package rejection

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Domain is the domain of every ErrorInfo.
const Domain = "fairlead"

// HeaderRetryAfter is the header, or gRPC trailer, that carries the retry delay in whole seconds.
const HeaderRetryAfter = "Retry-After"

// The reasons that several parts of the API share. A limit's reason is its name in upper case.
const (
	ReasonBadField        = "BAD_FIELD"       // a request field is invalid
	ReasonBadRequest      = "BAD_REQUEST"     // the request cannot be decoded
	ReasonNotFound        = "NOT_FOUND"       // the object does not exist, or is not the caller's
	ReasonAlreadyExists   = "ALREADY_EXISTS"  // the object exists already
	ReasonUnauthenticated = "UNAUTHENTICATED" // the API key is missing or invalid
	ReasonScopeMissing    = "SCOPE_MISSING"   // the API key lacks a required scope
	ReasonTenantMissing   = "TENANT_MISSING"  // neither the API key nor a header names a tenant
	ReasonOtherTenant     = "OTHER_TENANT"    // the header names a tenant other than the key's
	ReasonNotAllowed      = "NOT_ALLOWED"     // no API key may call this procedure
	ReasonOutcomeUnknown  = "OUTCOME_UNKNOWN" // the request may have been applied
	ReasonNotApplied      = "NOT_APPLIED"     // the request was not applied; retry it
	ReasonUnplaced        = "UNPLACED"        // the tenant exists but has no cell
	ReasonTenantHeld      = "TENANT_HELD"     // the tenant waits for an operator after a loss
)

// The keys of ErrorInfo's metadata.
const (
	metaLimit       = "limit"
	metaScope       = "scope"
	metaValue       = "value"
	metaBound       = "bound"
	metaField       = "field"
	metaExistingJob = "existing_job_id"
)

// New returns the Connect error for r. The error has r's message, and as details r itself,
// ErrorInfo and, if r has a retry delay, RetryInfo. Its metadata has Retry-After, rounded up to
// whole seconds. The error holds a copy of r with the given code and valid UTF-8 strings.
func New(code connect.Code, r *pb.Rejection) *connect.Error {
	r = clean(code, r)
	err := connect.NewError(code, errors.New(r.GetMessage()))
	addDetail(err, r)
	addDetail(err, errorInfo(r))
	if d := r.GetRetryAfter().AsDuration(); r.GetRetryAfter() != nil && d > 0 {
		addDetail(err, &errdetails.RetryInfo{RetryDelay: r.GetRetryAfter()})
		err.Meta().Set(HeaderRetryAfter, strconv.FormatInt(wholeSeconds(d), 10))
	}
	return err
}

// Of returns the code and rejection for an error that is or wraps a [cell.FieldError] or a
// [cell.LimitError]. It returns false for any other error.
func Of(err error) (connect.Code, *pb.Rejection, bool) {
	if fe, ok := errors.AsType[*cell.FieldError](err); ok {
		code := connect.CodeInvalidArgument
		return code, &pb.Rejection{
			Code: code.String(), Reason: ReasonBadField, Message: fe.Error(), Field: fe.Field,
		}, true
	}

	if le, ok := errors.AsType[*cell.LimitError](err); ok {
		code := codeOfLimit(le)
		r := &pb.Rejection{
			Code: code.String(), Reason: strings.ToUpper(le.Limit), Message: le.Error(),
			Limit: le.Limit, Scope: string(le.Scope), Value: le.Value, Bound: le.Bound,
		}
		if le.RetryAfter > 0 {
			r.RetryAfter = durationpb.New(le.RetryAfter)
		}
		return code, r, true
	}
	return 0, nil, false
}

// Error returns the Connect error for err when [Of] knows it, and false otherwise.
func Error(err error) (*connect.Error, bool) {
	code, r, ok := Of(err)
	if !ok {
		return nil, false
	}
	return New(code, r), true
}

// codeOfLimit is the only place that chooses between 429 and 503. A limit gets 429 if the caller
// can meet it by sending less, or if only an operator can change it. A temporarily full cell gets
// 503, because the caller did nothing wrong and waiting helps.
func codeOfLimit(e *cell.LimitError) connect.Code {
	if e.Scope == cell.ScopeCell && e.RetryAfter > 0 {
		return connect.CodeUnavailable
	}
	return connect.CodeResourceExhausted
}

// From returns the rejection in an error that a client received. If a proxy kept only the standard
// details, it rebuilds the rejection from those. It returns nil if err is not a Connect error or
// has no such details.
func From(err error) *pb.Rejection {
	ce, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return nil
	}

	var info *errdetails.ErrorInfo
	var retry *errdetails.RetryInfo
	for _, d := range ce.Details() {
		v, err := d.Value()
		if err != nil { // an unknown type, or invalid bytes
			continue
		}

		switch v := v.(type) {
		case *pb.Rejection:
			return v
		case *errdetails.ErrorInfo:
			info = v
		case *errdetails.RetryInfo:
			retry = v
		}
	}
	return fromStandard(ce, info, retry)
}

func fromStandard(
	ce *connect.Error, info *errdetails.ErrorInfo, retry *errdetails.RetryInfo,
) *pb.Rejection {
	delay, hasHeader := ParseRetryAfter(ce.Meta().Get(HeaderRetryAfter), time.Now())
	if info == nil && retry == nil && !hasHeader {
		return nil
	}

	r := &pb.Rejection{Code: ce.Code().String(), Message: ce.Message()}
	if info != nil {
		m := info.GetMetadata()
		r.Reason, r.Field, r.Limit, r.Scope = info.GetReason(), m[metaField], m[metaLimit], m[metaScope]
		r.Value, r.Bound, r.ExistingJobId = number(m[metaValue]), number(m[metaBound]), m[metaExistingJob]
	}

	switch {
	case retry != nil:
		r.RetryAfter = retry.GetRetryDelay()
	case hasHeader:
		r.RetryAfter = durationpb.New(delay)
	}
	return r
}

// number parses a number from errorInfo, and returns 0 for anything else.
func number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// clean copies r and repairs invalid UTF-8. Messages may quote a caller's input, and an invalid
// proto string would cause the whole detail to be lost.
func clean(code connect.Code, r *pb.Rejection) *pb.Rejection {
	c := proto.CloneOf(r)
	if c == nil {
		c = &pb.Rejection{}
	}
	c.Code = code.String()
	for _, s := range []*string{&c.Reason, &c.Message, &c.Field, &c.Limit, &c.Scope, &c.ExistingJobId} {
		*s = strings.ToValidUTF8(*s, "\uFFFD")
	}
	return c
}

func errorInfo(r *pb.Rejection) *errdetails.ErrorInfo {
	m := make(map[string]string)
	set := func(key, value string) {
		if value != "" {
			m[key] = value
		}
	}
	set(metaLimit, r.GetLimit())
	set(metaScope, r.GetScope())
	set(metaField, r.GetField())
	set(metaExistingJob, r.GetExistingJobId())

	if r.GetLimit() != "" {
		m[metaValue] = strconv.FormatInt(r.GetValue(), 10)
		m[metaBound] = strconv.FormatInt(r.GetBound(), 10)
	}
	return &errdetails.ErrorInfo{Reason: r.GetReason(), Domain: Domain, Metadata: m}
}

// addDetail adds m to err. Marshaling fails only for invalid UTF-8, which clean has removed, and
// the error would be correct even without the detail.
func addDetail(err *connect.Error, m proto.Message) {
	if d, mErr := connect.NewErrorDetail(m); mErr == nil {
		err.AddDetail(d)
	}
}

// wholeSeconds rounds up, because a caller that retried early would be rejected again.
func wholeSeconds(d time.Duration) int64 {
	return int64((d + time.Second - 1) / time.Second)
}
