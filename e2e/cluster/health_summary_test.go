package cluster

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
)

func TestStatusNamesDeadAgentsAndSilentLeaders(t *testing.T) {
	harness.NeedCluster(t)
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 3, Cells: map[string]int{"cell-a": 3, "cell-b": 1},
	})
	sees := func(patterns ...string) {
		t.Helper()
		var out string
		defer func() { t.Log(out) }()
		harness.Eventually(t, time.Minute, "top says "+strings.Join(patterns, " and "), func() bool {
			harness.Pause(t, 500*time.Millisecond)
			out, _ = c.TryCLI(nil, "top")
			for _, pattern := range patterns {
				if !regexp.MustCompile(pattern).MatchString(out) {
					return false
				}
			}
			return true
		})
	}
	sees(`\A✓ `)
	control, replica := c.MustLead(""), c.MustLead("cell-a")
	control.Process.Kill()
	replica.Process.Kill()
	sees(`\A▲ 1 problem`, `Agents .*`+control.Name+`.* down`, `Agents .*`+replica.Name+`.* down`)
	control.Launch()
	replica.Launch()
	sees(`\A✓ `)

	c.MustLead("cell-b").Process.Kill()
	for _, a := range c.Agents("control")[:2] {
		a.Process.Kill()
	}
	sees(`\A\? 2 problems`, "cell-b does not respond", "control plane does not respond")
}
