package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The target cell has a copy of the usage from before the reset, which must not come back.
func TestQuotaResetDuringAMigration(t *testing.T) {
	simulated.Run(t, testQuotaResetDuringAMigration)
}

func testQuotaResetDuringAMigration(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1}, Tenants: []string{"acme"},
		Placed: map[string]string{"acme": "cell-a"},
	})
	c.CLI(nil, "tenant", "update", "acme", "--anywhere", "--quota", "jobs=5,per=month")
	submit := func(jobs int) {
		t.Helper()
		for range jobs {
			_, err := c.Client("acme").Submit(t.Context(), client.Job{
				Operation: operation, Delay: time.Hour,
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	submit(5)
	c.CLI(nil, "migrate", "start", "acme", "--to-cell", "cell-b", "--manual",
		"--canary-time", "10ms", "--canary-jobs", "0")
	newMigrator(t, c, "acme").awaitState(fairleadv1.MigrationState_MIGRATION_STATE_READY)
	c.CLI(nil, "quota", "reset", "acme", "--yes")
	submit(2)
	harness.Eventually(t, time.Minute, "both classes have switched", func() bool {
		_, _ = c.TryCLI(nil, "migrate", "switch", "acme") // fails while a switch is under way
		status := c.CLI(nil, "migrate", "status", "acme", "-o", "json")
		return strings.Contains(status, fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER.String())
	})
	submit(3)
	_, err := c.Client("acme").Submit(t.Context(), client.Job{Operation: operation})
	if err == nil || client.AsError(err).Limit != "quota" {
		t.Errorf("the sixth job after the reset: %v", err)
	}
}
