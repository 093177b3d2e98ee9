package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/metrics"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	submitPath = "/fairlead.v1.JobService/Submit"
	submitBody = `{"job": {"operation": "op"}}`
)

func TestMetricsHaveTheirOwnPort(t *testing.T) {
	a := startDev(t, func(cfg *Config) {
		cfg.Monitoring = agentconfig.DefaultDev().Monitoring
	})
	fetch(t, a.Addr()+submitPath, submitBody, "Authorization", "Bearer "+a.keys["acme"])
	fetch(t, a.Addr()+submitPath, submitBody)
	a.logger.With("a", "b").Error("counted")
	a.logger.With("component", "raft").Error("not counted")
	base := strings.TrimSuffix(a.MetricsURL(), metrics.Path)
	for _, url := range []string{
		a.Addr() + metrics.Path, a.Addr() + "/debug/pprof/", base + "/debug/pprof/",
	} {
		if status, _ := fetch(t, url, "", "Authorization", "Bearer "+a.keys["acme"]); status < 400 {
			t.Errorf("%s: status %d", url, status)
		}
	}
	_, text := fetch(t, a.MetricsURL(), "")
	for _, want := range []string{
		`fairlead_room_jobs{cell="cell-1"} 1`, `fairlead_raft_leader{cell="cell-1",log="cell"} 1`,
		`fairlead_jobs_submitted_total{cell="cell-1",class="interactive"} 1`,
		`fairlead_door_refusals_total{reason="UNAUTHENTICATED"} 1`, `fairlead_control_tenants 1`,
		`fairlead_control_tenants_unplaced 0`, `fairlead_logged_errors_total 1`,
		`# TYPE go_goroutines gauge`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	_, text = fetch(t, a.MetricsURL(), "", "Accept", "application/openmetrics-text")
	if !strings.HasSuffix(text, "# EOF\n") {
		t.Error("the answer is not OpenMetrics")
	}

	taken := DefaultConfig(t.TempDir(), "127.0.0.1:0")
	taken.Logger, taken.Monitoring.MetricsListen = a.logger, strings.TrimPrefix(base, "http://")
	_, err := Start(t.Context(), taken)
	if fe, ok := errors.AsType[*cell.FieldError](err); !ok || fe.Field != "metrics-listen" {
		t.Errorf("port in use: got %v, want an error for metrics-listen", err)
	}
}

func TestProfilesAreForThisMachine(t *testing.T) {
	for url, want := range map[string]int{
		"http://127.0.0.1:6060/debug/pprof/heap":    http.StatusOK,
		"http://[::1]:6060/debug/pprof/":            http.StatusOK,
		"http://localhost:6060/debug/pprof/cmdline": http.StatusNotFound,
		"http://page.invalid:6060/debug/pprof/heap": http.StatusForbidden,
	} {
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		profileHandler().ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%s: status %d, want %d", url, w.Code, want)
		}
	}
}

// crowdedCell returns a cell in which each tenant has submitted a job with a distinct operation.
func crowdedCell(t *testing.T, tenants int) *metrics.Cell {
	t.Helper()
	type tenantKey struct{}
	sc := cellserver.DefaultConfig("a")
	sc.Logger = slog.New(slog.DiscardHandler)
	sc.Caller = func(ctx context.Context) (cell.Caller, bool) {
		id, ok := ctx.Value(tenantKey{}).(cell.TenantID)
		return cell.Caller{Tenant: id}, ok
	}
	server, err := cellnode.New(sc)
	check(t, err)
	gc := consensus.DefaultConfig(t.TempDir(), "a-1")
	gc.EntryBytesMax, gc.SegmentBytes = cellserver.EntryBytesMax, cellSegmentBytes
	gc.Logger = sc.Logger
	group, err := openLog(logConfig{Config: gc}, cellMachine{server})
	check(t, err)
	check(t, group.current().Ready(t.Context()))
	t.Cleanup(func() { server.Close(); group.Close() })
	check(t, server.Lead(group))
	policies := make([]tenancy.TenantPolicy, tenants)
	for i := range policies {
		policies[i].Tenant = cell.TenantID(fmt.Sprint("crowd-", i))
		policies[i].Weight = cell.WeightDefault
	}
	for some := range slices.Chunk(policies, 500) {
		check(t, server.Configure(t.Context(), nil, some))
		var calls sync.WaitGroup
		for _, p := range some {
			calls.Go(func() {
				ctx := context.WithValue(t.Context(), tenantKey{}, p.Tenant)
				req := &fairleadv1.SubmitRequest{
					Job: &fairleadv1.JobSpec{Operation: string(p.Tenant)},
				}
				if _, err := server.Jobs().Submit(ctx, req); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	}
	return &metrics.Cell{Name: "a", Server: server, Log: func() metrics.Log {
		return group.current()
	}}
}

// The time is checked only at full size, with FAIRLEAD_FULL.
func TestScrapeDoesNotGrowWithTenants(t *testing.T) {
	tenants, full := 2500, testenv.Full()
	if full {
		tenants = 100_000
	}
	server := httptest.NewServer(metrics.Handler(metrics.Sources{
		Memory: memoryBudget{}.status, Messages: &metrics.Messages{}, Cell: crowdedCell(t, tenants),
		Refusals: func() map[string]int64 { return nil },
	}))
	defer server.Close()
	var text string
	times := make([]time.Duration, 9)
	for i := range times {
		began := time.Now()
		_, text = fetch(t, server.URL+metrics.Path, "")
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	median, lines := times[len(times)/2], strings.Count(text, "\n")
	t.Logf("%d tenants: %d lines in %v (median), %v at most",
		tenants, lines, median, slices.Max(times))

	// Workers scale from zero on the load of operations that no worker offers, so only those
	// gauges have names that a tenant chose.
	const loadFamilies = 5
	var loads int
	var rest strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "fairlead_operation_") && strings.Contains(line, "crowd") {
			loads++
		} else {
			rest.WriteString(line)
		}
	}
	if loads > loadFamilies*measure.LoadsMax {
		t.Errorf("%d series name an operation, want at most %d", loads, loadFamilies*measure.LoadsMax)
	}

	counted := fmt.Sprintf(`submitted_total{cell="a",class="interactive"} %d`+"\n", tenants)
	if !strings.Contains(text, counted) || strings.Contains(rest.String(), "crowd") ||
		lines-loads > metrics.SeriesMax {
		t.Errorf("want every job counted, and no other name that a tenant chose:\n%.2000s", &rest)
	}
	if full && median > 200*time.Millisecond {
		t.Error("a scrape takes over 200 ms")
	}
}
