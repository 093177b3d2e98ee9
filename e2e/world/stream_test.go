package world

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// streamedBytesMax is below the largest body that an SDK's stream accepts.
const streamedBytesMax = 100 << 10

// sendStreamed makes a call on a stream of its own, as an SDK would on a shared one.
func (c client) sendStreamed(
	ctx context.Context, p procedure, header http.Header, request proto.Message,
) ([]byte, error) {
	m := &pb.CallRequest{
		Id: 1, Procedure: p.Path, Body: must(proto.Marshal(request)),
		Tenant: header.Get(wire.HeaderTenant), TimeoutMs: uint32(callTimeout.Milliseconds()),
	}
	header.Del(wire.HeaderTenant)
	merged, err := c.send(ctx, procedureOf(m), header, []proto.Message{m})
	if err != nil {
		return nil, err
	}
	var resp pb.CallResponse
	if err := proto.Unmarshal(merged, &resp); err != nil || resp.GetId() != m.GetId() {
		return nil, errReset
	}
	if r := resp.GetRejection(); r != nil {
		var code connect.Code
		_ = code.UnmarshalText([]byte(r.GetCode())) // the checks reject a call without a code
		return nil, rejection.New(code, r)
	}
	return resp.GetBody(), nil
}

// dialStream connects to an agent for a cell stream. Each write then can fail like a request: it
// may be late, or the connection may break just before or after it arrives.
func (t transport) dialStream(ctx context.Context, to gateway.Peer, _ string) (net.Conn, error) {
	probe := &http.Request{
		URL: &url.URL{Host: to.Name}, Header: http.Header{wire.HeaderCaller: {"-"}},
	}
	source, target, f := t.net.route(t.from, probe)
	if f.dropRequest || source == nil || target == nil || target.online.Err() != nil ||
		t.alive.Err() != nil {
		pause(ctx, latency)
		return nil, errUnreachable
	}
	x := newExchange(t.alive, source, target)
	client, near := net.Pipe()
	far, server := net.Pipe()
	tasks := &t.net.world.tasks
	tasks.Go(func() {
		<-x.open.Done()
		_, _ = near.Close(), far.Close() // cannot fail
	})
	carry := func(to, from net.Conn) {
		defer x.hangUp()
		for b := make([]byte, 32<<10); ; {
			n, err := from.Read(b)
			if err != nil {
				return
			}
			_, _, f := t.net.route(t.from, probe)
			if f.dropRequest || !pause(x.open, latency+f.delay) {
				return
			}
			if _, err := to.Write(b[:n]); err != nil || f.dropResponse {
				return
			}
		}
	}
	tasks.Go(func() { carry(far, near) })
	tasks.Go(func() { carry(near, far) })
	tasks.Go(func() {
		defer server.Close()
		in := bufio.NewReader(server)
		if r, err := http.ReadRequest(in); err == nil {
			w := hijackable{x, server, bufio.NewReadWriter(in, nil)}
			target.handler.ServeHTTP(w,
				r.WithContext(context.WithValue(target.online, peerKey{}, t.from)))
		}
	})
	return client, nil
}

// hijackable is the response to a request for an upgrade.
type hijackable struct {
	http.ResponseWriter
	conn     net.Conn
	buffered *bufio.ReadWriter
}

func (h hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) { return h.conn, h.buffered, nil }

// directCalls counts the calls that cells have served without HTTP, in all runs.
var directCalls atomic.Int64

type countedCalls struct{ gateway.CallHandler }

func (h countedCalls) ServeCall(ctx context.Context, w http.ResponseWriter, c *gateway.Call) bool {
	served := h.CallHandler.ServeCall(ctx, w, c)
	if served {
		directCalls.Add(1)
	}
	return served
}
