package cluster

import (
	"regexp"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// A change outlives the leader that accepted it, and the next leader's changes take effect. One
// agent of three accepts no change.
func TestControlPlaneIsReplicated(t *testing.T) {
	simulated.RunInSample(t, testControlPlaneIsReplicated)
}

func testControlPlaneIsReplicated(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 3, Cells: map[string]int{pool: 1}, Tenants: []string{"acme"},
	})
	first := c.MustLead("")
	c.CLI(nil, "tenant", "update", "acme", "--display-name", "Acme Corporation")
	first.Process.Kill()

	createTenant(t, c, "globex")
	if out := c.CLI(nil, "tenant", "get", "acme"); !strings.Contains(out, "Acme Corporation") {
		t.Errorf("the first leader's last change is lost:\n%s", out)
	}
	created := c.CLI(nil, "key", "create", "--tenant", "globex", "--scope", "submit,read")
	secret := regexp.MustCompile(`flk_[\w-]+`).FindString(created)
	c.Agent("gateway-1").Serves(client.Token(secret))

	second := c.MustLead("")
	for _, agent := range c.Agents("control") {
		if agent != first && agent != second {
			agent.Process.Kill()
		}
	}
	if _, err := c.TryCLI(nil, "tenant", "create", "hooli"); err == nil {
		t.Error("a leader without followers accepted a change")
	}

	first.Launch()
	createTenant(t, c, "hooli")
}
