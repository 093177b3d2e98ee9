package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/otlp"
	"github.com/fairlead/fairlead/cmd/fairlead/otlp/otlptest"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/proto/tracing"
)

// tracedDev is a dev server that traces, with a collector.
type tracedDev struct {
	*testDev
	provider  trace.TracerProvider
	collector *otlptest.Collector
}

func startTracedDev(t *testing.T) *tracedDev {
	t.Helper()
	d, cfg := &tracedDev{collector: otlptest.NewCollector(t)}, config.DefaultTracing()
	cfg.Endpoint = d.collector.URL
	provider, stop, err := otlp.Start(t.Context(), otlp.Config(cfg), otlp.Service{}, slog.Default())
	check(t, err)
	t.Cleanup(stop)
	d.provider = provider
	d.testDev = startDev(t, func(cfg *Config) { cfg.Tracer = tracing.Tracer(provider) })
	return d
}

func (d *tracedDev) as(key string) client.Config {
	return client.Config{
		Addr: d.Addr(), Token: client.Token(d.keys[key]), TracerProvider: d.provider,
	}
}

// expect waits for exactly these spans, each written as name, attempt, outcome and ! for an error.
func (d *tracedDev) expect(t *testing.T, want ...string) map[string]otlptest.Span {
	t.Helper()
	var got []string
	spans := map[string]otlptest.Span{}
	for _, s := range d.collector.Await(t, "", len(want)) {
		name := strings.TrimSpace(fmt.Sprintln(
			s.Name, s.Attributes["fairlead.attempt"], s.Attributes["fairlead.outcome"]))
		if s.Failed {
			name += "!"
		}
		got, spans[name] = append(got, name), s
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("spans:\n%q, want\n%q", got, want)
	}
	return spans
}

func TestRetriedJobIsOneTrace(t *testing.T) {
	t.Parallel()
	d := startTracedDev(t)
	c, err := client.New(d.as("application"))
	check(t, err)
	defer c.Close()
	job, err := c.ForTenant("acme").Submit(t.Context(), client.Job{Operation: "op"})
	check(t, err)

	reg, inHandler := worker.NewRegistry(), make(chan string, 1)
	check(t, reg.Add("op", func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		switch task.Attempt {
		case 1:
			return client.Payload{}, worker.RetryAfter(errors.New("not yet"), time.Millisecond)
		case 2:
			return client.Payload{}, worker.Snooze(0)
		}
		inHandler <- trace.SpanContextFromContext(ctx).SpanID().String()
		return client.Payload{}, nil
	}))
	var log strings.Builder
	w, err := worker.New(worker.Config{
		Client: d.as("worker"), Logger: slog.New(slog.NewTextHandler(&log, nil)),
	}, reg)
	check(t, err)
	ended := make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() { ended <- w.Run(ctx) }()

	const request = "fairlead.v1.JobService/SubmitBatch"
	spans := d.expect(t, "submit op", request, "wait 1", "lease 1 failure!",
		"process op 1 failure!",
		"wait 2", "lease 2 release", "process op 2 release",
		"wait 3", "lease 3 success", "process op 3 success", "job 3 succeeded")
	stop()
	check(t, <-ended)
	for name, kind := range map[string]string{
		"submit op": "send", "process op 1 failure!": "process",
	} {
		if a := spans[name].Attributes; a["messaging.operation.type"] != kind ||
			a["messaging.destination.name"] != "op" ||
			a["messaging.message.id"] != a["fairlead.job"] {
			t.Errorf("the span %q has the attributes %v", name, a)
		}
	}
	root, whole := spans["submit op"], spans["job 3 succeeded"]
	for name, s := range spans {
		a := s.Attributes
		ofJob := a["fairlead.job"] == job.ID && a["fairlead.class"] == "interactive"
		connected := s.Trace == root.Trace && (s.Parent == root.ID || s.ID == root.ID)
		if !connected || a["fairlead.tenant"] != "acme" || !ofJob && name != request {
			t.Errorf("%s: %+v", name, s)
		}
	}
	at := whole.Start
	for _, name := range []string{
		"wait 1", "lease 1 failure!", "wait 2", "lease 2 release", "wait 3", "lease 3 success",
	} {
		// Only the back-off after the failure is neither a wait nor a lease.
		if gap := spans[name].Start.Sub(at); gap < 0 || gap > 0 && name != "wait 2" {
			t.Errorf("%s starts at %v, but the previous span ends at %v",
				name, spans[name].Start, at)
		}
		at = spans[name].End
	}
	if !at.Equal(whole.End) || <-inHandler != spans["process op 3 success"].ID {
		t.Error("the job does not end with its lease, or the handler's context lacks its span")
	}
	for _, want := range []string{
		"tenant=acme", "class=interactive", "job=" + job.ID, `attempt="1 of`, root.Trace,
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the worker's log lacks %s:\n%s", want, &log)
		}
	}
}

// Only a caller with a key and a sampled header leaves spans, also for a job that never runs.
func TestJobInheritsTheTraceOfItsRequest(t *testing.T) {
	t.Parallel()
	d := startTracedDev(t)
	const parent = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-"
	const expiring = `{"job": {"operation": "op", "deadlineAfter": "0.5s"}}`
	fetch(t, d.Addr()+submitPath, expiring, tracing.Header, parent+"01")
	for _, header := range []string{"", "nonsense", parent + "00", parent + "01"} {
		status, text := fetch(t, d.Addr()+submitPath, expiring,
			tracing.Header, header, "Authorization", "Bearer "+d.keys["acme"])
		if status >= 400 {
			t.Fatalf("traceparent %q: %s", header, text)
		}
	}
	for name, s := range d.expect(t, "fairlead.v1.JobService/Submit", "job 0 expired!") {
		if !strings.Contains(parent, s.Trace+"-"+s.Parent+"-") {
			t.Errorf("%s: %+v", name, s)
		}
	}
}
