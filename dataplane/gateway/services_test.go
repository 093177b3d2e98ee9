package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/internal/compression"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// scriptedJobs chooses its response by the first job's operation.
type scriptedJobs struct {
	rpc.UnimplementedJobServiceHandler
	rpc.UnimplementedWorkerServiceHandler
}

func (scriptedJobs) SubmitBatch(
	ctx context.Context, req *pb.SubmitBatchRequest,
) (*pb.SubmitBatchResponse, error) {
	info, _ := wire.CallInfoFrom(ctx)
	info.ResponseHeader().Set("Ratelimit", info.RequestHeader().Get(wire.HeaderEpochs))
	for _, job := range req.GetJobs() {
		switch job.GetOperation() {
		case "reject":
			return nil, rejectLookups()
		case "fail":
			return nil, errors.New("failed")
		case "cancel":
			return nil, context.Canceled
		}
	}
	c, _ := CallerFrom(ctx)
	return &pb.SubmitBatchResponse{Results: []*pb.SubmitResult{{JobId: string(c.Tenant)}}}, nil
}

// errorInfoValue matches the encoding of a map, whose order is random. Its debug form follows it.
var errorInfoValue = regexp.MustCompile(`ErrorInfo","value":"[^"]*"`)

func stable(w *httptest.ResponseRecorder) string {
	return errorInfoValue.ReplaceAllString(w.Body.String(), "")
}

// A call on a gateway's stream gets the response that it would get as a plain request.
func TestStreamedAndPlainCallsAgreeAtTheCell(t *testing.T) {
	terms, _ := tenancy.ParseTerms("terms", map[string]int64{"decoding_bytes_max": 1 << 20})
	decoder, err := NewDecoder(DecoderConfig{
		Terms: func(cell.TenantID) tenancy.Terms { return terms.Onto(tenancy.Terms{}) },
	})
	if err != nil {
		t.Fatal(err)
	}
	_, jobs := rpc.NewJobServiceHandler(scriptedJobs{}, HandlerOptions()...)
	leads := true
	h, err := AgentEndpoint(AgentEndpointConfig{
		Peer: fakePeer, Leads: func() (bool, string) { return leads, "other" },
		Calls: NewServices(scriptedJobs{}, scriptedJobs{}, decoder, nil),
	}, decoder.Handler(jobs))
	if err != nil {
		t.Fatal(err)
	}
	job := func(op string) string { return fmt.Sprintf(`{"jobs":[{"operation":%q}]}`, op) }
	// A gzip header, and the start of an uncompressed block of 65,535 bytes.
	const storedBlock = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff" + "\x00\xff\xff\x00\x00"
	gzipped := func(s string) string { return string(compression.Compress([]byte(s))) }
	const encoding = "Content-Encoding"
	submitter, reader := tenantKey(cell.PermissionSubmit), tenantKey(cell.PermissionRead)
	for name, tt := range map[string]struct {
		body, header, value string
		caller              *cell.Caller
		follower            bool
		status              int
	}{
		"accepted":         {body: job("ok"), status: 200},
		"binary":           {header: "Content-Type", value: protoType, status: 200},
		"rejected":         {body: job("reject"), status: 503},
		"failed":           {body: job("fail"), status: 500},
		"canceled":         {body: job("cancel"), status: 499},
		"an unknown field": {body: `{"job":{}}`, status: 400},
		"too many jobs":    {body: `{"jobs":[{}` + strings.Repeat(",{}", 1000) + `]}`, status: 400},
		"too much memory":  {body: job(strings.Repeat("x", 1<<19)), status: 429},
		"a bad timeout":    {body: job("ok"), header: timeoutHeader, value: "soon", status: 400},
		"a bad content type": {
			body: job("ok"), header: "Content-Type", value: "text/plain", status: 400,
		},
		"a missing scope": {body: job("ok"), caller: &reader, status: 403},
		"an invalid caller": {
			body: job("ok"), header: wire.HeaderCaller, value: "-", status: 401,
		},
		"an agent that lost":  {body: job("ok"), follower: true, status: 503},
		"an unknown encoding": {body: job("ok"), header: encoding, value: "br", status: 501},
		"compressed": {
			body: gzipped(job("ok")), header: encoding, value: "gzip", status: 200,
		},
		"not gzip": {body: job("ok"), header: encoding, value: "gzip", status: 400},
		"truncated, with last bytes that look like a large size": {
			body:   storedBlock + strings.Repeat("\x00\x00\x50\x00", 4096),
			header: encoding, value: "gzip", status: 400,
		},
		"too large when decompressed": {
			body:   gzipped(job(strings.Repeat("x", RequestBytesMax))),
			header: encoding, value: "gzip", status: 413,
		},
	} {
		leads = !tt.follower
		if tt.caller == nil {
			tt.caller = &submitter
		}
		r := agentRequest(t, wire.RoleGateway, submitBatch, tt.caller, strings.NewReader(tt.body))
		r.Header.Set(wire.HeaderEpochs, "3,4")
		if tt.header != "" {
			r.Header.Set(tt.header, tt.value)
		}
		call := &Call{Procedure: submitBatch, Header: r.Header.Clone(), Body: []byte(tt.body)}
		plain, streamed := httptest.NewRecorder(), httptest.NewRecorder()
		h.ServeHTTP(plain, r)
		endpoint, _ := h.(*agentEndpoint)
		endpoint.serveCall(t.Context(), streamed,
			Peer{Role: wire.RoleGateway, Name: "gateway-1"}, call)
		for _, w := range []*httptest.ResponseRecorder{plain, streamed} {
			w.Header().Del("Accept-Encoding") // the encodings that Connect offers for requests
			w.Header().Del("Content-Length")
		}
		if plain.Code != tt.status || streamed.Code != tt.status ||
			!reflect.DeepEqual(plain.Header(), streamed.Header()) ||
			stable(plain) != stable(streamed) {
			t.Errorf("%s, plain and streamed:\n%d %v %.400s\n%d %v %.400s", name,
				plain.Code, plain.Header(), plain.Body, streamed.Code,
				streamed.Header(), streamed.Body)
		}
		if decoder.bodies.Used() != 0 || decoder.memory.Used() != 0 {
			t.Errorf("%s: memory is still reserved", name)
		}
	}
}

func TestOnlyGatewaysOpenStreamsAndOnlyForStreamedProcedures(t *testing.T) {
	h, err := AgentEndpoint(AgentEndpointConfig{Peer: fakePeer, Streams: &cellstream.Server{}},
		http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			t.Errorf("%s was served", r.URL.Path)
		}))
	if err != nil {
		t.Fatal(err)
	}
	for role, want := range map[string]int{
		"": http.StatusUnauthorized, wire.RoleCell: http.StatusForbidden,
		wire.RoleStandby: http.StatusForbidden,
		wire.RoleGateway: http.StatusUpgradeRequired, wire.RoleControl: http.StatusUpgradeRequired,
	} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, agentRequest(t, role, cellstream.Path, nil, io.Reader(http.NoBody)))
		if w.Code != want {
			t.Errorf("%q got %d, want %d", role, w.Code, want)
		}
	}
	w, call := httptest.NewRecorder(), &Call{
		Procedure: rpc.LaneServiceWipeLaneProcedure,
		Header:    http.Header{"Content-Type": {protoType}},
	}
	endpoint, _ := h.(*agentEndpoint)
	endpoint.serveCall(t.Context(), w, Peer{Role: wire.RoleControl},
		call)
	if w.Code != http.StatusForbidden {
		t.Errorf("an internal procedure got %d", w.Code)
	}
}

// Services runs no interceptors, so none of its procedures may need the one that redacts.
func TestStreamedResponsesNeedNoRedaction(t *testing.T) {
	for _, procedure := range streamedProcedures {
		name := protoreflect.FullName(strings.ReplaceAll(procedure[1:], "/", "."))
		schema, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
		if err != nil || redactionFor(connect.Spec{Procedure: procedure, Schema: schema}) != nil {
			t.Errorf("%s returns data that needs the read scope (%v)", procedure, err)
		}
	}
}

// A change to any field of a caller, including one that is added later, changes its header.
func TestCallerCacheIsNeverStale(t *testing.T) {
	var cache CallerCache
	for i := range reflect.TypeFor[cell.Caller]().NumField() {
		c := tenantKey(cell.PermissionSubmit)
		if _, err := cache.Encode(c); err != nil {
			t.Fatal(err)
		}
		field := reflect.ValueOf(&c).Elem().Field(i)
		switch field.Kind() { //nolint:exhaustive // Caller has no others
		case reflect.String:
			field.SetString("changed")
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Uint64:
			field.SetUint(7)
		default:
			if field.Len() > 0 {
				field.SetLen(0)
			} else {
				field.Set(reflect.MakeSlice(field.Type(), 1, 1))
			}
		}
		header, _ := cache.Encode(c)
		if want, err := wire.EncodeCaller(c); err != nil || header[0] != want {
			t.Errorf("field %d: got %q, want %q (%v)", i, header, want, err)
		}
	}
}

func TestOnlyFinalWritesAreKeptWithoutACopy(t *testing.T) {
	body, copied, kept := []byte("leases"), &callWriter{}, &callWriter{}
	_, _ = copied.Write(body)
	WriteFinal(&typedWriter{ResponseWriter: kept}, body)
	if &copied.body[0] == &body[0] {
		t.Error("Write kept its caller's buffer")
	}
	if &kept.body[0] != &body[0] {
		t.Error("WriteFinal copied the body")
	}
}
