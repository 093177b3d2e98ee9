package console

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
)

func reject(code connect.Code, why string) error { return connect.NewError(code, errors.New(why)) }

func missingPage(context.Context, *visit) (*page, error) {
	return nil, reject(connect.CodeNotFound, "the console has no page at this address")
}

// forOperators rejects other users with one clear message, before the API would reject each call.
func forOperators(build builder) builder {
	return func(ctx context.Context, v *visit) (*page, error) {
		if !v.Operator() {
			return nil, reject(connect.CodePermissionDenied,
				"this page is for operators: sign in with the operate or admin scope")
		}
		return build(ctx, v)
	}
}

// problemPage shows an error. The API worded it for this caller, so it leaks nothing.
func problemPage(err error) *page {
	code := connect.CodeOf(err)
	if _, ok := errors.AsType[*cell.FieldError](err); ok {
		code = connect.CodeInvalidArgument
	}
	p := &page{summary: summary{Lead: reason(err), Buttons: []link{{"Go to the overview", Prefix}}}}
	switch code { //nolint:exhaustive // every other code is the server's trouble
	case connect.CodeInvalidArgument, connect.CodeOutOfRange:
		p.status, p.Headline = http.StatusBadRequest, "Invalid input."
	case connect.CodeUnauthenticated:
		p.status, p.Headline = http.StatusUnauthorized, "Your session has ended."
		p.Buttons = []link{{"Sign in", href("signin")}}
	case connect.CodePermissionDenied:
		p.status, p.Headline = http.StatusForbidden, "You are not allowed to use this page."
	case connect.CodeNotFound:
		p.status, p.Headline = http.StatusNotFound, "Not found."
	case connect.CodeFailedPrecondition, connect.CodeAborted, connect.CodeAlreadyExists:
		p.status, p.Headline = http.StatusConflict, "That is not possible right now."
	case connect.CodeResourceExhausted:
		p.status, p.Headline, p.Live = http.StatusTooManyRequests, "A limit was reached.", true
	default:
		p.status, p.Headline, p.Live = http.StatusServiceUnavailable, "Fairlead did not respond.", true
	}
	p.Title = http.StatusText(p.status)
	return p
}

// reason returns an error as a sentence.
func reason(err error) string {
	if connect.CodeOf(err) == connect.CodeDeadlineExceeded {
		return "The request timed out."
	}
	if e, ok := errors.AsType[*connect.Error](err); ok {
		// The console has sent that header, not its visitor.
		return sentence(strings.TrimSuffix(e.Message(), " (the header Fairlead-Tenant names it)"))
	}
	return sentence(err.Error())
}

// missing notes that a part of the page is unknown, if err says so.
func (v *summary) missing(what string, err error) {
	if err != nil {
		v.Gaps = append(v.Gaps, "Unknown: "+what+". "+reason(err))
	}
}
