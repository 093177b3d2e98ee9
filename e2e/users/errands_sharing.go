package users

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// compete gives three slots, which have no floor, to backlogs. It expects the percentage of the
// slot time that each gets.
func (e *errand) compete(backlogs map[string][]*job, percentages map[string]int) {
	const slots, period, margin = 3, 12 * time.Second, 8
	p := e.work(worker.Config{Slots: slots, Prefetch: -1})
	e.sleep(period)
	p.drain()
	e.sleep(drainTimeout)

	used, total := map[string]time.Duration{}, time.Duration(0)
	for name, jobs := range backlogs {
		for _, v := range visitsOf(jobs...) {
			used[name] += v.End - v.Begin
			total += v.End - v.Begin
		}
	}
	e.require(total > slots*period/2, "the slots worked for only %v in %v", total, period)
	for name, want := range percentages {
		between(e, "the percentage of "+name, int(100*used[name]/total), want-margin, want+margin)
	}
}

// backlog submits jobs of the given length that would fill three slots for ten seconds. Those that
// are left expire.
func (e *errand) backlog(length time.Duration) []*job {
	spec := client.Job{DeadlineAfter: 20 * time.Second}
	return e.submitMany(int(30*time.Second/length), spec, take(length))
}

const shareRun = time.Second / 4

func shareSlots(e *errand) {
	e.must(ensure(e.ctx, e.api.orgs.CreateOrganization, &pb.CreateOrganizationRequest{Id: e.name}))
	slow, left, right := e.neighbor("slow"), e.neighbor("left"), e.neighbor("right")
	left.update(&pb.UpdateTenantRequest{Organization: &e.name})
	right.update(&pb.UpdateTenantRequest{Organization: &e.name})
	e.update(&pb.UpdateTenantRequest{Weight: new(3.0)})

	e.compete(map[string][]*job{
		"a weight of 3":   e.backlog(shareRun),
		"longer jobs":     slow.backlog(2 * shareRun),
		"an organization": slices.Concat(left.backlog(shareRun), right.backlog(shareRun)),
	}, map[string]int{"a weight of 3": 60, "longer jobs": 20, "an organization": 20})
}

func reserveSlots(e *errand) {
	plain, idle := e.neighbor("plain"), e.neighbor("idle")
	idle.update(&pb.UpdateTenantRequest{Weight: new(0.0)})
	e.update(&pb.UpdateTenantRequest{ReservationInteractive: new(1.0)})

	e.compete(map[string][]*job{
		"a reservation": e.backlog(shareRun), "the defaults": plain.backlog(shareRun),
		"a weight of 0": idle.backlog(shareRun),
	}, map[string]int{"a reservation": 67, "the defaults": 33, "a weight of 0": 0})
}

// yieldSlot fills the slots with jobs that work in steps.
func yieldSlot(e *errand) {
	const slots, steps = 3, 40
	var done atomic.Int64
	e.work(worker.Config{Slots: slots})
	small := e.neighbor("small")
	exports := e.submitMany(slots, client.Job{Retry: tries(1)},
		iterate(steps, time.Second/2, &done))
	e.sleep(2 * promptly)

	j := small.submit(client.Job{})
	between(e, "the wait beside jobs that can yield", j.visit(1).Begin-j.sent, 0, 5*time.Second)
	allSucceed(exports...)
	equal(e, "completed steps", done.Load(), slots*steps)
}

// surviveOutage lets one tenant's provider reject every call for a while.
func surviveOutage(e *errand) {
	const outage, jobs = 12 * time.Second, 20
	e.staff()
	healthy := e.neighbor("healthy")
	end := e.Now() + outage
	call := func(context.Context, *worker.Task) error {
		if e.Now() < end {
			return worker.RetryAfter(errFailure, time.Second/2)
		}
		return nil
	}
	backlog := e.submitMany(jobs, client.Job{Retry: tries(3)}, call)

	e.sleep(outage / 2)
	j := healthy.submit(client.Job{})
	e.onTime("the start of another tenant's job", j.visit(1).Begin, j.sent)
	e.expect(e.problem(pb.ProblemKind_PROBLEM_KIND_THROTTLED, e.name) != nil,
		"no problem names the destination")

	// Without a pause, each job would call about once a second.
	between(e, "calls", len(allSucceed(backlog...)), 2*jobs, 4*jobs)
}

// surviveFlood lets the jobs of a backlog turn from short to endless.
func surviveFlood(e *errand) {
	const slots = 8
	e.work(worker.Config{Slots: slots})
	small := e.neighbor("small")
	ping := func(times int) {
		for range times {
			j := small.submit(client.Job{}, take(time.Second/2))
			e.onTime("the start of a small tenant's job", j.visit(1).Begin, j.sent)
			e.sleep(time.Second)
		}
	}
	e.sleep(promptly)
	ping(3)

	var endless atomic.Bool
	jobs := e.submitMany(200, client.Job{}, func(ctx context.Context, task *worker.Task) error {
		if endless.Load() {
			return hang(ctx, task)
		}
		return take(time.Second/5)(ctx, task)
	})
	ping(2)
	endless.Store(true)
	ping(4)
	between(e, "the slots of the backlog", peak(visitsOf(jobs...)), slots/2, slots-1)
	got(e.CancelAll(e.ctx, client.Filter{}, nil)).or(e)
}

// keepFloor lets a flood hang while the other tenants, who normally use six slots, take a break.
// The headroom alone would leave them four at most.
func keepFloor(e *errand) {
	const slots, load, run = 16, 6, 3 * time.Second
	e.work(worker.Config{Slots: slots})
	regulars := []*errand{e.neighbor("a"), e.neighbor("b"), e.neighbor("c")}
	round := func() {
		var jobs []*job
		for _, r := range regulars {
			jobs = append(jobs, r.submitMany(load/len(regulars), client.Job{}, take(run))...)
		}
		equal(e, "the other tenants' jobs at once", peak(allSucceed(jobs...)), load)
	}
	e.sleep(pollEvery)
	for range 6 {
		round()
	}

	flood := e.submitMany(4*slots, client.Job{}, hang)
	e.sleep(promptly)
	round()
	between(e, "the slots of the flood", len(visitsOf(flood...)), slots/2-1, slots-load)
	got(e.CancelAll(e.ctx, client.Filter{}, nil)).or(e)
}

// surviveTogether lets a provider reject five tenants with one job each.
func surviveTogether(e *errand) {
	e.staff()
	var tenants []*errand
	for i := range 5 {
		tenants = append(tenants, e.neighbor(strconv.Itoa(i)))
	}

	rejection := returns(worker.RetryAfter(errFailure, promptly))
	var jobs []*job
	for _, t := range tenants {
		jobs = append(jobs,
			t.submit(client.Job{Retry: tries(2)}, rejection, rejection, rejection, succeed))
	}
	jobs[0].visit(2)

	// Other tenants' rejections never repeat a job that has one attempt.
	e.submit(client.Job{Retry: tries(1)}, rejection, succeed).ends(ledger.Failed)
	allSucceed(jobs...)
}

// shareBudget lets two backlogs wait for a budget of which one has reserved half.
func shareBudget(e *errand) {
	const name, period = "apportion-sms", 10 * time.Second
	e.staff(name)
	other := e.neighbor("other")
	e.must(ensure(e.ctx, e.api.budgets.CreateBudget, &pb.CreateBudgetRequest{
		Id: name, Limit: "8/s", Operations: map[string]int32{name: 1},
		Reservations: map[string]int32{e.tenant: 4},
	}))
	e.sleep(promptly)

	spec := client.Job{Operation: name}
	theirs, ours := other.submitMany(50, spec), e.submitMany(80, spec)
	free := other.submit(client.Job{})
	e.onTime("the start of a job that needs no budget", free.visit(1).Begin, free.sent)
	e.sleep(period)
	reserved, rest := len(visitsOf(ours...)), len(visitsOf(theirs...))
	between(e, "the percentage with a reservation", 100*reserved/max(1, reserved+rest), 62, 88)

	e.must(ensure(e.ctx, e.api.budgets.DeleteBudget, &pb.DeleteBudgetRequest{Id: name}))
	deleted := e.Now()
	runs := allSucceed(append(theirs, ours...)...)
	between(e, "the last start without the budget", runs[len(runs)-1].Begin, 0, deleted+promptly)
}
