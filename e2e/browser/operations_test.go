package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

// startProvider serves a handler that does what a job's payload names, until it is fixed.
func startProvider(t *testing.T, fixed *atomic.Bool) string {
	var stumbled atomic.Bool
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch payload := string(body); {
		case strings.Contains(payload, "slow"):
			<-r.Context().Done()
		case fixed.Load():
		case strings.Contains(payload, "throttle"):
			w.Header().Set("Retry-After", "1")
			http.Error(w, "too many requests", http.StatusTooManyRequests)
		case strings.Contains(payload, "stumble") && !stumbled.Swap(true):
			http.Error(w, "try again", http.StatusBadGateway)
		case strings.Contains(payload, "break"):
			http.Error(w, "template not found", http.StatusInternalServerError)
		}
	}))
	t.Cleanup(provider.Close)
	return provider.URL
}

// TestOperations follows throttled, failed, delayed and running jobs from the table of operations.
func TestOperations(t *testing.T) {
	t.Parallel()
	harness.NeedCluster(t)
	n := badDeploy{scenario: scenario{newTab(t), harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme", "globex"},
	})}}
	n.cluster.CLI(nil, "cluster", "upgrade", "--yes")

	var fixed atomic.Bool
	background(t, n.cluster.ClientConfig("worker"), "worker", "--cell", "cell-a", "--slots", "8",
		"--name", "web-1", "--operation", "sms.send", "--operation", "invoice.export",
		"--operation", "report.build", "--allow-plain-http", "--allow-private-address",
		"--http", startProvider(t, &fixed))
	submit := func(tenant, operation, payload string, flags ...string) string {
		return n.as(tenant, append([]string{
			"job", "submit", operation, "--payload", `"` + payload + `"`, "--max-attempts", "3", "-o", "name",
		}, flags...)...)
	}
	var broken string
	for range 2 {
		submit("acme", "sms.send", "throttle")
		submit("acme", "sms.send", "hello")
		submit("globex", "report.build", "later", "--delay", "1h")
		broken = submit("globex", "invoice.export", "break")
	}
	submit("globex", "report.build", "slow")
	submit("globex", "invoice.export", "stumble")

	n.signIn(n.cluster.ClientConfig("admin"))
	n.await("#stats", "9 of 16")
	n.await("#stats", "4 throttled")
	n.inspect("throttled-overview")
	n.open("operations")
	n.await("#operations", "report.build 0 1 2")
	n.await("#operations", "2 (25 %) plus 4 throttled")
	n.inspect("throttled-operations")
	n.open("tenant?tenant=acme")
	n.await("#jobs", "4 attempts")
	n.inspect("throttled-tenant")

	fixed.Store(true)
	n.open("failures?operation=invoice.export")
	n.press("#groups a", "Retry all…")
	n.confirm("has started")
	n.await("#summary", "2 of 2 jobs changed")
	n.inspect("retried")
	n.press("a", "Back to the jobs")
	n.open("job?tenant=globex&id=" + broken)
	n.reloadUntil("#headline", "succeeded")
	n.await("#life", "Finished, until it was retried")
	n.inspect("retried-job")

	n.open("operations")
	n.press("#operations [data-label='Failed attempts'] a", "7")
	n.reloadUntil("#headline", "is failing now")
	n.await("#groups", "Bad Gateway")
	n.inspect("recovered-jobs")
}
