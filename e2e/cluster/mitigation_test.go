package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

func TestNoCapIsOfferedThatStopsACustomersMail(t *testing.T) {
	simulated.Run(t, testNoCapIsOfferedThatStopsACustomersMail)
}

func testNoCapIsOfferedThatStopsACustomersMail(t *testing.T) {
	f := &busyFleet{Cluster: harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme", "bigbank"},
	})}
	t.Cleanup(f.running.Wait)
	f.addWorker(f.Agents("gateway")[0].Name, "--slots 8 --operation mail")

	for range 40 {
		f.CLI(f.keyOf("bigbank"), "job", "submit", "render", "--class", "batch",
			"--label", "echo_delay=40s")
	}
	for range 30 {
		f.submit("acme", "mail", 2, 2*time.Second)
		f.submit("bigbank", "mail", 1, 100*time.Millisecond)
		harness.Pause(t, time.Second)
	}

	out := f.run("incident")
	offered, withheld, _ := strings.Cut(out, "Ineffective or harmful")
	if strings.Contains(offered, "--running-max") ||
		!strings.Contains(withheld, "bigbank's other jobs") {
		t.Errorf("want the cap withheld because of bigbank's mail:\n%s", out)
	}

	f.run("explain mail")
	if out := f.run("status -o wide"); strings.Contains(out, "NOT_FOUND") {
		t.Errorf("explain has left a rejection:\n%s", out)
	}
}
