package tenancy

import (
	"testing"

	"pgregory.net/rapid"
)

// A field that is added to the policy has to become a setting, or be listed here.
func TestPlansCarryTheWholePolicy(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		plan := rapid.Make[TenantPolicy]().Draw(t, "plan")
		own := TenantPolicy{
			Tenant: plan.Tenant, Organization: plan.Organization, Groups: plan.Groups,
			Plan: plan.Plan, Pauses: plan.Pauses, DataKey: plan.DataKey, Epoch: plan.Epoch,
			QuotaResets: plan.QuotaResets, PlanSchedules: plan.PlanSchedules,
			PlanJoined: plan.PlanJoined, PredecessorEpoch: plan.PredecessorEpoch,
			Restore: plan.Restore,
		}
		if got := own.Inherit(&plan, 0); got != plan {
			t.Fatalf("inherits %+v", got)
		}
		overrides := Settings(rapid.Uint64().Draw(t, "overrides"))
		got := own.Inherit(&plan, overrides)
		if got.Differences(own)&overrides != 0 || got.Differences(plan)&^overrides != 0 {
			t.Fatalf("with %v overridden: %+v", overrides.Names(), got)
		}
	})
}

// Parsing a setting changes no other, and its printed form parses to the same value.
func FuzzSetting(f *testing.F) {
	for _, text := range []string{
		"", "0", "none", "7", "-1", "2.5", "1.5KiB", "1d12h", "2/120s", "max=6,extra=1", "99.9%,1m",
		"jobs=1, per=day cost=2,per=hour", "sideline", "warn", "quota,keys_max",
		"all", "Asia/Tokyo",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for s := range AllSettings.Each() {
			p, given, err := AllSettings.Parse(map[string]string{s.String(): text})
			if err != nil || p.Check() != nil {
				continue
			}
			again, _, err := AllSettings.Parse(given.Format(p))
			if err != nil || again != p || given != 1<<s || p.Custom()&^given != 0 {
				t.Errorf("%v: %q is %+v, and then %+v, %v", s, text, p, again, err)
			}
		}
	})
}
