package otlp

import (
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// fakeCollector is unreachable until a time, and then always sends the same response.
type fakeCollector struct {
	back             time.Time
	status           int
	retryAfter, body string
	responses        int
}

func (f *fakeCollector) RoundTrip(*http.Request) (*http.Response, error) {
	if time.Now().Before(f.back) {
		return nil, errors.New("connection refused")
	}
	f.responses++
	header := http.Header{"Retry-After": {f.retryAfter}, "Content-Type": {"application/x-protobuf"}}
	if strings.HasPrefix(f.body, "{") {
		header.Set("Content-Type", "application/json")
	}
	body := io.NopCloser(strings.NewReader(f.body))
	return &http.Response{StatusCode: f.status, Header: header, Body: body}, nil
}

func (f *fakeCollector) upload(t *testing.T, stopping <-chan struct{}) error {
	c, _ := newClient("http://collector.invalid", stopping)
	c.http.Transport = f
	return c.UploadTraces(t.Context(), nil)
}

func TestRestartingCollectorIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopping := make(chan struct{})
		export := func(outage time.Duration) error {
			f := fakeCollector{back: time.Now().Add(outage), status: http.StatusOK}
			return f.upload(t, stopping)
		}
		if short, long := export(retryFor/2), export(2*retryFor); short != nil || long == nil {
			t.Errorf("after a short outage: %v; after a long one: %v", short, long)
		}
		close(stopping)
		if export(time.Second) == nil {
			t.Error("a stopping process waited for the collector")
		}
	})
}

func TestCollectorResponses(t *testing.T) {
	for _, c := range []struct {
		collector fakeCollector
		posts     int
		fails     bool
	}{
		{fakeCollector{status: 200, body: "\n\x00"}, 1, false},
		{fakeCollector{status: 200, body: "\n\x02\x08\x03"}, 1, true},
		{fakeCollector{status: 200, body: `{"partialSuccess": {}}`}, 1, false},
		{fakeCollector{status: 200, body: `{"partialSuccess": {"rejectedSpans": "3"}}`}, 1, true},
		{fakeCollector{status: 401}, 1, true},
		{fakeCollector{status: 429, retryAfter: "8"}, 3, true},
		{fakeCollector{status: 503, retryAfter: "99999999999"}, 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			err := c.collector.upload(t, nil)
			if (err != nil) != c.fails || c.collector.responses != c.posts {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}

func TestExporterVariables(t *testing.T) {
	requests := make(chan string, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body []byte
		if reader, err := gzip.NewReader(r.Body); err == nil {
			body, _ = io.ReadAll(reader)
		}
		var request strings.Builder
		_ = r.Header.Write(&request)
		requests <- request.String() + strings.ReplaceAll(string(body), " ", "")
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	path := filepath.Join(t.TempDir(), "all.pem")
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"CERTIFICATE": path, "CLIENT_CERTIFICATE": path, "TRACES_CLIENT_KEY": path,
		"HEADERS": "a=general", "TRACES_HEADERS": "a=Basic%20x+y==, b = c",
		"COMPRESSION": "gzip", "PROTOCOL": "http/json", "TIMEOUT": "60000",
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_"+name, value)
	}
	c, err := newClient(server.URL, nil)
	if err != nil || c.http.Timeout != time.Minute {
		t.Fatalf("timeout %v, error %v", c.http.Timeout, err)
	}
	span := &tracepb.Span{
		SpanId: []byte{0xff, 1}, Name: `"spanId":"AAAA"`, Kind: tracepb.Span_SPAN_KIND_SERVER,
	}
	scopes := []*tracepb.ScopeSpans{{Spans: []*tracepb.Span{span}}}
	if err := c.UploadTraces(t.Context(), []*tracepb.ResourceSpans{{ScopeSpans: scopes}}); err != nil {
		t.Fatal(err)
	}
	request := <-requests
	for _, want := range []string{
		"A: Basic x+y==", "B: c", "Content-Type: application/json", "Content-Encoding: gzip",
		`"spanId":"ff01"`, `"kind":2`, "AAAA",
	} {
		if !strings.Contains(request, want) {
			t.Errorf("the request lacks %s:\n%s", want, request)
		}
	}
}
