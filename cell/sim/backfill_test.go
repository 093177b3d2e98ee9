package sim_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sim"
)

func TestBackfillForAllTenantsDelaysNoEverydayJob(t *testing.T) {
	text, err := os.ReadFile("testdata/backfill.yaml")
	if err != nil {
		t.Fatal(err)
	}

	waits := map[string][]time.Duration{}
	for _, r := range simulate(t, load(t, string(text)), sim.PolicyFairlead).Records {
		waits[r.Job.Cohort] = append(waits[r.Job.Cohort], r.Wait())
	}

	for cohort, limit := range map[string]time.Duration{
		"daily": 3 * time.Second, "backfill": 7 * time.Minute,
	} {
		sorted := slices.Sorted(slices.Values(waits[cohort]))
		p95 := sorted[len(sorted)*95/100]
		t.Logf("the cohort %s waits %v at p95", cohort, p95)
		if p95 > limit {
			t.Errorf("the cohort %s waits %v at p95, want at most %v", cohort, p95, limit)
		}
	}
}
