package unary_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/fairlead/fairlead/proto/internal/unary"
)

type (
	request  = wrapperspb.StringValue
	response = wrapperspb.Int64Value
)

// length returns the length of a text, and echoes the header Echo.
func length(ctx context.Context, req *request) (*response, error) {
	if req.GetValue() == "" {
		return nil, connect.NewError(connect.CodeInvalidArgument, errors.New("empty"))
	}
	info, _ := connect.CallInfoForHandlerContext(ctx)
	info.ResponseHeader().Set("Echo", info.RequestHeader().Get("Echo"))
	return wrapperspb.Int64(int64(len(req.GetValue()))), nil
}

func newClient(t *testing.T, option connect.ClientOption) unary.Client {
	const procedure = "/test.Service/Length"
	server := httptest.NewServer(connect.NewUnaryHandlerSimple(procedure, length))
	t.Cleanup(server.Close)
	return unary.NewClient((*response)(nil), server.Client(), server.URL+procedure, option)
}

func TestProtocols(t *testing.T) {
	for name, option := range map[string]connect.ClientOption{
		"proto": connect.WithClientOptions(), "json": connect.WithProtoJSON(), "grpc": connect.WithGRPC(),
	} {
		client := newClient(t, option)
		ctx, info := connect.NewClientContext(t.Context())
		info.RequestHeader().Set("Echo", name)
		got, err := unary.Call[*response](ctx, client, wrapperspb.String("abc"))
		if err != nil || got.GetValue() != 3 || info.ResponseHeader().Get("Echo") != name {
			t.Errorf("%s: got %v, %v with headers %v", name, got, err, info.ResponseHeader())
		}
		got, err = unary.Call[*response](t.Context(), client, (*request)(nil))
		if got != nil || connect.CodeOf(err) != connect.CodeInvalidArgument {
			t.Errorf("%s: a nil request returned %v, %v", name, got, err)
		}
	}
}

func TestInterceptorsSeeAndReplaceMessages(t *testing.T) {
	double := func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if _, ok := req.Any().(*request); !ok {
				t.Errorf("the request has type %T", req.Any())
			}
			resp, err := next(ctx, req)
			if err != nil {
				return nil, err
			}
			n, _ := resp.Any().(*response)
			return connect.NewResponse(wrapperspb.Int64(2 * n.GetValue())), nil
		}
	}
	client := newClient(t, connect.WithInterceptors(connect.UnaryInterceptorFunc(double)))
	got, err := unary.Call[*response](t.Context(), client, wrapperspb.String("abc"))
	if err != nil || got.GetValue() != 6 {
		t.Errorf("got %v, %v, want 6", got, err)
	}
	_, err = unary.Call[*request](t.Context(), client, wrapperspb.String("abc"))
	if connect.CodeOf(err) != connect.CodeInternal {
		t.Errorf("a response of another type returned %v", err)
	}
}
