package cluster

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// startWithoutCells returns a cluster whose agents run, but whose cells have not been created.
func startWithoutCells(t *testing.T, cells map[string]int) *harness.Cluster {
	c := harness.NewCluster(t, harness.ClusterConfig{Control: 1, Cells: cells})
	for _, a := range c.Agents("") {
		a.Launch()
	}
	c.Bootstrap()
	return c
}

// Depending on the pause, the cell is forming, is electing its first leader, or serves.
func TestTenantCreateWaitsForANewCell(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{0, 200 * time.Millisecond, time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				c := startWithoutCells(t, map[string]int{pool: 3})
				c.CLI(nil, "cell", "create", pool, "--replicas", "3")
				harness.Pause(t, pause)

				if out := c.CLI(nil, "tenant", "create", "acme"); !strings.Contains(out, pool) {
					t.Errorf("the tenant is not in %s:\n%s", pool, out)
				}
			})
		})
	}
}

func TestASmallCellIsReplacedAsItsWarningSays(t *testing.T) { simulated.Run(t, testReplaceCell) }

func testReplaceCell(t *testing.T) {
	const small = "cell-small"
	c := startWithoutCells(t, map[string]int{pool: 3, small: 3})
	awaitLeader := func(cell string) {
		harness.Eventually(t, moveTimeout, cell+" has a leader", func() bool {
			harness.Pause(t, time.Second)
			return strings.Contains(c.CLI(nil, "cell", "get", cell, "-o", "json"), `"leader"`)
		})
	}
	c.CLI(nil, "cell", "create", pool, "--replicas", "3")
	awaitLeader(pool)

	runAdmin(t, c.ClientConfig("admin"), "cell create "+small, "fewer copies",
		"fairlead cell delete "+small, "empty state directories",
		"repeat this command with --replicas 3", succeeded)
	awaitLeader(small)

	c.CLI(nil, "cell", "delete", small, "--yes", "--wait")
	for _, a := range c.Agents("") {
		if a.Cell == small {
			a.Process.Kill()
			noError(t, os.RemoveAll(c.Dir(a.Name)))
			a.Launch()
		}
	}
	c.CLI(nil, "cell", "create", small, "--replicas", "3")
	awaitLeader(small)
}
