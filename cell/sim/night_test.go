package sim_test

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/sim"
)

func TestNightlyFanOutLetsABurstStart(t *testing.T) {
	wait := waitP95(runFile(t, "night.yaml", ""), "acme")

	t.Logf("acme waits %v", wait)
	if wait > time.Second {
		t.Error("want at most a second")
	}
}

// Fewer tenants wait here than there are slots, but their jobs are long.
func TestSmallBatchFanOutLetsABurstStart(t *testing.T) {
	run := simulate(t, load(t, `
workers: [{slots: 30}]
cohorts:
  - {name: night, tenants: 58, class: batch, operation: digest, arrivals: [{at: 0s, jobs: 1}],
     service: {uniform: [1m, 20m]}}
  - {name: acme, operation: export, class: interactive, arrivals: [{at: 20s, jobs: 5}], service: 1h}
`), sim.PolicyFairlead)

	// Five slots are for acme, and the last one stays free.
	sixthEnd := cohortValues(run, "night", func(r *sim.Record) time.Duration { return r.End })[5]
	if wait := waitP95(run, "acme"); wait > sixthEnd {
		t.Errorf("acme waits %v, although six batch jobs had finished after %v", wait, sixthEnd)
	}
}

// The flood is refused the held slots, which must not close them to the other class's quiet tenants.
func TestQuietTenantsBorrowBesideAFlood(t *testing.T) {
	for flood, quiet := range map[string]string{"batch": "interactive", "interactive": "batch"} {
		run := simulate(t, load(t, `
workers: [{slots: 30}]
cohorts:
  - {name: before, tenants: 22, class: `+quiet+`, arrivals: [{at: 0s, jobs: 1}], service: 1h}
  - {name: flood, class: `+flood+`, arrivals: [{at: 10s, jobs: 100}], service: 1h}
  - {name: quiet, tenants: 4, class: `+quiet+`, arrivals: [{at: 1m, jobs: 1}], service: 100ms}
`), sim.PolicyFairlead)

		if wait := waitP95(run, "quiet"); wait > time.Second {
			t.Errorf("quiet %s jobs wait %v", quiet, wait)
		}
	}
}
