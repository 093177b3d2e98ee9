package otlp

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/fairlead/fairlead/proto/tracing"
)

var defaults = Config{SampleRatio: 1, TenantSpanRate: 1000}

func TestOffByDefault(t *testing.T) {
	provider, stop, err := Start(t.Context(), defaults, Service{}, slog.Default())
	if provider != nil || err != nil {
		t.Fatalf("provider %v, error %v", provider, err)
	}
	stop()
}

// sendTo records more spans than the queue holds, and shuts down.
func sendTo(t *testing.T, url string, log slog.Handler) {
	t.Helper()
	cfg := Config{Endpoint: url, SampleRatio: 1, TenantSpanRate: 1e6}
	provider, stop, err := Start(t.Context(), cfg, Service{}, slog.New(log))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 * queueSpansMax {
		_, span := tracing.Tracer(provider).Start(t.Context(), "span")
		span.End()
	}
	stop()
}

func TestHungCollectorDoesNotBlock(t *testing.T) {
	release := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		<-release
	}))
	defer server.Close()
	defer close(release)
	began := time.Now()
	sendTo(t, server.URL, slog.DiscardHandler)
	if took := time.Since(began); took >= 10*time.Second { // the exporter's own time-out
		t.Fatalf("took %v", took)
	}
}

// The end of the flush must not hide why the spans were dropped.
func TestStopNamesAnAbsentCollector(t *testing.T) {
	server := httptest.NewServer(nil)
	server.Close()

	var log bytes.Buffer
	cfg := Config{Endpoint: server.URL, SampleRatio: 1, TenantSpanRate: 1}
	logger := slog.New(slog.NewTextHandler(&log, nil))
	provider, stop, err := Start(t.Context(), cfg, Service{}, logger)
	if err != nil {
		t.Fatal(err)
	}
	_, span := tracing.Tracer(provider).Start(t.Context(), "span")
	span.End()
	stop()

	if got := log.String(); !strings.Contains(got, "refused") || strings.Contains(got, "deadline") {
		t.Errorf("the log is %q, want only the refused connection", got)
	}
}

type failingExporter struct{ sdktrace.SpanExporter }

func (failingExporter) ExportSpans(context.Context, []sdktrace.ReadOnlySpan) error {
	return errors.New("connection refused")
}

func TestFailuresAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(slog.NewTextHandler(&out, nil))
		e := &loggingExporter{SpanExporter: failingExporter{}, log: log}
		for range 90 {
			if err := e.ExportSpans(t.Context(), make([]sdktrace.ReadOnlySpan, 2)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if s := out.String(); strings.Count(s, "\n") != 2 || !strings.Contains(s, "spans=120") {
			t.Fatal(s)
		}
	})
}

func TestFloodLeavesOtherTenantsTheirSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTenantSampler(Config{SampleRatio: 1, TenantSpanRate: 10})
		sampled := func(tenant string, spans int) (n int) {
			for range spans {
				if s.ShouldSample(sdktrace.SamplingParameters{
					ParentContext: t.Context(),
					Attributes:    []attribute.KeyValue{tracing.Tenant.String(tenant)},
				}).Decision == sdktrace.RecordAndSample {
					n++
				}
			}
			return n
		}
		for range 2 {
			flood, quiet := sampled("flood", 100), sampled("quiet", 3)
			if flood != 10 || quiet != 3 {
				t.Fatalf("the flood has %d spans, the quiet tenant %d", flood, quiet)
			}
			time.Sleep(time.Second)
		}
	})
}
