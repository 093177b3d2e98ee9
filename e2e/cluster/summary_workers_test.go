package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

func TestStoppedWorkersAreAConditionOnlyOnceJobsWait(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		s, _ := day{deploy: nobodyIsAwake}.start(t)
		harness.Pause(t, 20*time.Second)
		stop := s.addWorker(4, "invoice", "report")
		harness.Pause(t, 20*time.Second)
		stop()
		harness.Pause(t, 15*time.Second)

		const fall, advice = "slots, down from at least", "start the missing ones"
		s.CLI(nil, "status", "--check")
		if out := s.run("status"); !strings.Contains(out, fall) || strings.Contains(out, advice) {
			t.Errorf("on a calm day:\n%s", out)
		}

		beginImport(s)
		harness.Pause(t, 90*time.Second)
		s.CLI(nil, "status", "--check")
		if out := s.run("status"); !strings.Contains(out, advice) {
			t.Errorf("during an import:\n%s", out)
		}
	})
}

func TestAMisspellingIsSuspectedWhenSeveralTenantsShareIt(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		s, _ := day{deploy: nobodyIsAwake}.start(t)
		for _, tenant := range []string{"acme", "globex"} {
			s.submit(tenant, func(in *invoice) { in.Operation = "pfd" })
		}
		harness.Pause(t, time.Minute)

		if out := s.run("status"); !strings.Contains(out, "check its name for a misspelling") {
			t.Errorf("there is no hint:\n%s", out)
		}
	})
}
