package forward

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/gateway"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// newStreamingCluster returns a cluster whose gateway has a stream to the cell's leader.
func newStreamingCluster(t *testing.T) *tlsCluster {
	t.Helper()
	w := newTLSCluster(t, func(c *Config) { c.ProbeEvery = 20 * time.Millisecond })
	for _, name := range []string{"a-1", "a-2"} {
		w.servers[name].set(func(s *server) { s.stream = cellstream.Version })
	}
	w.awaitStream(t, "a-1")
	return w
}

func (s *server) set(change func(*server)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s)
}

// awaitStream submits jobs, none of which may fail, until one reaches the agent on a stream.
func (w *tlsCluster) awaitStream(t *testing.T, agent string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitMax)
	defer cancel()
	for jobs := w.jobs(t); ; {
		_, before := w.fwd.Attempts()
		got, err := jobs.Submit(ctx, &pb.SubmitRequest{})
		if err != nil {
			t.Fatal(err)
		}
		_, plain := w.fwd.Attempts()
		if plain == before && strings.HasPrefix(got.GetJobId(), agent) {
			return
		}
	}
}

func TestStreamsCarryEveryProtocol(t *testing.T) {
	w := newStreamingCluster(t)
	w.servers["a-1"].set(func(s *server) {
		s.submit = func(ctx context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
			info, _ := wire.CallInfoFrom(ctx)
			info.ResponseHeader().Set("Ratelimit", info.RequestHeader().Get(wire.HeaderEpochs))
			if _, ok := ctx.Deadline(); !ok || r.GetJob() == nil {
				return nil, gateway.Unavailable(rejection.ReasonNotApplied, "no")
			}
			return &pb.SubmitResponse{JobId: r.GetJob().GetOperation()}, nil
		}
	})
	_, plainBefore := w.fwd.Attempts()
	for name, opts := range map[string][]connect.ClientOption{
		"connect": nil, "json": {connect.WithProtoJSON()}, "gzip": {connect.WithSendGzip()},
		"grpc": {connect.WithGRPC()}, "grpc-web": {connect.WithGRPCWeb()},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), waitMax)
		defer cancel()
		ctx, info := connect.NewClientContext(ctx)
		text := strings.Repeat("x", 40<<10) // several pieces, and a compressed response
		got, err := w.jobs(t, opts...).Submit(ctx, &pb.SubmitRequest{
			Job: &pb.JobSpec{Operation: text},
		})
		if err != nil || got.GetJobId() != text || info.ResponseHeader().Get("Ratelimit") != "1,1" {
			t.Errorf("%s: %d bytes with %v, %v",
				name, len(got.GetJobId()), info.ResponseHeader(), err)
		}
		_, err = w.jobs(t, opts...).Submit(t.Context(), &pb.SubmitRequest{})
		if r := rejection.From(err); r.GetReason() != rejection.ReasonNotApplied ||
			r.GetRetryAfter() == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, plain := w.fwd.Attempts(); plain != plainBefore {
		t.Errorf("%d calls were plain requests", plain-plainBefore)
	}
}

func TestLargeBodiesAndCellsWithoutStreamsGetPlainRequests(t *testing.T) {
	w := newStreamingCluster(t)
	_, before := w.fwd.Attempts()
	_, err := w.jobs(t).Submit(t.Context(), &pb.SubmitRequest{
		Job: &pb.JobSpec{Operation: strings.Repeat("x", 2<<20)},
	})
	if _, plain := w.fwd.Attempts(); err != nil || plain != before+1 {
		t.Errorf("a large body: %d plain requests, %v", plain-before, err)
	}
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, map[cell.ID]int{"a": 1}, func(c *Config) {
			c.Dial = func(context.Context, gateway.Peer, string) (net.Conn, error) {
				t.Error("a cell that offers no stream was asked for one")
				return nil, net.ErrClosed
			}
		})
		defer tc.close()
		for range 3 {
			if a := tc.do(tc.request(t.Context(), "t-a", submit)); a.status != http.StatusOK {
				t.Errorf("%+v", a)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestTheStreamFollowsTheLeader(t *testing.T) {
	w := newStreamingCluster(t)
	w.servers["a-2"].lead(true, "a-2", 2)
	w.servers["a-1"].lead(false, "a-2", 2)
	w.awaitStream(t, "a-2")
	w.servers["a-2"].streams.Shutdown(t.Context()) // returns once the gateway has hung up
	if got, err := w.jobs(t).Submit(t.Context(), &pb.SubmitRequest{}); err != nil {
		t.Errorf("after the stream's end: %v, %v", got, err)
	}
}

// hold blocks one submission in the leader until release is closed. It returns once the submission
// has arrived.
func (w *tlsCluster) hold(
	t *testing.T, release <-chan struct{},
) (done <-chan error, served *atomic.Int64) {
	t.Helper()
	in, result, jobs := make(chan struct{}, 1), make(chan error, 1), w.jobs(t)
	served = &atomic.Int64{}
	w.servers["a-1"].set(func(s *server) {
		s.submit = func(ctx context.Context, _ *pb.SubmitRequest) (*pb.SubmitResponse, error) {
			served.Add(1)
			in <- struct{}{}
			select {
			case <-release:
			case <-ctx.Done():
			}
			return &pb.SubmitResponse{}, ctx.Err()
		}
	})
	go func() {
		_, err := jobs.Submit(t.Context(), &pb.SubmitRequest{})
		result <- err
	}()
	<-in
	return result, served
}

func TestACallOnABrokenStreamIsUnknownAndNotRepeated(t *testing.T) {
	w := newStreamingCluster(t)
	done, served := w.hold(t, nil)
	(*w.dialed.Load()).Close()
	if err := <-done; rejection.From(err).GetReason() != rejection.ReasonOutcomeUnknown ||
		served.Load() != 1 {
		t.Errorf("served %d times: %v", served.Load(), err)
	}
	w.servers["a-1"].set(func(s *server) { s.submit = nil })
	w.awaitStream(t, "a-1")
}

func TestAStoppingGatewayFinishesItsStreamedCalls(t *testing.T) {
	w, release := newStreamingCluster(t), make(chan struct{})
	done, _ := w.hold(t, release)
	w.fwd.Close()
	close(release)
	if err := <-done; err != nil {
		t.Error(err)
	}
	w.fwd.Wait()
}

type hijacker struct {
	http.ResponseWriter
	conn net.Conn
	in   *bufio.Reader
}

func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.conn, bufio.NewReadWriter(h.in, nil), nil
}

// A cell that stops reading its stream delays no other cell's tenant, and idle streams are closed.
func TestAStoppedCellsStreamDelaysNoOtherCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int64
		// The call that starts the probes must not use the stopped stream, which it would end.
		probing := make(chan struct{})
		tc := newTestCluster(t, map[cell.ID]int{"a": 1, "b": 1}, func(c *Config) {
			c.Dial = func(_ context.Context, to gateway.Peer, _ string) (net.Conn, error) {
				<-probing
				near, far := net.Pipe()
				go func() {
					in := bufio.NewReader(far)
					r, _ := http.ReadRequest(in)
					if to.Cell == "a" {
						fmt.Fprint(far, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
						return
					}
					open.Add(1)
					defer open.Add(-1)
					_ = new(cellstream.Server).Serve(hijacker{httptest.NewRecorder(), far, in}, r,
						func(context.Context, *cellstream.Request) cellstream.Response {
							return cellstream.Response{
								Status: http.StatusOK, Body: []byte("streamed"),
							}
						})
				}()
				return near, nil
			}
		})
		defer tc.close()
		for _, id := range []string{"a", "b"} {
			tc.agents[id+"-1"].set(func(a *fakeAgent) { a.stream = cellstream.Version })
			tc.do(tc.request(t.Context(), gateway.Secret("t-"+id), submit))
		}
		close(probing)
		synctest.Wait()
		answers := make(chan testResponse, 20)
		for range cap(answers) {
			go func() { answers <- tc.do(tc.request(t.Context(), "t-a", submit)) }()
			synctest.Wait()
		}
		if a := tc.do(tc.request(t.Context(), "t-b", submit)); a.body != "streamed" || a.took != 0 {
			t.Errorf("the other cell's tenant: %+v", a)
		}
		// Only the first call was written. The others are sent as plain requests in the end.
		reasons := map[string]int{}
		for range cap(answers) {
			reasons[(<-answers).reason]++
		}
		if reasons[rejection.ReasonOutcomeUnknown] != 1 || reasons[""] != cap(answers)-1 {
			t.Errorf("the stopped cell's tenant: %v", reasons)
		}
		time.Sleep(2 * probeLinger)
		if open.Load() != 0 {
			t.Error("an idle stream is still open")
		}
	})
}
