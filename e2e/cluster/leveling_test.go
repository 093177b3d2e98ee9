package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// The usage of a rate stays in the cell that a tenant leaves, and its new cell takes that usage for
// other tenants'. So others fill an empty cell, and the budget's only user blames none of them.
func TestLevelingLeavesABudgetsMainUser(t *testing.T) {
	simulated.Run(t, testLevelingLeavesABudgetsMainUser)
}

func testLevelingLeavesABudgetsMainUser(t *testing.T) {
	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1}, Standbys: 1, Tenants: []string{"acme", "globex"},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_DEMAND_HOUR=5s")
			} else if a.Role != launch.RoleGateway { // the standby needs the cell's limits
				a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_PAYLOAD_BYTES_MAX=1KiB")
			}
		},
	})
	p.run("cluster", "autopilot", "on")
	p.run("budget", "create", "sms", "--shared-limit", "4/1h unpaced", "--operation", "long")
	p.signUp(6)
	p.startWorker(16)
	p.submit("acme", "long", 4)
	p.keepSubmitting("globex", 1)
	harness.Pause(t, 3*time.Minute) // over a day of demand

	p.run("cell", "create", "cell-b", "--from-standby", "--replicas", "1")
	p.await("the new cell has filled", func() bool { return p.cell("cell-b").GetTenants() >= 3 })

	p.submit("acme", "long", 1)
	harness.Pause(t, 20*time.Second)
	p.wantOutput("explain acme", "budget")
	if top := p.run("top"); strings.Contains(top, "other tenants") {
		t.Errorf("other tenants are blamed for a budget that only acme uses:\n%s", top)
	}
}

// A cell with other limits could reject the jobs that a tenant has always submitted.
func TestLevelingAvoidsCellsWithOtherLimits(t *testing.T) {
	simulated.Run(t, testLevelingAvoidsCellsWithOtherLimits)
}

func testLevelingAvoidsCellsWithOtherLimits(t *testing.T) {
	limits := map[string]string{
		"payloads": "PAYLOAD_BYTES_MAX=1KiB",
		"webhooks": "CALLBACK_DENY_NETWORKS=192.0.2.0/24",
		"larger":   "BACKLOG_JOBS_MAX=3000000",
	}
	p := startPopulation(t, harness.ClusterConfig{
		Cells:   map[string]int{"first": 1, "payloads": 1, "webhooks": 1, "larger": 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": "first"},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_DEMAND_HOUR=5s")
			} else if limit := limits[a.Cell]; limit != "" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_"+limit)
			}
		},
	})
	p.run("cluster", "autopilot", "on")
	p.startWorker(16)
	p.run("cell", "cordon", "payloads", "webhooks", "larger")
	p.signUp(15)
	p.run("cell", "uncordon", "payloads", "webhooks", "larger")

	p.await("the larger cell fills", func() bool { return p.cell("larger").GetTenants() >= 3 })
	harness.Pause(t, time.Minute)
	for _, name := range []string{"payloads", "webhooks"} {
		if moved := p.cell(name).GetTenants(); moved > 0 {
			t.Errorf("%d tenants moved to the cell with other limits on %s", moved, name)
		}
	}
	p.wantOutput("placement plan", "other limits")
}
