package otlp

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// responseBytesMax is how much of a collector's response is read.
const responseBytesMax = 4 << 10

// client posts spans to a collector. It implements otlptrace.Client. The SDK's own HTTP client
// would add all of gRPC to the build, and does not retry while a collector restarts.
type client struct {
	endpoint   string
	http       *http.Client
	header     http.Header
	json, gzip bool
	stopping   <-chan struct{} // a process that exits does not wait for an absent collector
}

func (*client) Start(context.Context) error { return nil }

func (c *client) Stop(context.Context) error {
	c.http.CloseIdleConnections()
	return nil
}

// UploadTraces retries for up to retryFor while the collector is unreachable or overloaded.
func (c *client) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	body, err := c.encode(spans)
	if err != nil {
		return err
	}
	deadline := time.Now().Add(retryFor)
	for backoff := retryDelayMin; ; backoff = min(2*backoff, retryDelayMax) {
		err := c.post(ctx, body)
		delay, stopping := backoff, c.stopping
		if response, ok := errors.AsType[*responseError](err); ok {
			if !response.temporary() {
				return err
			}
			delay, stopping = max(backoff, response.retryAfter), nil
		}
		if err == nil || delay > time.Until(deadline) {
			return err
		}
		select {
		case <-time.After(delay):
		case <-stopping:
			return err
		case <-ctx.Done():
			return err
		}
	}
}

func (c *client) encode(spans []*tracepb.ResourceSpans) ([]byte, error) {
	marshal := proto.Marshal
	if c.json {
		marshal = marshalJSON
	}
	body, err := marshal(&tracepb.TracesData{ResourceSpans: spans}) // encodes like an export request
	if err != nil || !c.gzip {
		return body, err
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return compressed.Bytes(), err
}

var idField = regexp.MustCompile(`("(?:traceId|spanId|parentSpanId)":)\s*"([^"]*)"`)

// marshalJSON writes OTLP's JSON, in which enums are numbers and IDs are hexadecimal.
func marshalJSON(m proto.Message) ([]byte, error) {
	text, err := protojson.MarshalOptions{UseEnumNumbers: true}.Marshal(m)
	return idField.ReplaceAllFunc(text, func(field []byte) []byte {
		parts := idField.FindSubmatch(field)
		id, _ := base64.StdEncoding.AppendDecode(nil, parts[2]) // protojson has just encoded it
		return fmt.Appendf(nil, `%s"%x"`, parts[1], id)
	}), err
}

func (c *client) post(ctx context.Context, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = c.header.Clone()
	req.Header.Set("Content-Type", "application/x-protobuf")
	if c.json {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.gzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax)) // the status is enough
	if resp.StatusCode/100 == 2 && !partlyRejected(resp.Header.Get("Content-Type"), text) {
		return nil
	}
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16)
	return &responseError{resp.StatusCode, text, time.Duration(seconds) * time.Second}
}

var rejectedField = regexp.MustCompile(`"rejectedSpans"\s*:\s*"?[1-9]|"errorMessage"\s*:\s*"[^"]`)

// partlyRejected reports whether a successful response has a partial_success that is not empty.
func partlyRejected(contentType string, body []byte) bool {
	if contentType == "application/x-protobuf" {
		const emptyFieldBytes = 2 // the response has no other field
		return len(body) > emptyFieldBytes
	}
	return rejectedField.Match(body)
}

// responseError is a collector's rejection of some or all spans.
type responseError struct {
	status     int
	body       []byte
	retryAfter time.Duration
}

func (e *responseError) Error() string {
	return fmt.Sprintf("the collector rejected spans with status %d: %q", e.status, e.body)
}

func (e *responseError) temporary() bool {
	switch e.status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout:
		return true
	}
	return false
}
