package gateway

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/tracing"
	"github.com/fairlead/fairlead/proto/wire"
)

const submitBatch = fairleadv1connect.JobServiceSubmitBatchProcedure

func enveloped(tb testing.TB, messages ...*fairleadv1.CallRequest) (data []byte) {
	tb.Helper()
	for _, m := range messages {
		body, err := proto.Marshal(m)
		if err != nil {
			tb.Fatal(err)
		}
		data = append(binary.BigEndian.AppendUint32(append(data, 0), uint32(len(body))), body...)
	}
	return data
}

func streamOf(ctx context.Context, key string, body []byte) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost,
		fairleadv1connect.StreamServiceCallProcedure, bytes.NewReader(body))
	r.ProtoMajor, r.ContentLength = 2, -1
	r.Header.Set("Content-Type", "application/connect+proto")
	r.Header.Set("Authorization", "Bearer "+key)
	return r
}

// responsesIn returns the responses to calls in a stream's response, by id.
func responsesIn(t *testing.T, data []byte) map[uint64]*fairleadv1.CallResponse {
	t.Helper()
	answers := map[uint64]*fairleadv1.CallResponse{}
	for len(data) > 0 && data[0] == 0 {
		end, m := envelopeSize+binary.BigEndian.Uint32(data[1:]), &fairleadv1.CallResponse{}
		err := proto.Unmarshal(data[envelopeSize:end], m)
		if err != nil || answers[m.GetId()] != nil {
			t.Fatalf("%v: %v, or the call has two responses", m, err)
		}
		data = data[end:]
		if m.GetId() != 0 {
			answers[m.GetId()] = m
		}
	}
	return answers
}

func answerWith(size int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", protoType)
		_, _ = w.Write(make([]byte, size))
	}
}

func TestProtocolViolationEndsTheStream(t *testing.T) {
	type messages = []*fairleadv1.CallRequest
	type breach struct {
		sent messages
		want string // the field or the limit
	}
	call := func(id uint64, size int) *fairleadv1.CallRequest {
		return &fairleadv1.CallRequest{Id: id, Procedure: submitBatch, Body: make([]byte, size)}
	}
	cases := map[string]breach{
		"an id again":     {messages{call(2, 0), call(2, 0)}, "id"},
		"no credit":       {messages{call(1, 0), call(2, 0), call(3, 0)}, LimitStreamCalls},
		"a large body":    {messages{call(1, streamBodyBytesMax+1)}, "body"},
		"a large message": {messages{call(1, streamMessageBytesMax)}, "body"},
		"a long tenant": {
			messages{{Id: 1, Procedure: submitBatch, Tenant: strings.Repeat("t", 2<<10)}}, "tenant",
		},
		"many pings":         {slices.Repeat(messages{{}}, streamSpare+1), "id"},
		"many cancellations": {slices.Repeat(messages{{Id: 1, Cancel: true}}, streamSpare+1), "id"},
		"a stream in a stream": {
			messages{{Id: 1, Procedure: fairleadv1connect.StreamServiceCallProcedure}}, "procedure",
		},
	}
	inBubbles(t, cases, func(t *testing.T, tt breach) {
		r := newStreamRig(t, func(c *Config) { c.StreamCallsMax = 2 })
		r.holding("acme")
		s := connect.NewClient[fairleadv1.CallRequest, fairleadv1.CallResponse](r.http(true),
			"http://localhost:1"+fairleadv1connect.StreamServiceCallProcedure).CallBidiStream(t.Context())
		s.RequestHeader().Set("Authorization", "Bearer acme")
		for _, m := range tt.sent {
			m.TimeoutMs = 1000
			if err := s.Send(m); err != nil && !errors.Is(err, io.EOF) {
				t.Fatal(err)
			}
		}
		var err error
		for err == nil {
			_, err = s.Receive()
		}
		if why := rejection.From(err); why.GetField()+why.GetLimit() != tt.want {
			t.Errorf("%v, want a rejection for %s", err, tt.want)
		}
		_, _ = s.CloseRequest(), s.CloseResponse()
	})
}

// Only the intended headers of a call or its stream reach handlers and other agents.
func TestHeadersOfAStreamedCall(t *testing.T) {
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for sent, want := range map[string]string{
		parent: parent, "01" + parent[2:] + "-\r\nX: y": parent, "\n": "",
	} {
		var got http.Header
		g := open(t, streamKeys, func(c *Config) { c.Tenants = fakeTenants{"acme": ""} })
		r := streamOf(t.Context(), "platform", enveloped(t, &fairleadv1.CallRequest{
			Id: 1, Procedure: submitBatch, Tenant: "acme", Traceparent: sent, TimeoutMs: 1500,
		}))
		r.Header.Set(wire.HeaderCell, "cell-a")
		r.Header.Set(wire.HeaderCaller, "made up")
		g.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			got = r.Header
		})).
			ServeHTTP(httptest.NewRecorder(), r)
		if got.Get(tracing.Header) != want || got.Get(wire.HeaderCell) != "cell-a" ||
			got.Get(wire.HeaderCaller) != "" || got.Get("Connect-Timeout-Ms") != "1500" {
			t.Errorf("with %q: %v", sent, got)
		}
	}
}

// An aborted handler must neither appear to succeed nor crash the process.
func TestAbortedStreamedCallHasUnknownOutcome(t *testing.T) {
	for name, next := range map[string]http.HandlerFunc{
		"nothing":  func(http.ResponseWriter, *http.Request) {},
		"no route": http.NotFound,
		"a panic":  func(http.ResponseWriter, *http.Request) { panic("broken") },
		"an abort": func(w http.ResponseWriter, r *http.Request) {
			answerWith(10)(w, r)
			panic(http.ErrAbortHandler)
		},
	} {
		w, call := httptest.NewRecorder(), &fairleadv1.CallRequest{Id: 1, Procedure: submitBatch}
		gw := open(t, streamKeys, nil).Handler(next)
		gw.ServeHTTP(w, streamOf(t.Context(), "acme", enveloped(t, call)))
		got := responsesIn(t, w.Body.Bytes())[1]
		if got.GetRejection().GetReason() != rejection.ReasonOutcomeUnknown {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// stuckWriter simulates a caller that stops reading. Writes block until it is closed.
type stuckWriter struct {
	*httptest.ResponseRecorder
	reads chan struct{}
}

func (w stuckWriter) Write(p []byte) (int, error) {
	<-w.reads
	return w.ResponseRecorder.Write(p)
}

// A call keeps its slot until its response is read, which limits the memory of an API key's
// streams.
func TestUnreadResponsesKeepTheirSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 20
		var sent []*fairleadv1.CallRequest
		for id := range uint64(calls) {
			sent = append(sent, &fairleadv1.CallRequest{Id: id + 1, Procedure: submitBatch})
		}
		var left atomic.Int64
		g := open(t, streamKeys, nil)
		gw := g.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answerWith(streamUnsentBytesMax/2)(w, r)
			left.Add(1)
		}))
		w := stuckWriter{httptest.NewRecorder(), make(chan struct{})}
		go func() {
			defer close(w.reads)
			synctest.Wait()
			if left.Load() != 2 {
				t.Errorf("%d calls finished with unread responses", left.Load())
			}
		}()
		gw.ServeHTTP(w, streamOf(t.Context(), "acme", enveloped(t, sent...)))
		if got := responsesIn(t, w.Body.Bytes()); len(got) != calls {
			t.Errorf("%d answers", len(got))
		}
	})
}

// FuzzStream sends arbitrary bytes with a tenant's key. The stream must end, admit only that
// tenant's submissions, and respond to each once.
func FuzzStream(f *testing.F) {
	f.Add(enveloped(f, &fairleadv1.CallRequest{},
		&fairleadv1.CallRequest{Id: 1, Procedure: submitBatch},
		&fairleadv1.CallRequest{Id: 1, Cancel: true}))
	for _, procedure := range append(slices.Clone(streamedProcedures), "/") {
		f.Add(enveloped(f,
			&fairleadv1.CallRequest{Id: 7, Procedure: procedure, Body: []byte("\x0a\x00")},
			&fairleadv1.CallRequest{
				Id: 8, Procedure: procedure, Tenant: "globex", Traceparent: "00-",
			}))
	}
	for _, data := range []string{
		"", "\x00\xff\xff\xff\xff", "\x01\x00\x00\x00\x01x", "\x02\x00\x00\x00\x02{}",
	} {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var passed atomic.Int64
		g := open(t, streamKeys, func(c *Config) {
			c.Tenants = fakeTenants{"acme": "", "globex": ""}
		})
		w := httptest.NewRecorder()
		g.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c, _ := CallerFrom(r.Context())
			if c.Tenant != "acme" || !strings.Contains(r.URL.Path, "JobService/Submit") {
				t.Errorf("%s passed for %q", r.URL.Path, c.Tenant)
			}
			passed.Add(1)
			answerWith(1)(w, r)
		})).ServeHTTP(w, streamOf(t.Context(), "acme", data))
		for _, m := range responsesIn(t, w.Body.Bytes()) {
			if m.GetRejection() == nil {
				passed.Add(-1)
			}
		}
		if passed.Load() != 0 {
			t.Errorf("%d calls have no response", passed.Load())
		}
	})
}
