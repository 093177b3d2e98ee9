package cluster

import (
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
				c.CLI(nil, "cell", "create", pool)
				harness.Pause(t, pause)

				if out := c.CLI(nil, "tenant", "create", "acme"); !strings.Contains(out, pool) {
					t.Errorf("the tenant is not in %s:\n%s", pool, out)
				}
			})
		})
	}
}

func TestACellThatLacksAgentsSaysSo(t *testing.T) { simulated.Run(t, testMissingAgents) }

func testMissingAgents(t *testing.T) {
	const lacks = pool + " lacks 2 of its 3 agents"
	c := startWithoutCells(t, map[string]int{pool: 1})
	admin := c.ClientConfig("admin")
	harness.Pause(t, 5*time.Second) // for the agent to register

	runAdmin(t, admin, "cell create "+pool, lacks, "fairlead cell delete "+pool, "--replicas 1",
		succeeded)
	for _, command := range []string{"cell get " + pool, "cell list", "status"} {
		runAdmin(t, admin, command, lacks)
	}
	runAdmin(t, admin, "tenant create acme", "fairlead cell get "+pool)

	// The advice works without a restart of the agent.
	c.CLI(nil, "cell", "delete", pool, "--yes")
	c.CLI(nil, "cell", "create", pool, "--replicas", "1")
	if out := c.CLI(nil, "tenant", "create", "globex"); !strings.Contains(out, pool) {
		t.Errorf("the tenant is not in %s:\n%s", pool, out)
	}

	// Beside a cell that serves, it is only a note.
	runAdmin(t, admin, "cell create cell-new", succeeded)
	runAdmin(t, admin, "status", "cell-new lacks 3 of its 3 agents", succeeded)
}
