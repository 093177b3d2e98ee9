package users

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// detailedJob sets every field that does not relate a job to other objects.
func detailedJob(key string) client.Job {
	return client.Job{
		Class: cell.ClassBatch, IdempotencyKey: key, Priority: 7 * time.Second,
		DeadlineAfter: 20 * day, ExecutionTimeout: 20 * time.Minute, Cost: 1234,
		Retry:  client.RetryPolicy{AttemptsMax: 7, DelayMin: time.Hour, DelayMax: 2 * time.Hour},
		Labels: map[string]string{"color": "red"}, Retention: 3 * time.Hour, Sequence: key,
		Traceparent:     "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
		ConcurrencyKeys: []cell.ConcurrencyKey{{Key: key, Max: 3}},
		Resources:       map[string]float64{resourceCalls: 2}, Preemptible: true,
	}
}

// describeJobs checks that the API and the handler see a job as it was submitted.
func describeJobs(e *errand) {
	e.staff()
	j := e.submit(detailedJob("key"), take(2*time.Second))
	j.ends(ledger.Succeeded)
	want, seen, task := j.spec, j.get(), j.visit(1).task
	created := seen.GetCreateTime().AsTime()
	labels, taskLabels := ownLabels(seen.GetLabels()), ownLabels(task.Labels)

	equal(e, "the fields in the API", fmt.Sprintln(
		seen.GetOperation(), seen.GetClass(), seen.GetIdempotencyKey(), seen.GetPriority(),
		seen.GetDeadline().AsTime().Sub(created).Round(time.Second),
		seen.GetExecutionTimeout().AsDuration(), seen.GetCost(), policyOf(seen), labels,
		seen.GetRetention().AsDuration(), seen.GetSequence(), seen.GetTraceparent(),
		len(seen.GetConcurrencyKeys()), seen.GetResources(), seen.GetPreemptible(),
		seen.GetWorker(),
	), fmt.Sprintln(
		e.name, pb.Class_CLASS_BATCH, want.IdempotencyKey, 7, want.DeadlineAfter,
		want.ExecutionTimeout, want.Cost, want.Retry, want.Labels, want.Retention, want.Sequence,
		want.Traceparent, 1, want.Resources, true, e.name,
	))
	equal(e, "the fields of the task", fmt.Sprintln(
		task.ID, task.Tenant, task.Class, taskLabels, task.Traceparent, task.CreateTime.UTC(),
		task.Deadline.UTC(), task.ExecutionTimeout, task.Sequence, task.Attempt, task.LastAttempt,
	), fmt.Sprintln(
		j.ID, e.tenant, want.Class, want.Labels, want.Traceparent, created,
		seen.GetDeadline().AsTime(), want.ExecutionTimeout, want.Sequence, 1, false,
	))
	e.onTime("the creation", e.At(created), j.sent)
	e.onTime("the finish", e.At(seen.GetFinishTime().AsTime()), j.end(1))
	between(e, "the cost in slot microseconds", seen.GetChargedCost(), 1_900_000, 2_500_000)

	plain := e.submit(client.Job{}).get()
	equal(e, "the default retries", policyOf(plain),
		client.RetryPolicy{AttemptsMax: 25, DelayMin: time.Second, DelayMax: time.Hour})
	equal(e, "the default timeout", plain.GetExecutionTimeout().AsDuration(), time.Hour)
	equal(e, "the default class", plain.GetClass(), pb.Class_CLASS_INTERACTIVE)
}

func policyOf(j *pb.Job) client.RetryPolicy {
	p := j.GetRetry()
	return client.RetryPolicy{
		AttemptsMax: int(p.GetAttemptsMax()),
		DelayMin:    p.GetDelayMin().AsDuration(), DelayMax: p.GetDelayMax().AsDuration(),
	}
}

// leaveTraces stores everything that a handler can, and then does what follows.
func leaveTraces(then deed) deed {
	return func(ctx context.Context, task *worker.Task) error {
		task.Logger().Info("a line of the log", "attempt", task.Attempt)
		worker.Progress(ctx, 0.5, "halfway")
		err := errors.Join(worker.Use(ctx, resourceCalls, 3), task.Checkpoint(ctx, "a checkpoint"))
		if err != nil {
			return err
		}
		return then(ctx, task)
	}
}

// preserveJobs compares everything that the API shows of a job before and after the upheaval.
func preserveJobs(e *errand) {
	e.staff()
	release := make(chan struct{})
	running := e.submit(client.Job{Retry: tries(1)}, holdUntil(release))
	delayed, logged := detailedJob("delayed"), detailedJob("logged")
	delayed.Delay, logged.KeepLog = time.Hour, true
	jobs := []*job{
		e.submit(delayed),
		e.submit(client.Job{Delay: time.Hour, Payload: content("", "", 20_000)}),
		e.submit(logged, leaveTraces(succeed)),
		e.submit(detailedJob("failed"), leaveTraces(giveUp)),
		e.submit(detailedJob("snoozed"), leaveTraces(returns(worker.Snooze(time.Hour)))),
		e.submit(client.Job{}, leaveTraces(fail),
			returns(worker.RetryAfter(errFailure, time.Hour))),
		e.submit(detailedJob("cancelled"), leaveTraces(hang)),
	}
	e.sleep(promptly)
	jobs[len(jobs)-1].cancel()
	e.sleep(leaseDuration)

	var before []*pb.Job
	for _, j := range jobs {
		before = append(before, j.whole())
	}

	e.until(upheaval)
	for i, j := range jobs {
		after := j.whole()
		e.expect(proto.Equal(before[i], after), "a job changed from\n%.2000v\nto\n%.2000v",
			before[i], after)
	}
	close(release)
	running.ends(ledger.Succeeded)
	running.ran(1)
}

// replicateWrites times each kind of write while no majority is near. A faster response was sent
// before a majority had the change.
func replicateWrites(e *errand) {
	e.staff()
	later := client.Job{Delay: time.Hour}
	release := make(chan struct{})
	timed := func(what string, write func()) {
		e.sleep(pollEvery / 2) // an earlier write must not be what delays it
		begin := e.Now()
		write()
		between(e, what, e.Now()-begin, LagTime, patience)
	}

	e.until(lagging)
	var j *job
	timed("a submission", func() { j = e.submit(later, holdUntil(release)) })
	timed("a submission of several jobs", func() { e.submitMany(2, later) })
	timed("a cancellation", func() { j.cancel() })
	timed("a retry", j.retry)
	timed("the end of a delay", j.runNow)
	j.visit(1)
	timed("an outcome", func() {
		close(release)
		j.ends(ledger.Succeeded)
	})
	e.submit(client.Job{}, func(ctx context.Context, task *worker.Task) (err error) {
		for step := range 3 {
			timed("a checkpoint", func() { err = errors.Join(err, task.Checkpoint(ctx, step)) })
		}
		return err
	}).ends(ledger.Succeeded)

	timed("a new batch", func() { got(e.CreateBatch(e.ctx, client.Batch{ID: "b"})).or(e) })
	timed("closing a batch", func() { got(e.CloseBatch(e.ctx, "b", client.Followers{})).or(e) })
	timed("a new schedule", func() { e.schedule(client.Schedule{ID: "s", Cron: "@yearly"}) })
	timed("deleting a schedule", func() { e.must(e.DeleteSchedule(e.ctx, "s")) })
}

func repeatSubmissions(e *errand) {
	e.staff()
	other := e.neighbor("other")
	j := e.submit(client.Job{IdempotencyKey: "order-1"}, take(time.Second))
	deleted := e.submit(client.Job{IdempotencyKey: "order-2", Retention: time.Second})
	waiting := e.submit(client.Job{IdempotencyKey: "order-3", Delay: 10 * day})
	remembered := func(jobs ...*job) {
		for _, j := range jobs {
			again := got(e.Submit(e.ctx, j.spec)).or(e)
			e.expect(again.Duplicate && again.ID == j.ID, "a repeat was answered with %+v", again)
			e.try(client.Job{IdempotencyKey: j.IdempotencyKey}).rejected(e, client.ErrAlreadyExists)
		}
	}
	remembered(j, deleted, waiting)

	changed := j.spec
	changed.Operation = "another"
	got(e.Submit(e.ctx, changed)).rejected(e, client.ErrAlreadyExists)
	e.try(client.Job{IdempotencyKey: "order-1", Class: cell.ClassBatch}).
		rejected(e, client.ErrAlreadyExists)
	elsewhere := other.submit(client.Job{IdempotencyKey: "order-1"})
	e.expect(!elsewhere.Duplicate, "another tenant cannot use the idempotency key")

	for _, s := range []stage{upheaval, hour23} {
		e.until(s)
		remembered(j, deleted, waiting)
	}
	j.ran(1)

	e.until(hour25)
	remembered(waiting)
	e.expect(!got(e.Submit(e.ctx, j.spec)).or(e).Duplicate, "the idempotency key has not expired")
}

func retainJobs(e *errand) {
	e.staff()
	succeeded, failed := e.submit(client.Job{}), e.submit(client.Job{}, giveUp)
	exhausted := e.submit(client.Job{Retry: tries(1)}, fail, succeed)
	cancelled := e.submit(client.Job{Delay: time.Hour})
	cancelled.cancel()
	lasting, late := e.submit(client.Job{Retention: 14 * day}), e.submit(client.Job{Delay: 2 * day})

	// The retention counts from the job's end.
	brief := e.submit(client.Job{Retention: 5 * time.Second}, take(3*time.Second))
	brief.ends(ledger.Succeeded)
	e.sleep(4 * time.Second)
	brief.is(ledger.Succeeded)

	e.until(upheaval)
	e.until(hour23)
	brief.is(ledger.Missing)
	e.expect(succeeded.is(ledger.Succeeded).GetResult() != nil, "the result is gone")
	cancelled.is(ledger.Cancelled)

	e.until(hour25)
	succeeded.is(ledger.Missing)
	cancelled.is(ledger.Missing)
	late.ran(0)

	e.until(day13)
	lasting.is(ledger.Succeeded)
	failed.is(ledger.Failed)
	late.visit(1)
	exhausted.retry()
	exhausted.ends(ledger.Succeeded)

	e.until(day15)
	lasting.is(ledger.Missing)
	failed.is(ledger.Missing)
}

// evictJobs exceeds the limit on finished jobs, which must cost old successes first.
func evictJobs(e *errand) {
	e.staff()
	e.update(&pb.UpdateTenantRequest{Terms: map[string]int64{"ended_jobs_max": 8}})
	failed := e.submitMany(3, client.Job{}, giveUp)
	e.sleep(promptly)
	var succeeded []*job
	for range 10 {
		succeeded = append(succeeded, e.submit(client.Job{}))
		allSucceed(succeeded[len(succeeded)-1])
	}
	e.lists(client.Filter{}, slices.Concat(failed, succeeded[5:])...)

	e.update(&pb.UpdateTenantRequest{Terms: map[string]int64{"result_bytes_max": 2}})
	large := e.submit(client.Job{Retry: tries(1)}).ends(ledger.Succeeded)
	e.expect(large.GetResultError() != "", "a result above the limit was stored")
}

func delayJobs(e *errand) {
	e.staff()
	const delay = 6 * time.Second
	relative := e.submit(client.Job{Delay: delay})
	absolute := e.submit(client.Job{NotBefore: time.Now().Add(delay)})
	for _, j := range []*job{relative, absolute} {
		j.is(ledger.Delayed)
		j.waitsFor(pb.WaitReason_WAIT_REASON_NOT_BEFORE)
	}

	// A retry keeps the delay, unless it says otherwise.
	retried, hurried := e.submit(client.Job{Delay: delay}), e.submit(client.Job{Delay: time.Hour})
	retried.cancel()
	retried.retry()
	hurried.cancel()
	got(e.RetryWith(e.ctx, hurried.ID, client.RetryOptions{Now: true})).or(e)
	woken := e.submit(client.Job{Delay: time.Hour})
	woken.runNow()

	for _, j := range []*job{hurried, woken} {
		e.onTime("the start of a job that skips its delay", j.visit(1).Begin, j.sent)
	}
	for _, j := range []*job{relative, absolute, retried} {
		e.onTime("the start of a delayed job", j.visit(1).Begin, j.sent+delay)
	}
}

func expireJobs(e *errand) {
	const deadline = 4 * time.Second
	j := e.submit(client.Job{DeadlineAfter: deadline})
	j.ends(ledger.Expired)
	e.onTime("the expiry", e.Now(), j.sent+deadline)

	// A deadline limits waiting, also for a retry, but not running.
	e.staff()
	running := e.submit(client.Job{DeadlineAfter: deadline}, take(2*deadline))
	snoozing := e.submit(client.Job{DeadlineAfter: deadline}, returns(worker.Snooze(2*deadline)))
	running.ends(ledger.Succeeded)
	snoozing.ends(ledger.Expired)
	snoozing.ran(1)
	j.ran(0)

	got(e.Retry(e.ctx, j.ID)).rejected(e, client.ErrNotNow)
	got(e.RetryWith(e.ctx, j.ID, client.RetryOptions{DropDeadline: true})).or(e)
	j.ends(ledger.Succeeded)
}

// stopSlowly returns success a while after it was told to stop.
func stopSlowly(ctx context.Context, _ *worker.Task) error {
	<-ctx.Done()
	time.Sleep(2 * time.Second)
	return nil
}

// cancelJobs cancels a job in each state.
func cancelJobs(e *errand) {
	ready := e.submit(client.Job{})
	e.expect(ready.cancel(), "the cancellation of a ready job lost")
	e.staff()

	const delay = 5 * time.Second
	key := []cell.ConcurrencyKey{{Key: "k", Max: 1}}
	delayed := e.submit(client.Job{Delay: delay})
	snoozing := e.submit(client.Job{}, returns(worker.Snooze(delay)))
	keyed := e.submit(client.Job{ConcurrencyKeys: key}, stopSlowly)
	head := e.submit(client.Job{Sequence: "s"}, stopSlowly)
	dependent := e.submit(after(head))
	running, done := e.submit(client.Job{}, hang), e.submit(client.Job{})
	e.sleep(promptly)
	successors := map[*job]*job{
		keyed: e.submit(client.Job{ConcurrencyKeys: key}),
		head:  e.submit(client.Job{Sequence: "s"}),
	}

	begin := e.Now()
	unfinished := []*job{dependent, delayed, snoozing, keyed, head, running}
	for _, j := range unfinished {
		e.expect(j.cancel(), "the cancellation of an unfinished job lost")
	}
	e.expect(!done.cancel(), "the cancellation of a finished job won")
	got(e.Retry(e.ctx, done.ID)).rejected(e, client.ErrNotNow)

	e.sleep(leaseDuration)
	between(e, "the end of a cancelled handler", running.end(1), begin, begin+leaseDuration/2)
	for first, next := range successors {
		e.onTime("the start after a cancelled job", next.visit(1).Begin, first.end(1))
	}
	for _, j := range append(unfinished, ready) {
		j.is(ledger.Cancelled)
	}
	done.is(ledger.Succeeded)
	equal(e, "runs of jobs that were cancelled first", len(visitsOf(ready, delayed, dependent)), 0)
	snoozing.ran(1)
}

// lists expects the jobs that a filter selects, in the list and in the count.
func (e *errand) lists(f client.Filter, jobs ...*job) {
	var listed, want []string
	f.PageSize = 2
	for j, err := range e.List(e.ctx, f) {
		listed = append(listed, got(j, err).or(e).GetId())
	}
	for _, j := range jobs {
		want = append(want, j.ID)
	}
	slices.Sort(listed)
	slices.Sort(want)
	e.expect(slices.Equal(listed, want), "the filter %+v lists %v instead of %v", f, listed, want)
	equal(e, "the count", got(e.Count(e.ctx, f)).or(e), int64(len(jobs)))
}

func labels(pairs ...string) map[string]string {
	m := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		m[pair[0]] = pair[1]
	}
	return m
}

func states(list ...pb.JobState) client.Filter { return client.Filter{States: list} }

func listJobs(e *errand) {
	const rare = "list-rare"
	e.staff(rare)
	red := e.submit(client.Job{Labels: labels("color", "red")})
	small := e.submit(client.Job{
		Labels: labels("color", "red", "size", "s"), Class: cell.ClassBatch,
	})
	blue := e.submit(client.Job{Labels: labels("color", "blue"), Operation: rare})
	e.sleep(5 * time.Second)
	middle := time.Now().Add(-2 * time.Second)
	failed := e.submitMany(3, client.Job{Retry: tries(1)}, fail)
	odd := e.submit(client.Job{}, returns(worker.Fatal(errors.New("found No Such Order"))))
	delayed, running := e.submit(client.Job{Delay: time.Hour}), e.submit(client.Job{}, hang)
	e.sleep(time.Second)

	early, failures := []*job{red, small, blue}, append(slices.Clone(failed), odd)
	late := append(slices.Clone(failures), delayed, running)
	e.lists(client.Filter{}, slices.Concat(early, late)...)
	e.lists(client.Filter{Labels: labels("color", "red")}, red, small)
	e.lists(client.Filter{Labels: labels("color", "red", "size", "s")}, small)
	e.lists(client.Filter{Operation: rare}, blue)
	e.lists(client.Filter{Class: cell.ClassBatch}, small)
	e.lists(client.Filter{ErrorContains: "no such"}, odd)
	e.lists(states(pb.JobState_JOB_STATE_FAILED), failures...)
	e.lists(states(pb.JobState_JOB_STATE_DELAYED, pb.JobState_JOB_STATE_LEASED), delayed, running)
	e.lists(client.Filter{SubmittedBefore: middle}, early...)
	e.lists(client.Filter{SubmittedAfter: middle}, late...)
	e.lists(client.Filter{EndedBefore: middle}, early...)
	e.lists(client.Filter{EndedAfter: middle}, failures...)
	e.lists(client.Filter{OlderThan: 4 * time.Second}, early...)
	e.lists(client.Filter{NewerThan: 4 * time.Second}, late...)

	groups := got(e.Failures(e.ctx, client.Filter{})).or(e)
	e.require(len(groups) == 2, "the groups of failures are %v", groups)
	equal(e, "the size of the largest group", groups[0].GetJobs(), 3)
	e.lists(client.Filter{ErrorGroup: groups[0].GetId()}, failed...)

	finished := got(e.WaitAll(e.ctx, []string{odd.ID, red.ID})).or(e)
	e.expect(len(finished) == 2 && stateOfJob(finished[0]) == ledger.Failed &&
		stateOfJob(finished[1]) == ledger.Succeeded, "the wait for two jobs returned %v", finished)

	var waiting, held int64
	for _, c := range got(e.Usage(e.ctx, "")).or(e).GetClasses() {
		waiting, held = waiting+c.GetWaiting(), held+c.GetRunning()
	}
	equal(e, "the waiting and running jobs in the usage", [2]int64{waiting, held}, [2]int64{1, 1})
}

// bulk runs a bulk operation on the server, and returns the number of jobs that it changed.
func (e *errand) bulk(b client.Bulk) int64 {
	ctx, stop := context.WithTimeout(e.ctx, patience)
	defer stop()
	id := got(e.StartBulk(ctx, b)).or(e).GetId()
	return got(e.WaitBulk(ctx, id, nil)).or(e).GetChanged()
}

// changeInBulk applies each action to the jobs of one label, beside the same jobs with another.
func changeInBulk(e *errand) {
	e.staff()
	type set struct{ delayed, failed, done []*job }
	submit := func(color string) set {
		l := labels("color", color)
		return set{
			delayed: e.submitMany(3, client.Job{Labels: l, Delay: time.Hour}),
			failed:  e.submitMany(2, client.Job{Labels: l}, giveUp, succeed),
			done:    e.submitMany(1, client.Job{Labels: l}),
		}
	}
	red, green, blue, spared := submit("red"), submit("green"), submit("blue"), submit("gray")
	e.sleep(promptly)
	color := func(name string) client.Filter { return client.Filter{Labels: labels("color", name)} }
	act := func(a pb.BulkAction, name string, want int64) {
		equal(e, "jobs changed by "+a.String(), e.bulk(client.Bulk{Action: a, Filter: color(name)}),
			want)
	}

	equal(e, "cancelled jobs", got(e.CancelAll(e.ctx, color("red"), nil)).or(e).Jobs, 3)
	equal(e, "retried jobs", got(e.RetryAll(e.ctx, color("red"), nil)).or(e).Jobs, 2)
	act(pb.BulkAction_BULK_ACTION_CANCEL, "green", 3)
	act(pb.BulkAction_BULK_ACTION_RETRY, "green", 2)
	act(pb.BulkAction_BULK_ACTION_DELETE, "blue", 3)
	e.lists(color("blue"), blue.delayed...)
	act(pb.BulkAction_BULK_ACTION_RUN_NOW, "blue", 3)

	allSucceed(slices.Concat(red.failed, green.failed, blue.delayed)...)
	e.lists(states(pb.JobState_JOB_STATE_CANCELLED), slices.Concat(red.delayed, green.delayed)...)
	e.lists(states(pb.JobState_JOB_STATE_DELAYED), spared.delayed...)
	e.lists(states(pb.JobState_JOB_STATE_FAILED), spared.failed...)
	spared.done[0].is(ledger.Succeeded)
}

// ownLabels leaves out the label that a job gets if an outage delays its submission.
func ownLabels(labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	delete(labels, "fairlead.outage")
	return labels
}
