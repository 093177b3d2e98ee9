package sdk

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

// A floating worker moves to a second cell while it runs a job of the first. Package e2e/world has
// this test for Go.
func TestFloatingWorkerServesTwoCells(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	for _, language := range []string{"python", "typescript"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			cluster := harness.StartCluster(t, harness.ClusterConfig{
				Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
				Tenants: []string{"a", "b"},
				Placed:  map[string]string{"a": "cell-a", "b": "cell-b"},
				Env:     []string{"FAIRLEAD_AGENT_FLEET_INTERVAL=1s"},
			})
			start := func(key string, req request) *driver {
				req.Addr, req.Token = cluster.Addr(), string(cluster.ClientConfig(key).Token)
				req.CAFile = cluster.CAFile()
				return startDriver(t, language, req)
			}
			submit := func(tenant string, jobs ...job) []string {
				return accepted(t, len(jobs),
					start(tenant, request{Do: "submit", Jobs: jobs}).finish())
			}
			succeed := func(tenant string, ids []string) {
				for _, e := range start(tenant, request{Do: "wait_all", IDs: ids}).finish() {
					equal(t, "the job's state", e.State, "succeeded")
				}
			}
			gate := filepath.Join(t.TempDir(), "gate")
			held := submit("a", job{Operation: "hold", JSON: strconv.Quote(gate)})
			const lease = 2 * shortLease // outlasts a stall while other drivers start
			w := start("worker", request{Do: "work", Slots: 4, Lease: lease})
			w.await(held[0], "started")
			succeed("b", submit("b", numbered(20)...))

			harness.Pause(t, seconds(lease+1)) // the lease must be extended in the first cell
			must(t, os.WriteFile(gate, nil, 0o600))
			succeed("a", held)
			starts := 0
			for _, e := range w.printed() {
				if e == (event{ID: held[0], State: "started"}) {
					starts++
				}
			}
			equal(t, "the starts of the held job", starts, 1)
			succeed("a", submit("a", numbered(20)...))
			equal(t, "the worker's exit code", w.Terminate(patience), 0)
		})
	}
}
