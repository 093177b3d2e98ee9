// Package otlp sends a process's spans to an OpenTelemetry collector over HTTP. It is the only
// importer of the OpenTelemetry SDK. Start with [Start].
//
// Only process shutdown waits for the collector, and for at most a second. Spans that cannot be
// sent within 20 seconds are dropped.
package otlp

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

const (
	queueSpansMax = 8192 // a few seconds' worth in a busy process
	sendEvery     = time.Second
	flushTimeout  = time.Second
	warnEvery     = time.Minute

	// A failed export is retried for less than the SDK's export timeout of 30 s.
	retryDelayMin = 200 * time.Millisecond
	retryDelayMax = 2 * time.Second
	retryFor      = 20 * time.Second

	messageDropped = "cannot send spans to the collector; dropping them"
	messageIgnored = "ignoring an invalid tracing setting"
)

// Config has the fields of the configuration's tracing section, which documents them.
type Config struct {
	Endpoint       string
	SampleRatio    float64
	TenantSpanRate int
}

// Service is the process whose spans are sent. OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES
// override it.
type Service struct {
	Name, Version string
	Instance      string // optional
}

// Start returns a provider for a validated configuration, or nil if tracing is off. stop flushes
// the remaining spans. The OTEL_* variables apply where cfg has its defaults, and an invalid one
// causes only a warning.
func Start(
	ctx context.Context, cfg Config, service Service, log *slog.Logger,
) (provider trace.TracerProvider, stop func(), err error) {
	endpoint, err := findEndpoint(cfg)
	if err != nil {
		log.WarnContext(ctx, messageIgnored, "error", err)
	}
	if endpoint == "" {
		return nil, func() {}, nil
	}

	sampler := newTenantSampler(cfg)
	if chosen, err := samplerFromEnv(cfg); err != nil {
		log.WarnContext(ctx, messageIgnored, "error", err)
	} else if chosen != nil {
		sampler.Sampler = chosen
	}

	about := []attribute.KeyValue{
		attribute.String("service.name", service.Name),
		attribute.String("service.version", service.Version),
	}
	if service.Instance != "" {
		about = append(about, attribute.String("service.instance.id", service.Instance))
	}

	source, err := resource.New(ctx, resource.WithAttributes(about...), resource.WithFromEnv())
	if err != nil {
		// The resource still has the valid attributes.
		log.WarnContext(ctx, messageIgnored, "error",
			fmt.Errorf("OTEL_RESOURCE_ATTRIBUTES: %w: write it as a=b,c=d", err))
	}

	// The exporter's timeout covers all of its retries, and would end them after ten seconds.
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(endpoint),
		otlptracehttp.WithTimeout(retryFor), otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
			Enabled: true, InitialInterval: retryDelayMin, MaxInterval: retryDelayMax,
			MaxElapsedTime: retryFor,
		}))
	if err != nil {
		return nil, nil, fmt.Errorf("tracing.endpoint: %w", err)
	}

	p := sdktrace.NewTracerProvider(
		sdktrace.WithResource(source), sdktrace.WithSampler(sampler),
		sdktrace.WithBatcher(&loggingExporter{SpanExporter: exporter, log: log},
			sdktrace.WithMaxQueueSize(queueSpansMax), sdktrace.WithBatchTimeout(sendEvery)),
	)
	return p, sync.OnceFunc(func() {
		flush := context.WithoutCancel(ctx) // the process usually exits because ctx is done

		// Stopping the exporter ends an export with its last error, which a deadline would hide.
		defer time.AfterFunc(flushTimeout, func() { _ = exporter.Shutdown(flush) }).Stop()
		if err := p.Shutdown(flush); err != nil {
			log.Warn(messageDropped, "error", err)
		}
	}), nil
}

// loggingExporter reports failures in the process's own log, once a minute. The SDK would print
// each one to standard error. It calls ExportSpans from one goroutine at a time.
type loggingExporter struct {
	sdktrace.SpanExporter
	log     *slog.Logger
	warned  time.Time
	dropped int
}

func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if err := e.SpanExporter.ExportSpans(ctx, spans); err != nil {
		e.dropped += len(spans)
		if time.Since(e.warned) >= warnEvery {
			// The error quotes the response, which may be a web page.
			text := fmt.Sprintf("%.300v", err)
			e.log.WarnContext(ctx, messageDropped, "spans", e.dropped, "error", text)
			e.warned, e.dropped = time.Now(), 0
		}
	}
	return nil
}
