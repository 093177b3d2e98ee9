// Package sdkrpc has Connect clients for only the RPCs that the Go SDK calls.
//
// Package fairleadv1connect instantiates Connect's generic client and handler for every RPC of the
// API, which would dominate the first build of a program that uses the SDK. The clients here behave
// like those, and interceptors see the same request types, response types and specs.
//
// To add an RPC, list it in generate/main.go and run "make generate".
package sdkrpc

import (
	"context"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

//go:generate go run ./generate clients.connect.go

// endpoint is a service at one address.
type endpoint struct {
	service protoreflect.ServiceDescriptor
	http    connect.HTTPClient
	baseURL string
	options []connect.ClientOption
}

// method returns the arguments of connect.NewClient for one of the service's methods.
func (e endpoint) method(
	name protoreflect.Name,
) (connect.HTTPClient, string, connect.ClientOption) {
	schema := e.service.Methods().ByName(name)
	url := strings.TrimRight(e.baseURL, "/") + "/" + string(e.service.FullName()) + "/" + string(name)

	// Connect numbers its idempotency levels as Protocol Buffers does.
	declared, _ := schema.Options().(*descriptorpb.MethodOptions)
	idempotency := connect.IdempotencyLevel(declared.GetIdempotencyLevel())

	return e.http, url, connect.WithClientOptions(
		connect.WithSchema(schema),
		connect.WithIdempotency(idempotency),
		connect.WithClientOptions(e.options...),
	)
}

// unary makes one call with plain messages.
func unary[Req, Res any](ctx context.Context, c *connect.Client[Req, Res], req *Req) (*Res, error) {
	response, err := c.CallUnary(ctx, connect.NewRequest(req))
	if response == nil {
		return nil, err
	}
	return response.Msg, err
}
