// Package unary calls any unary procedure through one instantiation of [connect.Client].
//
// Go compiles that type and all its stream types again for every pair of messages, which takes a
// tenth of a second per procedure. The generated clients use this package instead.
package unary

import (
	"context"
	"fmt"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
)

// envelope holds a message of any type. Codecs treat it as that message.
type envelope struct{ proto.Message }

// Client calls one procedure.
type Client func(ctx context.Context, request proto.Message) (proto.Message, error)

// NewClient is like [connect.NewClient]. Responses have the type of prototype, which may be a nil
// pointer. Interceptors get the procedure's own messages from the Any methods.
func NewClient(
	prototype proto.Message, httpClient connect.HTTPClient, url string, options ...connect.ClientOption,
) Client {
	client := connect.NewClient[envelope, envelope](httpClient, url,
		connect.WithInterceptors(connect.UnaryInterceptorFunc(outermost)),
		connect.WithClientOptions(options...),
		connect.WithInterceptors(connect.UnaryInterceptorFunc(innermost)),
		connect.WithResponseInitializer(func(_ connect.Spec, message any) error {
			if e, ok := message.(*envelope); ok {
				e.Message = prototype.ProtoReflect().New().Interface()
			}
			return nil
		}))
	return func(ctx context.Context, request proto.Message) (proto.Message, error) {
		response, err := client.CallUnary(ctx, connect.NewRequest(&envelope{request}))
		if err != nil {
			return nil, err
		}
		return response.Msg.Message, nil
	}
}

// Call calls the client's procedure, whose responses have type R. All pointer types share one
// instantiation.
func Call[R proto.Message](ctx context.Context, client Client, request proto.Message) (R, error) {
	message, err := client(ctx, request)
	response, ok := message.(R)
	if err == nil && !ok {
		err = connect.NewError(connect.CodeInternal, fmt.Errorf("unexpected response type %T", message))
	}
	return response, err
}

// outermost unwraps the request for the caller's interceptors, and wraps their response.
func outermost(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
		response, err := next(ctx, unwrappedRequest{request})
		if err != nil || response == nil {
			return nil, err
		}
		message, _ := response.Any().(proto.Message) // Call rejects nil
		return connect.NewResponse(&envelope{message}), nil
	}
}

// innermost unwraps the response for the caller's interceptors.
func innermost(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, request connect.AnyRequest) (connect.AnyResponse, error) {
		response, err := next(ctx, request)
		if err != nil {
			return nil, err
		}
		return unwrappedResponse{response}, nil
	}
}

type unwrappedRequest struct{ connect.AnyRequest }

func (r unwrappedRequest) Any() any { return unwrap(r.AnyRequest.Any()) }

type unwrappedResponse struct{ connect.AnyResponse }

func (r unwrappedResponse) Any() any { return unwrap(r.AnyResponse.Any()) }

func unwrap(message any) any {
	if e, ok := message.(*envelope); ok {
		return e.Message
	}
	return message
}
