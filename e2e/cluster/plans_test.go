package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

func manifestFile(tb testing.TB, text string) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "manifest.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

// wantPayloadLimit checks the payload limit that the tenant's cell enforces.
func wantPayloadLimit(tb testing.TB, c *harness.Cluster, tenant string, limit int) {
	tb.Helper()
	large := client.Job{Operation: "op", Payload: client.Bytes("text/plain", make([]byte, 1000))}
	_, err := c.Client(tenant).Submit(tb.Context(), large)
	if !strings.Contains(fmt.Sprint(err),
		fmt.Sprintf("the limit is %d (payload_bytes_max)", limit)) {
		tb.Errorf("%s: %v; want the limit %d", tenant, err, limit)
	}
}

func TestPlansWorkInANewCluster(t *testing.T) { simulated.Run(t, testPlansWorkInANewCluster) }

func testPlansWorkInANewCluster(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"},
	})
	c.CLI(nil, "plan", "create", "small", "--payload-bytes-max", "100")
	c.CLI(nil, "tenant", "update", "acme", "--plan", "small")
	wantPayloadLimit(t, c, "acme", 100)
}

// The control plane applies its policy file once. An edit reaches every cell before the call
// returns, and the next leader does not undo it.
func TestPlansInACluster(t *testing.T) { simulated.Run(t, testPlansInACluster) }

func testPlansInACluster(t *testing.T) {
	file := manifestFile(t, `
plans: [{id: small, payload_bytes_max: 100}]
tenants: [{id: acme, plan: small}, {id: globex, plan: small}, {id: initech, plan: small}]`)
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1, "cell-b": 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": "cell-a", "globex": "cell-b"},
		Each: func(a *harness.Agent) {
			if a.Role != "gateway" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_POLICY="+file)
			}
		},
	})
	await := func(args ...string) {
		harness.Eventually(t, time.Minute, strings.Join(args, " "), func() bool {
			_, err := c.TryCLI(nil, args...)
			return err == nil
		})
	}
	await("tenant", "explain", "initech")
	c.CLI(nil, "plan", "update", "small", "--payload-bytes-max", "200")
	wantPayloadLimit(t, c, "acme", 200)
	wantPayloadLimit(t, c, "globex", 200)

	c.MustLead("").Process.Kill()
	override := manifestFile(t, "tenants: [{id: acme, plan: small, payload_bytes_max: 300}]")
	await("apply", "-f", override)
	cells := manifestFile(t, c.CLI(nil, "cell", "list", "-o", "yaml"))
	c.CLI(nil, "apply", "-f", manifestFile(t, "cells: [{id: cell-c, replicas: 3}]"))
	out := c.CLI(nil, "apply", "-f", cells, "--prune", "--yes")
	if !strings.Contains(out, "- cell cell-c\n0 to create, 0 to update, 1 to delete") {
		t.Error(out)
	}
	wantPayloadLimit(t, c, "acme", 300)
	wantPayloadLimit(t, c, "globex", 200)
}

// BenchmarkPlans applies FAIRLEAD_TENANTS tenants on five plans to two cells, then edits one plan
// and all five. An edit is answered when the cells have it. Meanwhile a neighbour submits.
func BenchmarkPlans(b *testing.B) {
	n := intFromEnv(b, "FAIRLEAD_TENANTS", 100_000)
	c := harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"neighbour", "zulu"},
		Env:     []string{fmt.Sprint("FAIRLEAD_AGENT_CELL_TENANTS_MAX=", 2*n)},
	})
	plans := func(limit int) string {
		text := []byte("plans:\n")
		for i := range 5 {
			text = fmt.Appendf(text, "- {id: p%d, weight: %d, payload_bytes_max: %[2]d, "+
				"submit_rate: 10, quotas: [{jobs: 100, per: day}]}\n", i, limit)
		}
		return manifestFile(b, string(text))
	}
	text := []byte("tenants:\n- {id: zulu, plan: p0}\n") // sent to its cell last
	for i := range n - 1 {
		text = fmt.Appendf(text, "- {id: tenant-%d, plan: p%d}\n", i, i%5)
	}
	tenants := manifestFile(b, string(text))
	timed := func(name string, limit int, args ...string) {
		began := time.Now()
		c.CLI(nil, args...)
		wantPayloadLimit(b, c, "zulu", limit)
		b.ReportMetric(time.Since(began).Seconds(), name+"-s")
	}
	timed("apply", 100, "apply", "-f", plans(100), "-f", tenants)
	timed("apply-again", 100, "apply", "-f", tenants)
	besideNeighbour(b, c, "quiet", func() { harness.Pause(b, 2*time.Second) })
	besideNeighbour(b, c, "edit", func() {
		timed("edit-one", 200, "plan", "update", "p0", "--payload-bytes-max", "200")
		timed("edit-all", 300, "apply", "-f", plans(300))
	})
}

// besideNeighbour reports how long another tenant's submissions take while work runs.
func besideNeighbour(b *testing.B, c *harness.Cluster, name string, work func()) {
	var working sync.WaitGroup
	var took []time.Duration
	done, neighbour := make(chan struct{}), c.Client("neighbour")
	working.Go(func() {
		for {
			began := time.Now()
			if _, err := neighbour.Submit(b.Context(), client.Job{Operation: "op"}); err != nil {
				b.Error(err)
				return
			}
			took = append(took, time.Since(began))
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	})
	work()
	close(done)
	working.Wait()
	slices.Sort(took)
	if len(took) > 0 {
		b.ReportMetric(took[len(took)*99/100].Seconds()*1000, name+"-p99-ms")
		b.ReportMetric(took[len(took)-1].Seconds()*1000, name+"-max-ms")
	}
}
