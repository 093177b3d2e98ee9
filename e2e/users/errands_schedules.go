package users

import (
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// schedule creates a schedule. The job that it returns has the runs of all its jobs.
func (e *errand) schedule(s client.Schedule, deeds ...deed) *job {
	j := e.draft(s.Job, deeds...)
	s.Job = j.spec
	got(e.CreateSchedule(e.ctx, s)).or(e)
	return j
}

// fireTimes returns the fire times of a schedule's runs, in order.
func (j *job) fireTimes() []time.Duration {
	var times []time.Duration
	for _, v := range j.visits() {
		at := got(time.Parse(time.RFC3339, v.task.Labels[labelFireTime])).or(j.errand)
		times = append(times, j.errand.At(at))
	}
	slices.Sort(times)
	return times
}

func manageSchedule(e *errand) {
	e.staff()
	now := time.Now().Truncate(time.Second)
	const every = "@every 2s"
	single := e.schedule(client.Schedule{ID: "single", At: now.Add(5 * time.Second)})
	bounded := e.schedule(client.Schedule{
		ID: "bounded", Cron: every, Start: now.Add(4 * time.Second), End: now.Add(9 * time.Second),
	})
	j := e.schedule(client.Schedule{ID: "s", Cron: every, CatchUp: pb.CatchUp_CATCH_UP_ALL})
	runsIn := func(d time.Duration) int {
		e.sleep(pollEvery / 2) // a job may be on its way
		before := len(j.visits())
		e.sleep(d)
		return len(j.visits()) - before
	}
	between(e, "runs in 6 s", runsIn(6*time.Second), 2, 4)

	got(e.PauseSchedule(e.ctx, "s")).or(e)
	paused := e.Now()
	equal(e, "runs during a pause", runsIn(5*time.Second), 0)
	resumed := e.Now()
	got(e.ResumeSchedule(e.ctx, "s")).or(e)
	between(e, "runs in 4 s", runsIn(4*time.Second), 1, 3)
	for _, at := range j.fireTimes() {
		e.expect(at <= paused || at >= resumed, "a fire time of the pause was caught up")
	}

	// Tokyo is nine hours ahead of UTC all year.
	daily := client.Schedule{ID: "s", Cron: "15 3 * * *", TimeZone: "Asia/Tokyo", Job: j.spec}
	next := got(e.UpdateSchedule(e.ctx, daily)).or(e).GetStatus().GetNextTimes()
	e.expect(len(next) > 0 && next[0].AsTime().Format(time.TimeOnly) == "18:15:00",
		"the next fire times are %v", next)
	equal(e, "runs after a change of the times", runsIn(4*time.Second), 0)
	extra := &job{errand: e}
	extra.ID = got(e.RunSchedule(e.ctx, "s", false)).or(e)
	equal(e, "the schedule of an extra run",
		extra.ends(ledger.Succeeded).GetLabels()[labelSchedule], "s")

	// Berlin skips 02:30 on the first of these days, and has it twice on the second.
	daily.Cron, daily.TimeZone = "30 2 * * *", "Europe/Berlin"
	for date, want := range map[string]string{
		"2040-03-25": "25 01:00, 26 00:30", "2040-10-28": "28 00:30, 29 01:30",
	} {
		daily.Start = got(time.Parse(time.DateOnly, date)).or(e)
		next = got(e.UpdateSchedule(e.ctx, daily)).or(e).GetStatus().GetNextTimes()
		e.require(len(next) > 1, "the next fire times are %v", next)
		equal(e, "the fire times in UTC",
			next[0].AsTime().Format("02 15:04, ")+next[1].AsTime().Format("02 15:04"), want)
	}

	e.must(e.DeleteSchedule(e.ctx, "s"))
	got(e.GetSchedule(e.ctx, "s")).rejected(e, client.ErrNotFound)
	single.ran(1)
	e.onTime("a single run", single.visit(1).Begin, e.At(now)+5*time.Second)
	between(e, "runs between a start and an end", len(bounded.visits()), 2, 3)
	for _, at := range bounded.fireTimes() {
		between(e, "a bounded fire time", at-e.At(now), 4*time.Second, 9*time.Second)
	}
}

func followPlanSchedule(e *errand) {
	e.staff()
	j := e.draft(client.Job{})
	e.must(ensure(e.ctx, e.api.plans.CreatePlan, &pb.CreatePlanRequest{Id: e.name}))
	e.must(ensure(e.ctx, e.api.plans.CreatePlanSchedule, &pb.CreatePlanScheduleRequest{
		Plan: e.name, Id: "s", Spec: &pb.ScheduleSpec{
			Cron: "@every 2s",
			Job:  &pb.JobSpec{Operation: e.name, Payload: got(j.spec.Payload.Proto()).or(e)},
		},
	}))
	e.sleep(2 * promptly)
	j.ran(0)

	e.update(&pb.UpdateTenantRequest{Plan: &e.name})
	equal(e, "the tenant of a plan's job", j.visit(2).task.Tenant, e.tenant)
	e.expect(e.DeleteSchedule(e.ctx, "plan/s") != nil, "a tenant deleted its plan's schedule")

	e.must(ensure(e.ctx, e.api.tenants.PauseTenant, &pb.PauseTenantRequest{Id: e.tenant}))
	submitted := got(e.Count(e.ctx, client.Filter{})).or(e)
	e.sleep(2 * promptly)
	equal(e, "jobs of a paused tenant", got(e.Count(e.ctx, client.Filter{})).or(e), submitted)
	e.must(ensure(e.ctx, e.api.tenants.ResumeTenant, &pb.ResumeTenantRequest{Id: e.tenant}))

	e.update(&pb.UpdateTenantRequest{Plan: new("")})
	runs := len(j.visits())
	e.sleep(2 * promptly)
	j.ran(runs)
}

// overlapSchedules gives each policy a job that outlasts two fire times.
func overlapSchedules(e *errand) {
	e.staff()
	const every, length = 4 * time.Second, 9 * time.Second
	start := func(policy pb.Overlap) *job {
		return e.schedule(client.Schedule{
			ID: policy.String(), Cron: "@every " + every.String(), Overlap: policy,
		}, take(length))
	}
	skip, queue := start(pb.Overlap_OVERLAP_UNSPECIFIED), start(pb.Overlap_OVERLAP_QUEUE)
	allow, replace := start(pb.Overlap_OVERLAP_ALLOW), start(pb.Overlap_OVERLAP_CANCEL)

	skip.visit(2)
	equal(e, "the interval with skip", skip.fireTimes()[1]-skip.fireTimes()[0], 3*every)
	e.onTime("the second run with queue", queue.visit(2).Begin, queue.end(1))
	equal(e, "runs at once with allow", peak(allow.visits()), 3)
	equal(e, "runs at once with cancel", peak(replace.visits()), 1)
	first := &job{errand: e}
	first.ID = replace.visit(1).task.ID
	first.is(ledger.Cancelled)

	for s, err := range e.ListSchedules(e.ctx) {
		e.must(e.DeleteSchedule(e.ctx, got(s, err).or(e).GetId()))
	}
}

// backfillSchedule fills the gap of a pause after the upheaval, and no other fire time.
func backfillSchedule(e *errand) {
	e.staff()
	const every, fireTimes = 2 * time.Second, 5
	start := time.Now().Truncate(every).Add(every)
	period := client.Backfill{Start: start, End: start.Add(fireTimes*every - time.Second)}
	s := client.Schedule{
		ID: e.name, Cron: "@every 2s", Start: period.Start, End: period.End,
		Overlap: pb.Overlap_OVERLAP_ALLOW,
	}
	j := e.schedule(s)
	j.visit(2)
	got(e.PauseSchedule(e.ctx, s.ID)).or(e)

	s.Job = j.spec
	e.expect(got(e.DeclareSchedule(e.ctx, s)).or(e).GetPaused(), "a declaration ended the pause")
	e.sleep(fireTimes * every)
	got(e.ResumeSchedule(e.ctx, s.ID)).or(e)

	e.until(upheaval)
	j.ran(2)
	got(e.BackfillSchedule(e.ctx, s.ID, period)).or(e)
	e.sleep(promptly)
	j.ran(fireTimes)
	equal(e, "different fire times", len(slices.Compact(j.fireTimes())), fireTimes)

	period.Again = true
	got(e.BackfillSchedule(e.ctx, s.ID, period)).or(e)
	j.visit(2 * fireTimes)
}

// catchUp misses 23 fire times, because the clocks jump.
func catchUp(e *errand) {
	e.staff()
	hourly := func(id string, s client.Schedule) *job {
		s.ID, s.Overlap = id, pb.Overlap_OVERLAP_ALLOW
		s.Cron = fmt.Sprintf("%d * * * *", time.Now().Add(30*time.Minute).Minute())
		return e.schedule(s)
	}
	all := pb.CatchUp_CATCH_UP_ALL
	want := map[*job]int{
		hourly("all", client.Schedule{CatchUp: all}):                                  23,
		hourly("window", client.Schedule{CatchUp: all, CatchUpWindow: 5 * time.Hour}): 5,
		hourly("one", client.Schedule{}):                                              1,
		hourly("none", client.Schedule{CatchUp: pb.CatchUp_CATCH_UP_NONE}):            0,
		hourly("paused", client.Schedule{CatchUp: all, Paused: true}):                 0,
	}

	e.until(upheaval)
	e.until(hour23)
	e.sleep(promptly)
	for j, runs := range want {
		j.ran(runs)
		equal(e, "different fire times", len(slices.Compact(j.fireTimes())), runs)
	}
	for s, err := range e.ListSchedules(e.ctx) {
		e.must(e.DeleteSchedule(e.ctx, got(s, err).or(e).GetId()))
	}
}
