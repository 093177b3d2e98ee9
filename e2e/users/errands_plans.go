package users

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// spendRates uses up limits that refill too slowly for the upheaval to explain a change.
func spendRates(e *errand) {
	e.staff()
	e.subscribe("submit_rate", "4/h", "submit_burst", "4", "starts", "2/1h")
	allSucceed(e.submitMany(2, client.Job{})...)
	waiting := e.submit(client.Job{})
	e.admits(1, client.Job{})
	e.sleep(promptly)

	e.until(upheaval)
	e.admits(0, client.Job{})
	waiting.waitsFor(pb.WaitReason_WAIT_REASON_START_RATE)

	e.until(hour23)
	waiting.ends(ledger.Succeeded)
	e.admits(4, client.Job{Delay: 20 * day})
}

// changePlans follows one setting through a plan, an override and a restart of the control plane.
func changePlans(e *errand) {
	const setting = "backlog_jobs_max"
	later := client.Job{Delay: 20 * day}
	customer := e.neighbor("customer").subscribe(setting, "1")
	plan := customer.tenant
	raise := func(limit string, dryRun bool) {
		e.must(ensure(e.ctx, e.api.plans.UpdatePlan,
			&pb.UpdatePlanRequest{Id: plan, Settings: labels(setting, limit), DryRun: dryRun}))
		e.sleep(promptly)
	}
	raise("2", false)
	raise("9", true)
	customer.admits(2, later)
	e.expect(ensure(e.ctx, e.api.plans.DeletePlan, &pb.DeletePlanRequest{Id: plan}) != nil,
		"a plan in use was deleted")

	customer.update(&pb.UpdateTenantRequest{BacklogJobsMax: new(int64(3))})
	raise("5", false)
	billing := newAPI(e.dial(e.newKey("", pb.Scope_SCOPE_PROVISION), "")).tenants
	for _, id := range []string{"standard", plan} {
		request := &pb.UpdateTenantRequest{Id: customer.tenant, Plan: &id}
		seen := got(billing.UpdateTenant(e.ctx, request)).or(e).GetTenant()
		equal(e, "a setting that the billing service sees", seen.GetBacklogJobsMax(), 0)
	}
	got(billing.UpdateTenant(e.ctx, &pb.UpdateTenantRequest{
		Id: customer.tenant, Plan: &plan, Weight: new(9.0),
	})).rejected(e, client.ErrDenied)

	reading := &pb.CreateKeyRequest{Tenant: customer.tenant, Scopes: scopes(scopeRead)}
	valid, _ := customer.with(reading)
	revoked, key := customer.with(reading)
	e.must(ensure(e.ctx, e.api.keys.RevokeKey, &pb.RevokeKeyRequest{Id: key.GetKey().GetId()}))

	e.until(upheaval)
	got(valid.Usage(e.ctx, "")).or(e)
	got(revoked.Usage(e.ctx, "")).rejected(e, client.ErrUnauthenticated)
	customer.admits(1, later)
	customer.update(&pb.UpdateTenantRequest{Inherit: []string{setting}})
	customer.admits(2, later)
}

// restrictTenants tries the settings that no other errand has.
func restrictTenants(e *errand) {
	e.staff()
	later := client.Job{Delay: 20 * day}

	e.update(quotas("jobs=4,per=day,warn=50%"))
	equal(e, "an early warning", e.submit(later).QuotaWarning, "")
	e.submit(later)
	e.expect(e.submit(later).QuotaWarning != "", "no warning says that the quota runs out")
	e.update(quotas("jobs=5,per=day"))
	e.admits(2, later)
	limit := client.AsError(e.try(later).err)
	e.expect(limit != nil && limit.Reason == "QUOTA" && limit.RetryAfter > 0 && !limit.Unknown,
		"the rejection is %+v", limit)
	e.update(quotas("bytes=25000,per=day"))
	large := client.Job{Delay: 20 * day, Payload: content("", "", 10_000), Sequence: "s"}
	e.admits(2, large)

	// A job that fits must not pass an earlier one of its sequence that was rejected.
	results := submitAtOnce(e.ctx, e.hasty,
		[]client.Job{e.draft(large).spec, e.draft(client.Job{Sequence: "s"}).spec})
	e.expect(results[1].Err != nil, "a job passed a rejected one of its sequence")

	observed := e.neighbor("observed").subscribe("backlog_jobs_max", "1", "observe", "all")
	observed.submitMany(3, later)

	const monthly = "jobs=9,per=month,zone=Asia/Tokyo"
	billed := e.neighbor("billed").subscribe("billing_day", "20")
	billed.update(quotas(monthly))
	billed.submit(later)
	resets := map[string]string{}
	for _, l := range got(billed.Usage(e.ctx, "")).or(e).GetLimits() {
		resets[l.GetQuota()] = l.GetResetTime().AsTime().Format("02 15:04")
	}
	equal(e, "the end of the billing month in UTC", resets[monthly], "19 15:00")

	e.budget("restrict-premium", "100/s", 1)
	basic := e.neighbor("basic").subscribe(
		"budgets", "none", "retention", "1h", "schedules_max", "1", "operations_max", "1")
	e.expect(basic.try(client.Job{Budgets: map[string]int32{"restrict-premium": 1}}).err != nil,
		"a job named a budget that its plan lacks")
	done := basic.submit(client.Job{Retention: 2 * day})
	basic.submit(later)
	basic.try(client.Job{Operation: "restrict-second"}).rejected(e, client.ErrLimited)
	j := basic.schedule(client.Schedule{ID: "first", Cron: "@yearly"})
	got(basic.CreateSchedule(e.ctx, client.Schedule{ID: "second", Cron: "@yearly", Job: j.spec})).
		rejected(e, client.ErrLimited)

	// An organization's limit holds for its tenants together.
	e.must(ensure(e.ctx, e.api.orgs.CreateOrganization,
		&pb.CreateOrganizationRequest{Id: e.name, Limit: 2}))
	members := []*errand{e.neighbor("left"), e.neighbor("right")}
	for _, m := range members {
		m.update(&pb.UpdateTenantRequest{Organization: &e.name})
		allSucceed(m.submit(client.Job{}, take(time.Second))) // the cell learns the run time
	}
	runs := allSucceed(slices.Concat(members[0].submitMany(12, client.Job{}, take(time.Second)),
		members[1].submitMany(12, client.Job{}, take(time.Second)))...)
	between(e, "the time for 24 slot-seconds under a limit of 2",
		runs[len(runs)-1].End-runs[0].Begin, 8*time.Second, 18*time.Second)

	e.until(hour23)
	done.is(ledger.Missing)
}
