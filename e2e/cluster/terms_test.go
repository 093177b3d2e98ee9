package cluster

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// A cell stores its feature level and its tenants' limits. It serves and enforces them after it
// restarts without the control plane.
func TestTermsOutlastTheControlPlane(t *testing.T) {
	simulated.Run(t, testTermsOutlastTheControlPlane)
}

func testTermsOutlastTheControlPlane(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"},
	})
	c.CLI(nil, "tenant", "update", "acme", "--payload-bytes-max", "100")
	wantRejected := func(when string) {
		t.Helper()
		large := client.Job{Operation: "op", Payload: client.Bytes("text/plain", make([]byte, 101))}
		_, err := c.Client("acme").Submit(t.Context(), large)
		if err == nil || !strings.Contains(err.Error(), "the limit is 100 (payload_bytes_max)") {
			t.Errorf("%s: a payload above the tenant's limit gives %v", when, err)
		}
	}
	wantRejected("as it is set")
	c.MustLead("").Process.Kill()
	a := c.Agent("cell-a-1")
	a.Process.Terminate(drainTimeout)
	a.Launch()
	a.Healthy()
	wantRejected("without the control plane")
}
