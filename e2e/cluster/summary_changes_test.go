package cluster

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

func TestStatusShowsRecentChanges(t *testing.T) { simulated.Run(t, testStatusShowsRecentChanges) }

func testStatusShowsRecentChanges(t *testing.T) {
	c := keyCluster{harness.StartCluster(t, harness.ClusterConfig{
		Control: 3, Gateways: 2, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme"},
	}), t}
	run := func(line string) string { return c.CLI(nil, strings.Fields(line)...) }
	want := func(line, pattern string) {
		t.Helper()
		if out := run(line); !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("%s does not match %q:\n%s", line, pattern, out)
		}
	}

	c.work(c.createKey("--scope work"), time.Minute)
	target := "cell-a"
	if strings.Contains(run("tenant get acme"), target) {
		target = "cell-b"
	}
	run("migrate start acme --wait --canary-jobs 0 --canary-time 0s --to-cell " + target)
	want("top -o json", `began to move acme from cell-. to `+target)
	want("top -o json", `the control plane switched the batch jobs of acme to `+target)

	id := regexp.MustCompile(`key_[\w-]+`).FindString(run("key create --scope work --description old"))
	run("key revoke " + id)
	want("top -o json", `revoked the key old`)

	run("tenant update acme --running-max 4")
	run("tenant update acme --running-max 1")
	c.must(c.submit(c.createKey("--scope submit --tenant acme"), 20))
	harness.Pause(t, 90*time.Second)

	const lowered = `At [\d:]+, the key .* changed running_max of acme from 4 to 1\.`
	want("status", lowered)
	want("explain tenant acme", `from\s+4\s+to\s+1\.`)

	// The followers have noted the changes too.
	c.MustLead("").Process.Kill()
	harness.Pause(t, 20*time.Second)
	want("status -o wide", lowered)

	run("tenant pause acme")
	harness.Pause(t, 20*time.Second)
	want("status", `At [\d:]+, the key .* paused the jobs of acme\.`)

	harness.Pause(t, 15*time.Minute)
	if out := run("status -o wide"); strings.Contains(out, "  At ") {
		t.Errorf("a change is shown after 15 minutes:\n%s", out)
	}
}
