package cluster

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// A tenant that must leave its cell goes to the cell with less measured demand, although that cell
// has more tenants.
func TestPlacementFollowsDemand(t *testing.T) {
	simulated.RunInSample(t, testPlacementFollowsDemand)
}

func testPlacementFollowsDemand(t *testing.T) {
	const hour = 2 * time.Second
	p := startPopulation(t, harness.ClusterConfig{
		Cells:   map[string]int{"old": 1, "busy": 1, "calm": 1},
		Tenants: []string{"acme", "hooli", "shop-1", "shop-2"},
		Placed: map[string]string{
			"acme": "old", "hooli": "busy", "shop-1": "calm", "shop-2": "calm",
		},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_DEMAND_HOUR="+hour.String())
			}
		},
	})
	p.startWorker(16)
	p.keepSubmitting("acme", 10)
	p.keepSubmitting("hooli", 20)
	harness.Pause(t, 6*hour)

	p.run("tenant", "update", "acme", "--anywhere")
	scores := p.run("placement", "explain", "acme")
	p.run("cell", "evacuate", "old", "--yes")
	p.await("acme has moved", func() bool { return p.cell("old").GetTenants() == 0 })

	if p.cell("calm").GetTenants() != 3 {
		t.Errorf("acme is not in the calm cell:\n%s\n%s", p.run("cell", "list"), scores)
	}
}
