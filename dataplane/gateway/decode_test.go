package gateway

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

func newDecoder(t testing.TB) *Decoder {
	t.Helper()
	d, err := NewDecoder(DecoderConfig{Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// batches responds to a batch with one result for each job.
type batches struct {
	fairleadv1connect.UnimplementedJobServiceHandler
}

func (batches) SubmitBatch(
	_ context.Context, r *fairleadv1.SubmitBatchRequest,
) (*fairleadv1.SubmitBatchResponse, error) {
	resp := &fairleadv1.SubmitBatchResponse{}
	for _, j := range r.GetJobs() {
		resp.Results = append(resp.Results, &fairleadv1.SubmitResult{JobId: j.GetOperation()})
	}
	return resp, nil
}

func (batches) ListJobs(
	_ context.Context, r *fairleadv1.ListJobsRequest,
) (*fairleadv1.ListJobsResponse, error) {
	return &fairleadv1.ListJobsResponse{NextPageToken: r.GetOperation()}, nil
}

// serveBatches starts a server like the real one.
func serveBatches(t *testing.T) *httptest.Server {
	t.Helper()
	mux, err := Mux(nil, Mounted(fairleadv1connect.NewJobServiceHandler(batches{},
		HandlerOptions()...)))
	if err != nil {
		t.Fatal(err)
	}
	g := open(t, fakeDirectory{"a": tenantKey(cell.PermissionSubmit, cell.PermissionRead)}, nil)
	s := httptest.NewUnstartedServer(nil)
	s.Config = Server(g.Handler(newDecoder(t).Handler(mux)))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// wireForm is a combination of protocol and encoding.
type wireForm struct {
	name, contentType string
	json, enveloped   bool
}

func wireForms() []wireForm {
	return []wireForm{
		{name: "connect", contentType: "application/proto"},
		{name: "json", contentType: "application/json", json: true},
		{name: "json with a charset", contentType: "application/json; charset=utf-8", json: true},
		{name: "grpc", contentType: "application/grpc", enveloped: true},
		{name: "grpc json", contentType: "application/grpc+json", json: true, enveloped: true},
		{name: "grpc-web", contentType: "application/grpc-web+proto", enveloped: true},
	}
}

// post sends a message. It returns the response's error code, or "" for success, and its text.
func post(
	t testing.TB, s *httptest.Server, procedure string, f wireForm, packed bool, message []byte,
) (code, text string) {
	t.Helper()
	body := message
	if packed {
		body = pack(message)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+procedure, nil)
	if err != nil {
		t.Fatal(err)
	}
	encoding := "Content-Encoding"
	if f.enveloped {
		encoding = "Grpc-Encoding"
		flags := byte(0)
		if packed {
			flags = 1
		}
		body = append(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(body))), body...)
	}
	if packed {
		r.Header.Set(encoding, "gzip")
	}
	r.Header.Set("Content-Type", f.contentType)
	r.Header.Set("Authorization", "Bearer a")
	r.Header.Set("Te", "trailers")
	r.Body = io.NopCloser(bytes.NewReader(body))
	resp, err := s.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	status := resp.Header.Get("Grpc-Status") + resp.Trailer.Get("Grpc-Status")
	// gRPC-Web has its trailers in the body
	if _, trailer, ok := strings.Cut(string(data), "grpc-status: "); ok {
		status, _, _ = strings.Cut(trailer, "\r")
	}
	switch {
	case f.enveloped && status != "0":
		return status, string(data) + resp.Header.Get("Grpc-Message") +
			resp.Trailer.Get("Grpc-Message")
	case !f.enveloped && resp.StatusCode != http.StatusOK:
		return resp.Status, string(data)
	}
	return "", string(unwrap(t, f, data))
}

// unwrap returns the message of a response.
func unwrap(t testing.TB, f wireForm, data []byte) []byte {
	t.Helper()
	if !f.enveloped {
		return data
	}
	packed := data[0]&flagCompressed != 0
	data = data[envelopeSize:][:binary.BigEndian.Uint32(data[1:])]
	if !packed {
		return data
	}
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if data, err = io.ReadAll(z); err != nil {
		t.Fatal(err)
	}
	return data
}

func pack(data []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write(data); err != nil {
		panic(err)
	}
	if err := z.Close(); err != nil {
		panic(err)
	}
	return b.Bytes()
}

func marshal(t testing.TB, f wireForm, m proto.Message) []byte {
	t.Helper()
	encode := proto.Marshal
	if f.json {
		encode = protojson.Marshal
	}
	data, err := encode(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func jobs(n int) *fairleadv1.SubmitBatchRequest {
	r := &fairleadv1.SubmitBatchRequest{}
	for range n {
		r.Jobs = append(r.Jobs, &fairleadv1.JobSpec{Operation: "op-7"})
	}
	return r
}

// The limit on jobs per request is exact in every protocol, with and without compression.
func TestBatchesAreCountedInEveryProtocol(t *testing.T) {
	s := serveBatches(t)
	for _, f := range wireForms() {
		for _, packed := range []bool{false, true} {
			name := fmt.Sprintf("%s, packed %v", f.name, packed)
			if code, text := post(t, s, fairleadv1connect.JobServiceSubmitBatchProcedure, f, packed,
				marshal(t, f, jobs(500))); code != "" || strings.Count(text, "op-7") != 500 {
				t.Errorf("%s: 500 jobs: %q, %.200q", name, code, text)
			}
			code, text := post(t, s, fairleadv1connect.JobServiceSubmitBatchProcedure, f, packed,
				marshal(t, f, jobs(501)))
			if code != "3" && code != "400 Bad Request" ||
				!strings.Contains(text, "more than 500") {
				t.Errorf("%s: 501 jobs: %q, %.200q", name, code, text)
			}
		}
	}
}

// The body size limit is exact, with and without compression.
func TestBodyLimitAppliesAfterDecompression(t *testing.T) {
	s := serveBatches(t)
	request := func(f wireForm, size int) []byte {
		before, after := `{"jobs":[{"payload":{"json":"`, `"}}]}`
		if !f.json {
			// jobs
			job := protowire.AppendVarint([]byte{0x0a}, uint64(size-5))
			// payload
			payload := protowire.AppendVarint([]byte{0x1a}, uint64(size-10))
			// json
			before = string(append(append(job, payload...),
				protowire.AppendVarint([]byte{0x0a}, uint64(size-15))...))
			after = ""
		}
		return []byte(before + strings.Repeat("a", size-len(before)-len(after)) + after)
	}
	all := wireForms()
	for _, f := range testenv.Size([]wireForm{all[0], all[4]}, all) {
		for _, packed := range []bool{false, true} {
			name := fmt.Sprintf("%s, packed %v", f.name, packed)
			most := RequestBytesMax
			if f.enveloped && !packed {
				most -= envelopeSize // the envelope counts
			}
			if code, text := post(t, s, fairleadv1connect.JobServiceSubmitBatchProcedure, f, packed,
				request(f, most)); code != "" {
				t.Errorf("%s: %d bytes: %q, %.200q", name, most, code, text)
			}
			code, text := post(t, s, fairleadv1connect.JobServiceSubmitBatchProcedure, f, packed,
				request(f, most+1))
			if code != "8" && code != "413 Request Entity Too Large" ||
				!strings.Contains(text, "request") {
				t.Errorf("%s: %d bytes: %q, %.200q", name, most+1, code, text)
			}
		}
	}
}

// A request in a URL is measured, too.
func TestURLsAreMeasured(t *testing.T) {
	s := serveBatches(t)
	get := func(message []byte) (int, string) {
		q := url.Values{
			"connect": {"v1"}, "encoding": {"proto"}, "base64": {"1"}, "compression": {"gzip"},
			"message": {base64.RawURLEncoding.EncodeToString(pack(message))},
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet,
			s.URL+fairleadv1connect.JobServiceListJobsProcedure+"?"+q.Encode(), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer a")
		resp, err := s.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		data, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(data)
	}
	if status, text := get(marshal(t, wireForm{},
		&fairleadv1.ListJobsRequest{Operation: "op-7"})); status != http.StatusOK ||
		!strings.Contains(text, "op-7") {
		t.Errorf("a list by GET: %d, %q", status, text)
	}
	if status, text := get(make([]byte, 4<<20)); status != http.StatusRequestEntityTooLarge {
		t.Errorf("4 MiB by GET: %d, %q", status, text)
	}
}

// Decompression bombs cost little memory. The test sends 24 concurrent requests of 4,100 bytes that
// each hold 2,000,000 empty jobs, in several encodings.
func TestFloodsCostLittleMemory(t *testing.T) {
	s := serveBatches(t)
	const jobsInFlood = 2_000_000
	forms := wireForms()
	for _, f := range testenv.Size(forms[:1], []wireForm{forms[0], forms[1], forms[3]}) {
		flood := bytes.Repeat([]byte{0x0a, 0}, jobsInFlood)
		if f.json {
			flood = []byte(`{"jobs":[` + strings.Repeat(`{},`, 1_300_000) + `{}]}`)
		}
		// warm up connections and pools
		_, _ = post(t, s, fairleadv1connect.JobServiceSubmitBatchProcedure, f, true, flood)
		got := allocated(func() {
			var all sync.WaitGroup
			for range 24 {
				all.Go(func() {
					if code, text := post(t, s, fairleadv1connect.JobServiceSubmitBatchProcedure, f,
						true, flood); !strings.Contains(text, "more than 500") {
						t.Errorf("%s: %q, %.200q", f.name, code, text)
					}
				})
			}
			all.Wait()
		})
		// The client's own compression accounts for most of this, about 1 MiB per request.
		if bound := int64(24 * 8 << 20); got > bound {
			t.Errorf("%s: 24 floods allocated %d bytes, of at most %d", f.name, got, bound)
		}
	}
}

// A tenant that has used its share of the decoding memory is rejected, while another is served.
func TestDecodingIsSharedByTenants(t *testing.T) {
	synctest.Test(t, checkDecodingIsShared) // the last Acquire of the loop waits for a second
}

func checkDecodingIsShared(t *testing.T) {
	d := newDecoder(t)
	for d.memory.Acquire(t.Context(), "greedy", 8<<20, 0) == nil {
	}
	if held := d.memory.Used(); held > d.memory.Capacity()*2/3 {
		t.Errorf("one tenant holds %d bytes of %d", held, d.memory.Capacity())
	}
	if why := d.memory.Acquire(t.Context(), "modest", 8<<20, 0); why != nil {
		t.Errorf("the other tenant was rejected: %+v", *why)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	why := d.memory.Acquire(ctx, "greedy", 8<<20, 0)
	if why == nil || !why.OverShare {
		t.Fatalf("the greedy one: %+v", why)
	}
	if err := rejectDecoding("greedy", why); connect.CodeOf(err) != connect.CodeResourceExhausted {
		t.Errorf("its rejection: %v", err)
	}
	if !errors.As(rejectDecoding("modest", &limit.Denial{}), new(*connect.Error)) ||
		connect.CodeOf(rejectDecoding("modest", &limit.Denial{})) != connect.CodeUnavailable {
		t.Error("a rejection caused by other tenants does not have the code unavailable")
	}
}
