package cluster

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// The plan describes the move that follows, and the way back opens at the announced time.
func TestAdviceOnAMoveHolds(t *testing.T) { simulated.Run(t, testAdviceOnAMoveHolds) }

func testAdviceOnAMoveHolds(t *testing.T) {
	c := startFilledPool(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, dedicated: 1}, Dedicated: []string{dedicated},
		Env: []string{"FAIRLEAD_AGENT_WIPE_DELAY=1m"},
	}, 1)
	admin := c.ClientConfig("admin")
	there := " t00 --canary-time 1s --to-cell " + dedicated
	back := " t00 --to-cell " + pool

	// The source waits before a wipe only if it has data of the tenant.
	startEchoWorker(t, c)
	if _, err := c.Client("t00").Submit(t.Context(), echoJob(cell.ClassBatch)); err != nil {
		t.Fatal(err)
	}
	harness.Pause(t, 5*time.Second)

	plan := runAdmin(t, admin, "migrate plan"+there, "monitor for about 1.0s or longer", succeeded)
	steps := regexp.MustCompile(`(?m)^ +\d+\. `).FindAllString(plan, -1)
	if len(steps) != 6 || strings.Count(plan, "To undo") != 1 {
		t.Errorf("want six steps and one way to undo them:\n%s", plan)
	}
	wide := runAdmin(t, admin, "migrate plan -o wide"+there, " 18. ", succeeded)
	if strings.Contains(wide, "no return") || strings.Contains(wide, "no longer be undone") {
		t.Errorf("the plan calls a reversible step final:\n%s", wide)
	}

	runAdmin(t, admin, "migrate start --wait"+there, "6/6 ", succeeded)
	runAdmin(t, admin, "migrate plan"+back, "migrate reverse to return to "+pool)
	runAdmin(t, admin, "migrate complete t00 --yes", succeeded)
	due := time.Now().Add(time.Minute)
	harness.Pause(t, 20*time.Second)
	runAdmin(t, admin, "migrate reverse t00 --yes", "it was completed")
	runAdmin(t, admin, "migrate status t00", "(automatic)")

	for _, command := range []string{"migrate plan", "migrate start"} {
		said := runAdmin(t, admin, command+back, "agent.wipe-delay")
		stamp := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]+Z`).FindString(said)
		if at, err := time.Parse(time.RFC3339, stamp); err != nil || at.Sub(due).Abs() > 5*time.Second {
			t.Errorf("%s does not name the time %v:\n%s", command, due, said)
		}
	}

	harness.Pause(t, time.Until(due)+10*time.Second)
	runAdmin(t, admin, "migrate start"+back, succeeded)
}
