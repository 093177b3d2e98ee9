package cellstream

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/internal/limit"
)

// goldenRequest and goldenResponse are frames of version 1, which other releases rely on.
const (
	goldenRequest  = "\x03\x00\x00\x00\x0f\x00\x00\x00\x00\x00\x00\x00\x01\x05\x09\x02/p\x01t\x01K\x01vbody"
	goldenResponse = "\x03\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00\x01\xc8\x01\x04\x01K\x01vok"
)

func (e encoded) joined() []byte { return e.take(nil, e.len()) }

func appendFrame(b []byte, f frame) []byte {
	return append(appendFrameHeader(b, f.kind, f.id, len(f.data)), f.data...)
}

func TestEncodingIsStable(t *testing.T) {
	h := http.Header{"K": {"v"}}
	for want, data := range map[string]encoded{
		goldenRequest: encodeRequest(&Request{
			Procedure: "/p", Tenant: "t", Header: h, Body: []byte("body"),
		}, 5),
		goldenResponse: encodeResponse(Response{
			Status: http.StatusOK, Header: h, Body: []byte("ok"),
		}),
	} {
		got := appendFrame(nil, frame{kind: kindLast, id: 1, data: data.joined()})
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// replay is a connection that delivers fixed bytes and discards what is written.
type replay struct {
	net.Conn
	in io.Reader
}

func (r replay) Read(p []byte) (int, error) { return r.in.Read(p) }
func (replay) Write(p []byte) (int, error)  { return len(p), nil }
func (replay) Close() error                 { return nil }

// FuzzFrames sends arbitrary bytes to the client and the server. Both must stop, every call must
// return, all counters must reach zero, and any decoded frame must survive a round trip.
func FuzzFrames(f *testing.F) {
	control := func(k kind, id uint64) []byte { return appendFrame(nil, frame{kind: k, id: id}) }
	piece := appendFrame(nil, frame{kind: kindPiece, id: 2, data: []byte{0}})
	for _, seed := range [][]byte{
		[]byte(goldenRequest), []byte(goldenResponse + goldenResponse),
		[]byte("\x03\xff\xff\xff\xff12345678"),
		slices.Concat(piece, control(kindCancel, 2), control(kindHeartbeat, 0), piece,
			control(kindLast, 2)),
		slices.Concat(control(kindClosing, 0), control(kindRefused, 1), control(99, 2)),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for in := bufio.NewReaderSize(bytes.NewReader(data), readBytes); ; {
			f, err := readFrame(in)
			if err != nil {
				break
			}
			if r, timeout, err := decodeRequest(f.data); err == nil {
				again, same, err := decodeRequest(encodeRequest(&r, timeout).joined())
				if err != nil || same != timeout || !reflect.DeepEqual(again, r) {
					t.Errorf("%+v became %+v, %v", r, again, err)
				}
			}
			_, _ = decodeResponse(f.data)
		}
		fuzzSession(t, data)
		fuzzClient(t, data)
	})
}

func fuzzSession(t *testing.T, data []byte) {
	t.Helper()
	n := &session{
		pool: limit.NewPool(), partial: map[uint64]assembly{},
		open: map[uint64]context.CancelFunc{},
		handler: func(ctx context.Context, _ *Request) Response {
			<-ctx.Done()
			return Response{}
		},
	}
	conn := replay{in: bytes.NewReader(data)}
	n.init(conn, conn, nil)
	if err := n.serve(t.Context()); err == nil || len(n.open) != 0 {
		t.Errorf("the cell ended with %v and %d open calls", err, len(n.open))
	}
}

func fuzzClient(t *testing.T, data []byte) {
	t.Helper()
	c := &Client{limits: DefaultLimits(), calls: map[uint64]*call{}}
	conn := replay{in: bytes.NewReader(data)}
	c.init(conn, conn, nil)
	for range 2 {
		open := &call{done: make(chan struct{}), bytes: callBytes}
		open.rest = encodeRequest(&Request{}, time.Second)
		c.begin(open)
	}
	c.out.take(nil)
	_ = c.Run(t.Context())
	if len(c.calls) != 0 || c.bytes.Total() != 0 || c.waiting != 0 {
		t.Errorf("the gateway ended with %d open calls", len(c.calls))
	}
}
