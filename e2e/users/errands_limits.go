package users

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// budget creates a budget for the operation of the same name, and returns a job of that operation.
func (e *errand) budget(name, limit string, units int32) client.Job {
	e.must(ensure(e.ctx, e.api.budgets.CreateBudget, &pb.CreateBudgetRequest{
		Id: name, Limit: limit, Operations: map[string]int32{name: units},
	}))
	e.sleep(promptly)
	return client.Job{Operation: name}
}

// paced expects that a limit on the starts in each period is kept, and mostly used.
func (e *errand) paced(jobs []*job, limit int, period time.Duration) {
	starts := allSucceed(jobs...)
	between(e, "the most starts in a period", busiest(starts, period), limit/2, limit)
	between(e, "the time for all starts", starts[len(starts)-1].Begin-starts[0].Begin,
		0, period*time.Duration(len(starts))*3/2/time.Duration(limit)+promptly)
}

func paceStarts(e *errand) {
	const period = 4 * time.Second
	e.staff("pace-even", "pace-unpaced", "pace-units", "pace-tenant")
	limited := e.neighbor("limited")
	limited.update(&pb.UpdateTenantRequest{
		Starts: &pb.StartRate{Jobs: 4, Per: durationpb.New(period)},
	})
	even, unpaced := e.budget("pace-even", "20/4s", 1), e.budget("pace-unpaced", "10/4s unpaced", 1)
	units := e.budget("pace-units", "20/4s", 2)
	own := e.budget("pace-tenant", "6/4s per tenant unpaced", 1)

	// Half of each limit is used early in a period, and a backlog arrives late in it. Retries take
	// units too.
	spread, double := e.submitMany(50, even), e.submitMany(25, units)
	bursts, perTenant := e.submitMany(5, unpaced), e.submitMany(3, own)
	capped := limited.submitMany(2, client.Job{})
	e.sleep(period * 3 / 5)
	bursts = append(bursts, e.submitMany(12, unpaced, fail, succeed)...)
	perTenant = append(perTenant, e.submitMany(15, own)...)
	capped = append(capped, limited.submitMany(10, client.Job{})...)

	e.paced(capped, 4, period)
	e.paced(spread, 20, period)
	e.paced(bursts, 10, period)
	e.paced(double, 10, period)
	e.paced(perTenant, 6, period)
	between(e, "the most starts in a quarter of the period", busiest(visitsOf(spread...), period/4),
		1, 10)
}

func holdConnections(e *errand) {
	e.staff("connect-pool")
	pool := e.budget("connect-pool", "6 connections", 1)
	atOnce := func(spec client.Job, n int) int {
		return peak(allSucceed(e.submitMany(n, spec, fail, take(2*time.Second))...))
	}

	// Another cell may keep a unit.
	between(e, "jobs at once on 6 connections", atOnce(pool, 12), 5, 6)
	named := client.Job{Budgets: map[string]int32{pool.Operation: 2}}
	between(e, "jobs at once that name 2 connections", atOnce(named, 6), 2, 3)

	e.must(ensure(e.ctx, e.api.budgets.UpdateBudget,
		&pb.UpdateBudgetRequest{Id: pool.Operation, Limit: new("3 connections")}))
	e.sleep(promptly)
	between(e, "jobs at once after a change to 3", atOnce(pool, 5), 2, 3)
}

// spendAllowances uses up budgets of a day, which outlast the upheaval and end by themselves.
func spendAllowances(e *errand) {
	e.staff("allow-tenant", "allow-reset", "allow-shared")
	other := e.neighbor("other")
	daily := e.budget("allow-tenant", "2/day per tenant unpaced", 1)
	forgiven := e.budget("allow-reset", "2/day per tenant unpaced", 1)
	e.budget("allow-key", "2/day per key unpaced", 1)
	shop := func(key string) client.Job {
		return client.Job{Budgets: map[string]int32{"allow-key/" + key: 1}}
	}
	for _, spec := range []client.Job{daily, forgiven, shop("a"), shop("b")} {
		allSucceed(e.submitMany(2, spec)...)
	}
	allSucceed(other.submitMany(2, daily)...)
	waiting, reset := []*job{e.submit(daily), e.submit(shop("a"))}, e.submit(forgiven)
	shared := e.submitMany(8, e.budget("allow-shared", "4/day unpaced", 1))
	shared[0].visit(1)
	e.sleep(2 * promptly)

	e.until(upheaval)
	between(e, "starts under a shared limit of 4", len(visitsOf(shared...)), 1, 4)
	reset.waitsFor(pb.WaitReason_WAIT_REASON_BUDGET)
	e.must(ensure(e.ctx, e.api.tenants.ResetQuota,
		&pb.ResetQuotaRequest{Id: e.tenant, Budget: forgiven.Operation}))
	reset.ends(ledger.Succeeded)

	e.until(hour23)
	waiting = append(waiting, e.submit(daily), e.submit(shop("b")))
	e.sleep(promptly)
	equal(e, "starts beyond the allowance of a day", len(visitsOf(waiting...)), 0)
	e.until(hour25)
	allSucceed(waiting...)
}

func meterTokens(e *errand) {
	e.staff("meter-tokens")
	spec := e.budget("meter-tokens", "100 tokens/h per tenant unpaced", 40)
	use := func(tokens float64) deed {
		return func(ctx context.Context, _ *worker.Task) error {
			return worker.Use(ctx, "tokens", tokens)
		}
	}

	// What a job did not use is returned, and what it used beyond its estimate counts.
	allSucceed(e.submitMany(5, spec, use(0))...)
	allSucceed(e.submit(spec, use(100)))
	spec.Budgets = map[string]int32{spec.Operation: 40}
	j := e.submit(spec)
	e.sleep(promptly)
	j.waitsFor(pb.WaitReason_WAIT_REASON_BUDGET)
	j.cancel()
}

func capRunningJobs(e *errand) {
	e.staff()
	atOnce := func(e *errand) int {
		background := client.Job{Class: cell.ClassBatch}
		return peak(allSucceed(slices.Concat(
			e.submitMany(4, client.Job{}, take(time.Second)),
			e.submitMany(4, background, take(time.Second)),
		)...))
	}
	e.must(ensure(e.ctx, e.api.plans.CreatePlan,
		&pb.CreatePlanRequest{Id: e.name, Settings: map[string]string{"running_max": "2"}}))

	e.update(&pb.UpdateTenantRequest{Plan: &e.name})
	equal(e, "jobs at once under the plan's cap", atOnce(e), 2)
	e.update(&pb.UpdateTenantRequest{RunningMax: new(int64(3))})
	equal(e, "jobs at once under an override", atOnce(e), 3)

	// A compute limit holds on average.
	limited := e.neighbor("limited")
	limited.update(&pb.UpdateTenantRequest{Limit: new(2.0)})
	allSucceed(limited.submit(client.Job{}, take(time.Second/2))) // the cell learns the run time
	runs := allSucceed(limited.submitMany(48, client.Job{}, take(time.Second/2))...)
	between(e, "the time for 24 slot-seconds under a limit of 2",
		runs[len(runs)-1].End-runs[0].Begin, 8*time.Second, 18*time.Second)

	release := make(chan struct{})
	holders := e.submitMany(3, client.Job{}, holdUntil(release))
	for _, j := range holders {
		j.visit(1)
	}
	next := e.submit(client.Job{})
	e.until(upheaval)
	next.waitsFor(pb.WaitReason_WAIT_REASON_RUNNING_CAP)
	close(release)
	next.ends(ledger.Succeeded)
}

// admits expects how many jobs are accepted before one reaches a limit.
func (e *errand) admits(want int, spec client.Job) {
	accepted := 0
	for ; accepted <= want; accepted++ {
		if r := e.try(spec); r.err != nil {
			r.rejected(e, client.ErrLimited)
			break
		}
	}
	equal(e, "accepted jobs", accepted, want)
}

func quotas(list ...string) *pb.UpdateTenantRequest {
	return &pb.UpdateTenantRequest{Quotas: &pb.QuotaList{Quotas: list}}
}

func rationJobs(e *errand) {
	const rare = "ration-rare"
	e.staff(rare)
	e.update(quotas("jobs=6,per=day", "jobs=1,per=day,operation="+rare))
	e.admits(1, client.Job{Operation: rare})

	// A repeat and a retry are not counted, and a cancellation refunds nothing.
	j := e.submit(client.Job{IdempotencyKey: "k", Delay: time.Hour})
	got(e.Submit(e.ctx, j.spec)).or(e)
	j.cancel()
	j.retry()
	e.submit(client.Job{Class: cell.ClassBatch})
	e.admits(3, client.Job{})
	used := map[string]int64{}
	for _, l := range got(e.Usage(e.ctx, "")).or(e).GetLimits() {
		used[l.GetQuota()] = l.GetUsed()
	}
	equal(e, "the usage of the quota", used["jobs=6,per=day"], 6)

	e.until(upheaval)
	e.admits(0, client.Job{})
	e.must(ensure(e.ctx, e.api.tenants.ResetQuota, &pb.ResetQuotaRequest{Id: e.tenant}))
	e.sleep(pollEvery)
	e.admits(6, client.Job{})

	e.until(hour25)
	e.admits(6, client.Job{})
}

func limitSubmissions(e *errand) {
	e.staff()
	later := client.Job{Delay: time.Hour}
	e.update(&pb.UpdateTenantRequest{BacklogJobsMax: new(int64(5))})
	first := e.submit(later)
	e.admits(4, later)
	e.admits(5, client.Job{Delay: time.Hour, Class: cell.ClassBatch})
	first.cancel()
	e.admits(1, later)

	large := client.Job{Delay: time.Hour, Payload: content("", "", 30_000)}
	bytes := e.neighbor("bytes")
	bytes.update(&pb.UpdateTenantRequest{BacklogBytesMax: new(int64(110_000))})
	bytes.admits(3, large)
	bytes.update(&pb.UpdateTenantRequest{Terms: map[string]int64{"payload_bytes_max": 20_000}})
	large.Class = cell.ClassBatch
	e.expect(bytes.try(large).err != nil, "a payload above the limit was accepted")

	rate := e.neighbor("rate")
	rate.update(&pb.UpdateTenantRequest{Terms: map[string]int64{"submit_rate": 2}})
	rate.admits(4, later)
	e.sleep(time.Second)
	rate.admits(2, later)
	e.sleep(5 * time.Second)
	rate.admits(4, later)

	lenient := e.neighbor("lenient")
	lenient.update(quotas("jobs=1,per=day,overflow=sideline", "jobs=1,per=month,mode=observe"))
	within, beyond := lenient.submit(client.Job{}), lenient.submit(client.Job{})
	equal(e, "jobs in the overflow queue", [2]bool{within.Sidelined, beyond.Sidelined},
		[2]bool{false, true})
	allSucceed(within, beyond)
}

func pauseJobs(e *errand) {
	const narrow, everywhere = "pause-narrow", "pause-everywhere"
	e.staff(narrow, everywhere)
	other := e.neighbor("other")
	pause := func(p *pb.PauseTenantRequest) {
		p.Id = e.tenant
		e.must(ensure(e.ctx, e.api.tenants.PauseTenant, p))
	}

	running := e.submit(client.Job{}, take(promptly))
	running.visit(1)
	pause(&pb.PauseTenantRequest{Refuse: true})
	e.expect(e.try(client.Job{}).err != nil, "a job was accepted that was to be rejected")
	equal(e, "runs of a job that began before the pause", len(allSucceed(running)), 1)
	e.must(ensure(e.ctx, e.api.tenants.ResumeTenant, &pb.ResumeTenantRequest{Id: e.tenant}))

	pause(&pb.PauseTenantRequest{Operation: narrow})
	pause(&pb.PauseTenantRequest{Class: pb.Class_CLASS_BATCH})
	e.must(ensure(e.ctx, e.api.tenants.PauseOperation,
		&pb.PauseOperationRequest{Operation: everywhere}))
	e.sleep(promptly)
	byOperation, byClass := e.submit(client.Job{Operation: narrow}),
		e.submit(client.Job{Class: cell.ClassBatch})
	byAll := []*job{
		e.submit(client.Job{Operation: everywhere}),
		other.submit(client.Job{Operation: everywhere}),
	}
	allSucceed(e.submit(client.Job{}), other.submit(client.Job{Operation: narrow}))

	e.until(upheaval)
	for _, j := range append(byAll, byOperation, byClass) {
		j.waitsFor(pb.WaitReason_WAIT_REASON_PAUSED)
	}
	e.must(ensure(e.ctx, e.api.tenants.ResumeTenant,
		&pb.ResumeTenantRequest{Id: e.tenant, Operation: narrow}))
	byOperation.ends(ledger.Succeeded)
	e.must(ensure(e.ctx, e.api.tenants.ResumeOperation,
		&pb.ResumeOperationRequest{Operation: everywhere}))
	allSucceed(byAll...)
	byClass.ran(0)
}
