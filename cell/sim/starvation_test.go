package sim_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sim"
)

// Quiet tenants with long jobs fill most of the pool, and many backlogs wait for the rest.
func TestBacklogsUseTheSlotsThatLongJobsLeave(t *testing.T) {
	text, err := os.ReadFile("testdata/starved.yaml")
	if err != nil {
		t.Fatal(err)
	}

	waits := map[string][]time.Duration{}
	for _, r := range simulate(t, load(t, string(text)), sim.PolicyFairlead).Records {
		waits[r.Job.Cohort] = append(waits[r.Job.Cohort], r.Wait())
	}

	for cohort, limit := range map[string]time.Duration{
		"thumbnails": 15 * time.Minute, "everyday": 10 * time.Second,
	} {
		sorted := slices.Sorted(slices.Values(waits[cohort]))
		p95 := sorted[len(sorted)*95/100]
		t.Logf("the %s wait %v at p95", cohort, p95)
		if p95 > limit {
			t.Errorf("the %s wait %v at p95, want at most %v", cohort, p95, limit)
		}
	}
}
