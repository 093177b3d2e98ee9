package cluster

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestADroppedOperationIsNamed(t *testing.T) {
	simulated.Run(t, day{
		says: "They wait for a slot of the workers that run report",
		begin: func(s *stage) {
			for _, tenant := range stageTenants[:3] {
				s.every(2*time.Second, func() {
					s.submit(tenant, func(in *invoice) { in.Operation, in.takes = "report", time.Second })
				})
			}
			harness.Pause(s.t, time.Minute)

			s.addWorker(stageSlots-1, "invoice")
			s.addWorker(1, "invoice", "report")
			s.stopWorker()
		},
		check: func(s *stage) {
			harness.Pause(s.t, time.Minute)
			if out := s.run("explain"); !strings.Contains(out, "workers that run report") {
				s.t.Errorf("explain does not name the operation:\n%s", out)
			}
		},
	}.playUntilRed)
}

func TestAJobThatEnqueuesItselfIsItsTenantsVolume(t *testing.T) {
	simulated.Run(t, day{
		says: "except for hooli", lasts: 2 * time.Minute,
		begin: func(s *stage) {
			var again func()
			again = func() { s.submit("hooli", func(in *invoice) { in.then = again }) }
			harness.Pause(s.t, time.Minute)
			s.every(2*time.Second, again)
		},
	}.playHealthy)
}

func TestAPacedBatchIsAWarningThatOnCallCanExplain(t *testing.T) {
	simulated.Run(t, day{
		says: "for the budget digests",
		begin: func(s *stage) {
			s.run("budget create digests --shared-limit 1 --operation report")
			harness.Pause(s.t, calmFor)
			s.burst(12, pb.Class_CLASS_BATCH, stageTenants...)
		},
		check: func(s *stage) {
			if out := s.run("status -o json"); strings.Contains(out, problem.Critical.String()) {
				s.t.Errorf("the batch pages:\n%s", out)
			}

			onCall := []string{"FAIRLEAD_TOKEN=" + s.createKey("--scope operate"), "FAIRLEAD_TOKEN_FILE="}
			s.CLI(onCall, "budget", "get", "digests") // the status suggests it
			if out := s.CLI(onCall, "explain", "digests"); !strings.Contains(out, "(budget") {
				s.t.Errorf("the budget is not explained:\n%s", out)
			}
		},
	}.playUntilRed)
}

func TestSeedingCausesNoRejections(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		c := harness.StartCluster(t, harness.ClusterConfig{
			Control: 1, Cells: map[string]int{"cell-a": 1},
		})
		harness.Pause(t, 11*time.Minute) // until the harness's own probes have expired

		c.CLI(nil, "cluster", "seed", "--tenant", "acme", "--tenant", "globex",
			"--keys-dir", filepath.Join(t.TempDir(), "keys"))
		if out := c.CLI(nil, "status", "-o", "wide"); strings.Contains(out, "REJECTED") {
			t.Errorf("the status lists rejections:\n%s", out)
		}
	})
}
