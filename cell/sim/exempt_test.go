package sim_test

import (
	"os"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sim"
)

// runFile simulates a scenario in testdata, with some further keys.
func runFile(t *testing.T, name, keys string) *sim.Run {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return simulate(t, load(t, string(text)+keys), sim.PolicyFairlead)
}

// waitP95 returns the p95 wait of a cohort's completed jobs.
func waitP95(run *sim.Run, cohort string) time.Duration {
	waits := cohortValues(run, cohort, (*sim.Record).Wait)
	return waits[len(waits)*95/100]
}

func TestExemptLongReportsLetNoJobExpire(t *testing.T) {
	expired := func(keys string) (jobs int) {
		for _, r := range runFile(t, "long-reports.yaml", keys).Records {
			if r.State == sim.StateExpired {
				jobs++
			}
		}
		return jobs
	}

	limited, exempt := expired(""), expired("policy: {exempt_operations: [report]}")
	if limited == 0 || exempt > 0 {
		t.Errorf("%d jobs expire with the limit and %d without, want some and none", limited, exempt)
	}
}

func TestExemptOperationRecoversWithItsProvider(t *testing.T) {
	run := runFile(t, "provider-recovers.yaml", "policy: {exempt_operations: [sms]}")

	wait := waitP95(run, "later")
	t.Logf("the jobs after the outage wait %v at p95", wait)
	if wait >= 10*time.Second {
		t.Error("want under 10s")
	}
}
