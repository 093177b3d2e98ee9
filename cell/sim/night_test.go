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

func TestFanOutLetsABurstStartBesideOtherWorkers(t *testing.T) {
	for night, acme := range map[string]string{"batch": "interactive", "interactive": "batch"} {
		run := simulate(t, load(t, `
workers: [{slots: 30, operations: [digest, export]}, {slots: 60, operations: [resize]}]
cohorts:
  - {name: night, tenants: 900, class: `+night+`, operation: digest, arrivals: [{at: 0s}],
     service: {uniform: [500ms, 1s]}}
  - {name: acme, class: `+acme+`, operation: export, arrivals: [{at: 5s, jobs: 10}], service: 3s}
`), sim.PolicyFairlead)

		if wait := waitP95(run, "acme"); wait > time.Second {
			t.Errorf("acme's %s jobs wait %v", acme, wait)
		}
	}
}

// The everyday jobs pass the fan-out only once it is limited, which the flood must not prevent.
func TestEverydayJobsPassAFanOutBesideAFlood(t *testing.T) {
	for night, acme := range map[string]string{"batch": "interactive", "interactive": "batch"} {
		for _, begins := range []string{"5s", "20s"} {
			run := simulate(t, load(t, `
workers: [{slots: 30}]
cohorts:
  - {name: acme, class: `+acme+`, operation: export, arrivals: [{at: 1s, jobs: 900}],
     service: {uniform: [1s, 2s]}}
  - {name: night, tenants: 1200, class: `+night+`, operation: digest,
     arrivals: [{at: `+begins+`}], service: {uniform: [300ms, 700ms]}}
  - {name: shop, tenants: 20, class: `+night+`, operation: mail,
     arrivals: [{poisson: 0.1, until: 1m}], service: 100ms}
`), sim.PolicyFairlead)

			if wait := waitP95(run, "shop"); wait > 5*time.Second {
				t.Errorf("%s jobs wait %v for a fan-out at %s", night, wait, begins)
			}
		}
	}
}

func TestFloodGetsSlotsFromAFanOutThatCannotBeLimited(t *testing.T) {
	run := simulate(t, load(t, `
workers: [{slots: 30}]
cohorts:
  - {name: long, tenants: 6, operation: report, arrivals: [{at: 0s}], service: 1h}
  - {name: shop, class: interactive, arrivals: [{every: 1s, until: 1m}], service: 100ms}
  - {name: night, tenants: 2000, operation: digest, arrivals: [{at: 5s}],
     service: {uniform: [500ms, 1s]}}
  - {name: acme, class: interactive, operation: export, arrivals: [{at: 10s, jobs: 100}],
     service: 3s}
`), sim.PolicyFairlead)

	if wait := cohortValues(run, "acme", (*sim.Record).Wait)[7]; wait > 2*time.Second {
		t.Errorf("acme's eighth job waits %v", wait)
	}
}
