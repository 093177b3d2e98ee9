package otlp

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// overloadedText marks the exporter's error for a response such as 503. Its type is not exported.
const overloadedText = "retry-able request failure"

// reconnecting retries exports while the collector is unreachable, as during its restart. The
// exporter's own retries would delay an exit, and give up on the name of a stopped container. They
// are used only for an overloaded collector, whose Retry-After they follow.
type reconnecting struct {
	once, retrying sdktrace.SpanExporter
	stopping       <-chan struct{} // a process that exits does not wait for an absent collector
}

func newReconnecting(
	ctx context.Context, endpoint string, stopping <-chan struct{},
) (reconnecting, error) {
	address := otlptracehttp.WithEndpointURL(endpoint)
	noRetries := otlptracehttp.WithRetry(otlptracehttp.RetryConfig{})
	once, err := otlptracehttp.New(ctx, address, noRetries)
	if err != nil {
		return reconnecting{}, err
	}

	// The exporter's timeout covers all of its retries, and would end them after ten seconds.
	retrying, err := otlptracehttp.New(ctx, address, otlptracehttp.WithTimeout(retryFor),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
			Enabled: true, InitialInterval: retryDelayMin, MaxInterval: retryDelayMax,
			MaxElapsedTime: retryFor,
		}))
	return reconnecting{once: once, retrying: retrying, stopping: stopping}, err
}

func (r reconnecting) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()

	for delay := retryDelayMin; ; delay = min(2*delay, retryDelayMax) {
		err := r.once.ExportSpans(ctx, spans)
		unreachable := errors.As(err, new(*url.Error))
		if !unreachable {
			return r.retryOverload(ctx, spans, err)
		}

		select {
		case <-time.After(delay):
		case <-r.stopping:
			return err
		case <-ctx.Done():
			return err
		}
	}
}

// retryOverload exports the spans again if err is an overload. Otherwise it returns err.
func (r reconnecting) retryOverload(
	ctx context.Context, spans []sdktrace.ReadOnlySpan, err error,
) error {
	if err == nil || !strings.Contains(err.Error(), overloadedText) {
		return err
	}

	select {
	case <-time.After(retryDelayMin):
		return r.retrying.ExportSpans(ctx, spans)
	case <-ctx.Done():
		return err
	}
}

func (r reconnecting) Shutdown(ctx context.Context) error {
	return errors.Join(r.once.Shutdown(ctx), r.retrying.Shutdown(ctx))
}
