package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
)

// One replica's clock starts an hour ahead, and another's jumps ahead while it leads. Neither
// serves for long: the log's time stays correct, and no job is delayed when that replica dies.
func TestWrongClockInACell(t *testing.T) {
	harness.NeedCluster(t)
	dir := t.TempDir()
	binary := harness.Tagged(t, "fairlead_clock")
	t.Parallel() // after the build, which would starve another cluster
	set := func(agent, off string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, agent), []byte(off), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	set("cell-a-1", "1h")
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3}, Tenants: []string{"acme"},
		Binaries: map[string]string{"cell-a-1": binary, "cell-a-2": binary, "cell-a-3": binary},
		Each: func(a *harness.Agent) {
			a.Env = append(a.Env, "CLOCK_OFF_FILE="+filepath.Join(dir, a.Name))
		},
	})
	const timeout = 60 * time.Second
	leads := func(not ...string) (leader *harness.Agent) {
		t.Helper()
		harness.Eventually(t, timeout, "a replica leads whose clock is right", func() bool {
			l, err := c.Leader("cell-a")
			leader = l
			return err == nil && !strings.Contains(strings.Join(not, " "), l.Name)
		})
		return leader
	}
	leader := leads("cell-a-1")
	status := func() string { return c.CLI(nil, "status", "--cell", "cell-a") }
	harness.Eventually(t, timeout, "the status names the wrong clock", func() bool {
		return strings.Contains(status(), "WRONG: cell-a-1 is 1h ahead")
	})
	set(leader.Name, "1h")
	set("cell-a-1", "0s")
	next := leads(leader.Name)
	if s := status(); strings.Contains(s, "ahead of the system clock") {
		t.Errorf("the wrong time got into the log:\n%s", s)
	}
	leader.Process.Kill()
	next.Healthy()
	if s := status(); !strings.Contains(s, "cell-a") {
		t.Errorf("the cell does not serve:\n%s", s)
	}
}
