package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/proto/wire"
)

// callTimeout is longer than any wait that a request of this test asks for.
const callTimeout = 30 * time.Second

// procedure is a row of the gateway's procedure table, with its schema.
type procedure struct {
	wire.PublicProcedure
	method protoreflect.MethodDescriptor
}

// procedures indexes Fairlead's public procedures by their request type, which is unique to each.
var procedures = sync.OnceValue(func() map[protoreflect.FullName]procedure {
	all := map[protoreflect.FullName]procedure{}
	for _, p := range wire.PublicProcedures() {
		name := protoreflect.FullName(strings.ReplaceAll(p.Path[1:], "/", "."))
		d, _ := protoregistry.GlobalFiles.FindDescriptorByName(name) // nil for gRPC's own services
		if m, ok := d.(protoreflect.MethodDescriptor); ok {
			all[m.Input().FullName()] = procedure{p, m}
		}
	}
	return all
})

func procedureOf(request proto.Message) procedure {
	p, ok := procedures()[proto.MessageName(request)]
	if !ok {
		panic(fmt.Sprintf("%T is not the request of a public procedure", request))
	}
	return p
}

// client calls the API through the gateway. Every call enters the history and is checked.
type client struct {
	*world
	name string // in the history
	// tenant is named in calls that act for a tenant, and cell in all others.
	tenant, cell string
	// key overrides the default API key: the application's for a tenant, otherwise the admin's.
	key string
	// quiet leaves the calls out of the printed history.
	quiet bool
}

func (c client) forTenant(id string) client { c.tenant = id; return c }
func (c client) inCell(name string) client  { c.cell = name; return c }
func (c client) withKey(key string) client  { c.key = key; return c }
func (c client) quietly() client            { c.quiet = true; return c }

// completedCall is a completed call.
type completedCall struct {
	procedure
	tenant            string // empty unless the call acted for one
	began             time.Time
	request, response proto.Message // a stream's messages are merged
	err               error
}

// call is client.call for callers that read the response. It returns nil with an error.
func call[Response proto.Message](c client, requests ...proto.Message) (Response, error) {
	resp, err := c.call(requests...)
	typed, _ := resp.(Response)
	return typed, err
}

// call sends a request, or a stream of them, to the procedure that takes this type. It merges a
// stream of responses into one.
func (c client) call(requests ...proto.Message) (proto.Message, error) {
	x := completedCall{
		procedure: procedureOf(requests[0]), began: time.Now(), request: requests[len(requests)-1],
	}
	header, key := http.Header{}, c.keys.admin
	switch {
	case x.ForTenant:
		x.tenant, key = c.tenant, c.keys.application
		header.Set(wire.HeaderTenant, c.tenant)
	case c.cell != "":
		header.Set(wire.HeaderCell, c.cell)
	}
	if c.key != "" {
		key = c.key
	}
	header.Set("Authorization", "Bearer "+key)

	ctx, cancel := context.WithTimeout(c.alive, callTimeout)
	defer cancel()
	var wire []byte
	wire, x.err = c.send(ctx, x.procedure, header, requests)
	if x.err == nil {
		kind, _ := protoregistry.GlobalTypes.FindMessageByName(x.method.Output().FullName())
		x.response = kind.New().Interface()
		x.err = proto.Unmarshal(wire, x.response)
	}
	if c.alive.Err() == nil && !c.defaults {
		c.history.addCall(c, x)
		c.checkResponse(x, wire)
	}
	return x.response, x.err
}

// send makes the call and returns the responses' wire format. One Connect client serves for all
// types, because an Empty carries any message as unknown fields.
func (c client) send(
	ctx context.Context, p procedure, header http.Header, requests []proto.Message,
) (wire []byte, err error) {
	// About half of the calls that an SDK would stream are streamed.
	size := proto.Size(requests[0])
	if gateway.CellStreamed(p.Path) && size%2 == 0 && size < streamedBytesMax {
		return c.sendStreamed(ctx, p, header, requests[0])
	}
	conn := connect.NewClient[emptypb.Empty, emptypb.Empty](
		&http.Client{Transport: transport{net: c.net, alive: c.alive}},
		"https://"+gatewayName+p.Path)
	if !p.method.IsStreamingClient() && !p.method.IsStreamingServer() {
		req := connect.NewRequest(opaque(requests[0]))
		for name := range header {
			req.Header().Set(name, header.Get(name))
		}
		resp, err := conn.CallUnary(ctx, req)
		if err != nil {
			return nil, err
		}
		return resp.Msg.ProtoReflect().GetUnknown(), nil
	}
	stream := conn.CallBidiStream(ctx)
	defer stream.CloseResponse() //nolint:errcheck // Receive reports how the stream ended
	for name := range header {
		stream.RequestHeader().Set(name, header.Get(name))
	}
	for _, r := range requests {
		_ = stream.Send(opaque(r)) // likewise
	}
	_ = stream.CloseRequest() // likewise
	for {
		resp, err := stream.Receive()
		if errors.Is(err, io.EOF) {
			return wire, nil
		}
		if err != nil {
			return nil, err
		}
		wire = append(wire, resp.ProtoReflect().GetUnknown()...)
	}
}

func opaque(m proto.Message) *emptypb.Empty {
	e := &emptypb.Empty{}
	e.ProtoReflect().SetUnknown(must(proto.Marshal(m)))
	return e
}

// must is for errors that only a mistake in this test can cause.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
