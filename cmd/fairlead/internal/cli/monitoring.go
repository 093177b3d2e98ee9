package cli

import (
	"context"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/otlp"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/tracing"
)

// AddTracingFlag adds --tracing-endpoint to a command.
func AddTracingFlag(cmd *cobra.Command) {
	add := SettingFlags(cmd.Flags(), "")
	add("tracing.endpoint", "OTLP/HTTP `URL` to send traces to, such as http://127.0.0.1:4318")
}

// StartTracing sets a.Traces if tracing is enabled. stop flushes the remaining spans.
func (a *App) StartTracing(
	ctx context.Context, l *config.Loaded, role, instance string, log *slog.Logger,
) (stop func(), err error) {
	if err := l.Check(l.TracingFaults()); err != nil {
		return nil, err
	}
	a.Traces, stop, err = otlp.Start(ctx, otlp.Config(l.Config.Tracing), otlp.Service{
		Name: "fairlead-" + role, Version: a.Version, Instance: instance,
	}, log)
	return stop, err
}

// StartSubmission starts the spans of jobs. Their parent is TRACEPARENT, so a job that a job's
// program submits joins that job's trace.
func (a *App) StartSubmission(ctx context.Context, jobs ...*pb.JobSpec) tracing.Submission {
	ctx = tracing.WithParent(ctx, os.Getenv("TRACEPARENT"))
	return tracing.StartSubmission(ctx, tracing.Tracer(a.Traces), a.Tenant.ID, jobs...)
}

// EndBatchSpans ends each span with its job's result, or with the error of the whole call.
func EndBatchSpans(spans tracing.Submission, results []*pb.SubmitResult, err error) {
	for i := range spans {
		switch {
		case i >= len(results):
			spans.End(i, "", err)
		case results[i].GetRejection() != nil:
			spans.End(i, "", client.FromRejection(results[i].GetRejection()))
		default:
			spans.End(i, results[i].GetJobId(), nil)
		}
	}
}
