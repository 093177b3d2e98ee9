package otlp

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/fairlead/fairlead/proto/tracing"
)

// setEnv sets variables from "NAME=value ...", with OTEL_ before each name.
func setEnv(t *testing.T, variables string) {
	for pair := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv("OTEL_"+name, value)
	}
}

func TestEndpointVariables(t *testing.T) {
	const general = "EXPORTER_OTLP_ENDPOINT=http://a/base/ "
	for _, c := range []struct {
		own, variables, want string
		invalid              bool
	}{
		{"", general, "http://a/base/v1/traces", false},
		{"", general + "EXPORTER_OTLP_TRACES_ENDPOINT=http://b", "http://b/", false},
		{"http://own", general, "http://own/v1/traces", false},
		{"http://own", "SDK_DISABLED=TRUE", "", false},
		{"", general + "SDK_DISABLED=false", "http://a/base/v1/traces", false},
		{"", general + "TRACES_EXPORTER=none", "", false},
		{"", general + "EXPORTER_OTLP_PROTOCOL=grpc", "", true},
		{"", "EXPORTER_OTLP_ENDPOINT=a:4318", "", true},
	} {
		t.Run(c.variables, func(t *testing.T) {
			setEnv(t, c.variables)
			got, err := findEndpoint(Config{Endpoint: c.own})
			if got != c.want || (err != nil) != c.invalid {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestSamplerVariablesAndBadSettings(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	for variables, want := range map[string]struct{ root, child, warns bool }{
		"TRACES_SAMPLER=always_off":                         {false, false, false},
		"TRACES_SAMPLER=parentbased_always_off":             {false, true, false},
		"TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=0":  {false, false, false},
		"TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=5%": {true, true, true},
		"TRACES_SAMPLER=sometimes":                          {true, true, true},
		"RESOURCE_ATTRIBUTES=novalue":                       {true, true, true},
	} {
		t.Run(variables, func(t *testing.T) {
			setEnv(t, variables+" EXPORTER_OTLP_ENDPOINT="+server.URL)
			var out bytes.Buffer
			log := slog.New(slog.NewTextHandler(&out, nil))
			provider, stop, err := Start(t.Context(), defaults, Service{}, log)
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			sampled := func(parent string) bool {
				_, span := tracing.Tracer(provider).Start(tracing.WithParent(t.Context(), parent),
					"s")
				return span.SpanContext().IsSampled()
			}
			root := sampled("")
			child := sampled("00-" + strings.Repeat("a", 32) + "-0123456789abcdef-01")
			if root != want.root || child != want.child || (out.Len() > 0) != want.warns {
				t.Errorf("root %v, child %v, log %q", root, child, &out)
			}
		})
	}
}

// The exporter's timeout must not end the retries, here during the two seconds of Retry-After.
func TestOverloadedCollectorIsRetried(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "1500")
	var calls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) <= 2 {
			w.Header().Set("Retry-After", "2")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	cfg := Config{Endpoint: server.URL, SampleRatio: 1, TenantSpanRate: 1}
	provider, stop, err := Start(t.Context(), cfg, Service{}, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	_, span := tracing.Tracer(provider).Start(t.Context(), "span")
	span.End()
	sdk, _ := provider.(*sdktrace.TracerProvider)
	if err := sdk.ForceFlush(t.Context()); err != nil || calls.Load() != 3 {
		t.Errorf("%d calls, error %v", calls.Load(), err)
	}
}

// A restarting collector closes its connections, and an overloaded one answers with 503.
func TestOnlyTemporaryFailuresAreRetried(t *testing.T) {
	const hangUp = 0
	for status, want := range map[int]int32{
		hangUp: 2, http.StatusServiceUnavailable: 2, http.StatusBadRequest: 1,
	} {
		var calls atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			switch {
			case calls.Add(1) > 1:
			case status == hangUp:
				panic(http.ErrAbortHandler)
			default:
				w.WriteHeader(status)
			}
		}))
		defer server.Close()

		cfg := Config{Endpoint: server.URL, SampleRatio: 1, TenantSpanRate: 1}
		provider, stop, err := Start(t.Context(), cfg, Service{}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer stop()

		_, span := tracing.Tracer(provider).Start(t.Context(), "span")
		span.End()
		sdk, _ := provider.(*sdktrace.TracerProvider)
		if err := sdk.ForceFlush(t.Context()); err != nil || calls.Load() != want {
			t.Errorf("after %d: %d calls, want %d; error %v", status, calls.Load(), want, err)
		}
	}
}
