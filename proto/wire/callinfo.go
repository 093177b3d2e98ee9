package wire

import (
	"context"
	"net/http"

	"connectrpc.com/connect"
)

// CallInfo gives a handler the headers of its call. Handlers must use it instead of Connect's own,
// because calls that arrive on a stream do not pass through Connect.
type CallInfo interface {
	RequestHeader() http.Header // read-only
	ResponseHeader() http.Header
}

type callInfoKey struct{}

// WithCallInfo returns the context for a handler that is called directly.
func WithCallInfo(ctx context.Context, info CallInfo) context.Context {
	return context.WithValue(ctx, callInfoKey{}, info)
}

// CallInfoFrom returns the headers of the call that a handler is serving, or false if the handler
// was called from within the process.
func CallInfoFrom(ctx context.Context) (CallInfo, bool) {
	if info, ok := ctx.Value(callInfoKey{}).(CallInfo); ok {
		return info, true
	}
	return connect.CallInfoForHandlerContext(ctx)
}
