package agent

import (
	"maps"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Jobs and API keys survive a restart.
func TestRestartLosesNothing(t *testing.T) {
	t.Parallel()
	d := startDev(t, nil)
	submitted, err := d.client("acme").Submit(t.Context(), client.Job{
		Operation: "echo", Payload: client.JSON(map[string]int{"n": 1}),
	})
	check(t, err)
	keys := d.keys

	d.restart()
	if !maps.Equal(d.keys, keys) {
		t.Fatal("the restart changed the API keys")
	}
	d.startEchoWorker()
	if job := d.wait(submitted.ID); job.GetResult().GetJson() != `{"n":1}` {
		t.Errorf("the result is not the payload: %v", job)
	}
}

// The policy file applies at every start, and a sample tenant that it omits gets the default.
func TestPolicyAppliesAtStart(t *testing.T) {
	t.Parallel()
	const text = `
cost: {unit: tokens}
organizations: [{id: group, reservation: {batch: 5}}]
tenants: [{id: alder, organization: group, reservation: {batch: 4}}]
default: {weight: 2, running_max: 3}
`
	setPolicy := func(cfg *Config, text string) {
		file, err := policy.Parse("policy.yaml", []byte(text))
		check(t, err)
		cfg.Leader.Sched, cfg.Leader.Costing = file.Sched, file.Costing
		cfg.Objects, cfg.SampleTenants = file.Objects, []string{"alder", "fir"}
	}
	d := startDev(t, func(cfg *Config) { setPolicy(cfg, text) })
	expect := func(groupReservation, alderReservation, defaultWeight float64) {
		t.Helper()
		alder, err := d.tenants().ExplainTenant(t.Context(),
			&fairleadv1.ExplainTenantRequest{Id: "alder"})
		check(t, err)
		group, tenant := alder.GetOrganization(), alder.GetTenant()
		if group.GetId() != "group" || group.GetReservationBatch() != groupReservation {
			t.Errorf("organization = %v, want group with reservation %v", group, groupReservation)
		}
		if tenant.GetOrganization() != "group" || tenant.GetReservationBatch() != alderReservation {
			t.Errorf("alder = %v, want it in group with reservation %v", tenant, alderReservation)
		}
		if unit := alder.GetCostUnit(); unit != "tokens" {
			t.Errorf("cost unit = %s, want tokens", unit)
		}
		fir, err := d.tenants().GetTenant(t.Context(), &fairleadv1.GetTenantRequest{Id: "fir"})
		check(t, err)
		if got := fir.GetTenant(); got.GetWeight() != defaultWeight || got.GetRunningMax() != 3 {
			t.Errorf("fir = %v, want weight %v and running_max 3", got, defaultWeight)
		}
	}
	expect(5, 4, 2)

	edit := strings.NewReplacer(
		"batch: 5", "batch: 2", "batch: 4", "batch: 1", "weight: 2", "weight: 9",
	)
	setPolicy(&d.cfg, edit.Replace(text))
	d.restart()
	expect(2, 1, 9)
}
