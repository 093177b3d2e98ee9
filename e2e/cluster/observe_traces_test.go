package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/otlp/otlptest"
	"github.com/fairlead/fairlead/e2e/harness"
)

// Each job is one trace through the command line, the gateway, the cell and a worker, although the
// cell's leader changes while it waits. Followers add nothing to it.
func TestTraceCrossesEveryProcess(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	collector := otlptest.NewCollector(t)
	endpoint := "FAIRLEAD_TRACING_ENDPOINT=" + collector.URL
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3}, Tenants: []string{"acme"},
		Env: []string{endpoint},
	})
	as := func(key string) []string {
		cfg := c.ClientConfig(key)
		return []string{
			endpoint, "FAIRLEAD_ADDR=" + cfg.Addr, "FAIRLEAD_CA_FILE=" + cfg.CAFile,
			"FAIRLEAD_TOKEN=" + string(cfg.Token), "FAIRLEAD_TOKEN_FILE=",
		}
	}
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("Traceparent"))
	}))
	defer service.Close()
	batch := filepath.Join(t.TempDir(), "jobs.jsonl")
	noError(t, os.WriteFile(batch, []byte("{}\n"), 0o600))
	cases := []struct {
		operation, trace, method string
		submit, work             []string
	}{
		{
			"program", strings.Repeat("a", 32), "Submit", nil,
			[]string{"--exec", "echo $TRACEPARENT"},
		},
		{
			"service", strings.Repeat("b", 32), "SubmitBatch",
			[]string{"--batch-file", batch},
			[]string{"--http", service.URL, "--allow-plain-http", "--allow-private-address"},
		},
	}
	for _, x := range cases {
		env := append(as("acme"), "TRACEPARENT=00-"+x.trace+"-0123456789abcdef-01")
		c.CLI(env, append([]string{"job", "submit", x.operation}, x.submit...)...)
	}
	c.MustLead("cell-a").Process.Terminate(time.Minute)

	for _, x := range cases {
		args := append([]string{"worker", "--operation", x.operation}, x.work...)
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
		cmd.Dir, cmd.Env = t.TempDir(), as("worker")
		harness.Start(t, "worker", cmd)
		spans := connectedSpans(t, collector, x.trace,
			"fairlead-cli submit "+x.operation, "fairlead-worker process "+x.operation,
			"fairlead-gateway fairlead.v1.JobService/"+x.method,
			"fairlead-cell wait", "fairlead-cell lease", "fairlead-cell job")
		job, err := c.Client("acme").Get(t.Context(), spans[0].Attributes["fairlead.job"])
		noError(t, err)
		if got := job.GetResult().String(); !strings.Contains(got, spans[1].Traceparent()) {
			t.Errorf("the %s was given %s, want %s", x.operation, got, spans[1].Traceparent())
		}
	}
}

// connectedSpans waits until a trace has exactly the named spans, and returns them in that order.
// The first must be the parent of the others.
func connectedSpans(
	t *testing.T, c *otlptest.Collector, trace string, want ...string,
) []otlptest.Span {
	t.Helper()
	spans := c.Await(t, trace, len(want))
	place := func(s otlptest.Span) int { return slices.Index(want, s.Service+" "+s.Name) }
	slices.SortFunc(spans, func(a, b otlptest.Span) int { return place(a) - place(b) })
	for i, s := range spans {
		if place(s) != i || i > 0 && s.Parent != spans[0].ID {
			t.Fatalf("want %q below the first, have %+v", want, spans)
		}
	}
	return spans
}
