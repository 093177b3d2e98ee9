package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

const monitoringDir = "../../docs/monitoring"

func needPrometheus(t *testing.T) {
	t.Helper()
	harness.NeedCluster(t)
	for _, program := range []string{"prometheus", "promtool"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(program + " is not in PATH")
		}
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func promtool(t *testing.T, stdin string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "promtool", args...)
	cmd.Dir, cmd.Stdin = monitoringDir, strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %v: %v\n%s", args, err, out)
	}
}

func TestPromtoolAcceptsTheAlerts(t *testing.T) {
	needPrometheus(t)
	t.Parallel()
	promtool(t, "", "check", "config", "prometheus.yml")
	promtool(t, "", "test", "rules", "alerts_test.yml")
}

func httpText(ctx context.Context, address string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	return string(text), err
}

// prometheusServer is a real Prometheus with the configuration and the alerts of the documents.
type prometheusServer struct {
	t       *testing.T
	address string
}

func startPrometheus(t *testing.T, targets []string) prometheusServer {
	t.Helper()
	return startPrometheusEvery(t, targets, "1s")
}

// startPrometheusEvery starts a server that scrapes and evaluates its rules at the given interval.
func startPrometheusEvery(t *testing.T, targets []string, interval string) prometheusServer {
	t.Helper()
	p, dir := prometheusServer{t, harness.FreeAddress(t)}, t.TempDir()
	noError(t, os.CopyFS(dir, os.DirFS(monitoringDir)))
	noError(t, os.Mkdir(filepath.Join(dir, "targets"), 0o700))
	config, err := os.ReadFile(filepath.Join(dir, "prometheus.yml"))
	noError(t, err)
	for name, text := range map[string]string{
		"prometheus.yml":   strings.ReplaceAll(string(config), "15s", interval),
		"targets/all.json": `[{"targets": ["` + strings.Join(targets, `", "`) + `"]}]`,
	} {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=prometheus.yml",
		"--storage.tsdb.path=data", "--web.listen-address="+p.address)
	cmd.Dir = dir
	harness.Start(t, "prometheus", cmd)
	return p
}

func (p prometheusServer) query(q string) ([]json.RawMessage, error) {
	text, err := httpText(p.t.Context(), p.address+"/api/v1/query?query="+url.QueryEscape(q))
	if err != nil {
		return nil, err
	}
	var answer struct {
		Data struct{ Result []json.RawMessage }
	}
	err = json.Unmarshal([]byte(text), &answer)
	return answer.Data.Result, err
}

// await waits until a query has a result.
func (p prometheusServer) await(q string) {
	p.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; harness.Pause(p.t, 100*time.Millisecond) {
		result, err := p.query(q)
		if len(result) > 0 {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("no result for %s; error: %v", q, err)
		}
	}
}

func (p prometheusServer) none(q string) {
	p.t.Helper()
	if result, err := p.query(q); len(result) > 0 || err != nil {
		p.t.Errorf("%s: %s; error: %v", q, result, err)
	}
}

// documentedQueries returns the values of a key in a YAML or JSON file, with variables filled in.
func documentedQueries(t *testing.T, file, key string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(monitoringDir, file))
	noError(t, err)
	var root yaml.Node
	noError(t, yaml.Unmarshal(text, &root))
	fill := strings.NewReplacer(
		"$cell", ".+", "$class", ".+", "$__rate_interval", "1m", "$namespace", "",
		"<<.LabelMatchers>>", `namespace=""`, "<<.Series>>", "fairlead_fleet_slots_wanted")
	var queries []string
	var walk func(*yaml.Node)
	walk = func(n *yaml.Node) {
		for i, child := range n.Content {
			if n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == key {
				queries = append(queries, fill.Replace(child.Value))
			}
			walk(child)
		}
	}
	walk(&root)
	if len(queries) == 0 {
		t.Fatalf("%s has no %s", file, key)
	}
	return queries
}

// serveOperation runs a worker whose jobs end at once, until the test ends.
func serveOperation(t *testing.T, c *harness.Cluster, operation string) {
	t.Helper()
	reg := worker.NewRegistry()
	noError(t, reg.Add(operation, func(context.Context, *worker.Task) (client.Payload, error) {
		return client.Payload{}, nil
	}))
	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Slots: 200, StopGrace: time.Millisecond,
		Logger: slog.New(slog.DiscardHandler),
	}, reg)
	noError(t, err)
	ended := make(chan error)
	go func() { ended <- w.Run(t.Context()) }()
	t.Cleanup(func() { t.Log("the worker ended with:", <-ended) })
}

// runJobs submits jobs in rounds of 50, and waits for each round to finish.
func runJobs(t *testing.T, c *client.Client, rounds int) {
	t.Helper()
	for range rounds {
		results, err := c.SubmitAll(t.Context(),
			slices.Repeat([]client.Job{{Operation: "quick"}}, 50))
		noError(t, err)
		_, err = c.Wait(t.Context(), results[len(results)-1].ID)
		noError(t, err)
	}
}

// Just over 1 % of a small tenant's jobs wait 1.8 s. The cell's 99th percentile does not show it,
// and the alert does.
func TestMaskedTenantFiresItsAlert(t *testing.T) {
	needPrometheus(t)
	targets := []string{
		harness.FreeAddress(t), harness.FreeAddress(t), harness.FreeAddress(t),
		harness.FreeAddress(t), harness.FreeAddress(t),
	}
	p, launched := startPrometheus(t, targets), 0
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3}, Tenants: []string{"alder", "cedar"},
		Each: func(a *harness.Agent) {
			a.Env = append(a.Env, "FAIRLEAD_AGENT_METRICS_LISTEN="+targets[launched])
			launched++
		},
	})
	c.CLI(nil, "tenant", "update", "cedar", "--slo", "interactive=99%,250ms")
	serveOperation(t, c, "quick")
	// A whole round that waited for the worker's start would be more than 1 % of all jobs.
	first, err := c.Client("alder").Submit(t.Context(), client.Job{Operation: "quick"})
	noError(t, err)
	_, err = c.Client("alder").Wait(t.Context(), first.ID)
	noError(t, err)
	runJobs(t, c.Client("alder"), 40)
	p.await(`sum(up) == 5 and sum(fairlead_jobs_started_total) >= 2000`)
	p.none(`fairlead_objective_tenants_broken > 0`)

	cedar := c.Client("cedar")
	runJobs(t, cedar, 3)
	// An operation that one tenant uses and that has never run counts as misspelt and raises no
	// alert. So alder uses it too: one late job does not breach its SLO.
	for _, who := range []*client.Client{c.Client("alder"), cedar, cedar} {
		_, err := who.Submit(t.Context(), client.Job{Operation: "rare"})
		noError(t, err)
	}
	harness.Pause(t, 1800*time.Millisecond)
	p.await(`fairlead_objective_tenants_broken{cause="no_worker"} == 1`)
	serveOperation(t, c, "rare")
	p.await(`ALERTS{alertname="FairleadObjectiveBroken",alertstate="firing",cell="cell-a"}`)
	p.await(`sum(fairlead_objective_tenants_broken) == 1`)
	p.await(`histogram_quantile(0.99, sum by (le) (fairlead_wait_seconds_bucket)) < 1`)
	// Nothing else is about to page. A warning may be pending, as for requests that came before the
	// cluster had formed.
	p.none(`ALERTS{severity="critical",alertname!="FairleadObjectiveBroken"}`)
	p.await(`count(fairlead_slots_wanted) == 2`)

	for _, target := range targets {
		text, err := httpText(t.Context(), target+"/metrics")
		noError(t, err)
		promtool(t, text, "check", "metrics")
		if name := regexp.MustCompile(".*(alder|cedar).*").FindString(text); name != "" {
			t.Errorf("a tenant is named: %s", name)
		}
	}
	for file, key := range map[string]string{
		"dashboard.json": "expr", "keda.yml": "query", "hpa-adapter.yml": "metricsQuery",
	} {
		for _, q := range documentedQueries(t, file, key) {
			result, err := p.query(strings.TrimSuffix(q, " > 0"))
			// Nothing was rejected, there is no budget, and the problem may be over.
			optional := regexp.MustCompile("refus|_budget_|_health_problem").MatchString(q)
			if err != nil || len(result) == 0 && !optional {
				t.Errorf("%s: %s has no result; error: %v", file, q, err)
			}
		}
	}

	c.MustLead("cell-a").Process.Kill()
	p.await(`ALERTS{alertname="FairleadReplicaMissing",cell="cell-a"}`)
	p.await(`count(fairlead_slots_wanted) == 2 and sum(up) == 4`)
}
