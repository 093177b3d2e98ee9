package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// history expects the outcomes of a job's attempts, and returns them with their logs.
func (j *job) history(want ...pb.AttemptOutcome) []*pb.Attempt {
	e := j.errand
	attempts := got(e.Attempts(e.ctx, j.ID)).or(e)
	var outcomes []pb.AttemptOutcome
	for _, a := range attempts {
		outcomes = append(outcomes, a.GetOutcome())
	}
	e.require(slices.Equal(outcomes, want), "the attempts were %v instead of %v", outcomes, want)
	return attempts
}

const (
	attemptFailed    = pb.AttemptOutcome_ATTEMPT_OUTCOME_FAILED
	attemptSucceeded = pb.AttemptOutcome_ATTEMPT_OUTCOME_SUCCEEDED
	attemptTimedOut  = pb.AttemptOutcome_ATTEMPT_OUTCOME_TIMED_OUT
)

func failJobs(e *errand) {
	var failures, finals atomic.Int64
	e.work(worker.Config{Slots: 64, OnFailure: func(_ context.Context, f worker.Failure) {
		failures.Add(1)
		if f.Final {
			finals.Add(1)
		}
	}})
	logAndFail := func(ctx context.Context, task *worker.Task) error {
		task.Logger().Info(fmt.Sprint("line of attempt ", task.Attempt))
		return errors.Join(worker.Use(ctx, resourceCalls, 2), fail(ctx, task))
	}

	j := e.submit(client.Job{Retry: tries(3)}, logAndFail)
	seen := j.ends(ledger.Failed)
	equal(e, "failed attempts", seen.GetFailedAttempts(), 3)
	equal(e, "the error", seen.GetError(), "attempt 3: "+errFailure.Error())
	equal(e, "the usage of all attempts", seen.GetUsedResources()[resourceCalls], 6)
	for i, a := range j.history(attemptFailed, attemptFailed, attemptFailed) {
		mark := fmt.Sprint("attempt ", i+1)
		e.expect(strings.Contains(a.GetLog(), mark) && strings.Contains(a.GetError(), mark) &&
			a.GetWorker() == e.name, "%s is shown as %v", mark, a)
		equal(e, "LastAttempt", j.visit(i+1).task.LastAttempt, i == 2)
	}
	e.sleep(promptly)
	equal(e, "calls of the failure hook, and final ones",
		[2]int64{failures.Load(), finals.Load()}, [2]int64{3, 1})

	j.retry()
	j.ends(ledger.Failed)
	j.history(slices.Repeat([]pb.AttemptOutcome{attemptFailed}, 6)...)

	fatal := e.submit(client.Job{Retry: tries(3)}, giveUp)
	panicked := e.submit(client.Job{Retry: tries(2)},
		func(context.Context, *worker.Task) error { panic(errPanic) })
	fatal.ends(ledger.Failed)
	fatal.ran(1)
	panicked.ends(ledger.Failed)
	panicked.ran(2)

	// A long history keeps its first and its last attempt.
	policy := client.RetryPolicy{AttemptsMax: 12, DelayMin: pollEvery / 10, DelayMax: pollEvery / 10}
	long := e.submit(client.Job{Retry: policy}, fail)
	long.ends(ledger.Failed)
	kept := long.history(slices.Repeat([]pb.AttemptOutcome{attemptFailed}, 10)...)
	e.expect(strings.HasPrefix(kept[0].GetError(), "attempt 1:") &&
		strings.HasPrefix(kept[9].GetError(), "attempt 12:"), "the history is %v", kept)

	for _, keep := range []bool{false, true} {
		j := e.submit(client.Job{KeepLog: keep}, leaveTraces(succeed))
		j.ends(ledger.Succeeded)
		equal(e, "a success has its log", j.history(attemptSucceeded)[0].GetLog() != "", keep)
	}
}

// postponeJobs checks the waits that a handler can ask for, and what they cost.
func postponeJobs(e *errand) {
	e.staff()
	const wait = 5 * time.Second
	snooze, throttle := returns(worker.Snooze(wait)), returns(worker.RetryAfter(errFailure, wait))
	snoozed := e.submit(client.Job{Retry: tries(1)}, snooze, snooze, succeed)
	throttled := e.submit(client.Job{Retry: tries(2)}, leaveTraces(throttle), succeed)
	alone := e.submit(client.Job{Retry: tries(2)}, throttle)
	yielded := e.submit(client.Job{Retry: tries(1)}, leaveTraces(returns(worker.ErrYield)), succeed)
	running := e.submit(client.Job{}, func(ctx context.Context, task *worker.Task) error {
		worker.Progress(ctx, 0.25, "a quarter")
		return hang(ctx, task)
	})

	e.sleep(promptly)
	progress := throttled.is(ledger.Delayed).GetProgress()
	e.expect(progress.GetFraction() == 0.5 && progress.GetText() == "halfway",
		"a job that waits for a retry shows the progress %v", progress)
	e.within(leaseDuration/2, "a running job shows its progress", func() bool {
		return running.is(ledger.Leased).GetProgress().GetFraction() == 0.25
	})

	for _, j := range []*job{snoozed, throttled} {
		e.onTime("the next run", j.visit(2).Begin, j.end(1)+wait)
	}
	allSucceed(snoozed, throttled, yielded)
	equal(e, "the failures of a snoozed job", snoozed.get().GetFailedAttempts(), 0)
	alone.ends(ledger.Failed)
	alone.ran(2)
}

// backOff looks at the longest wait of many jobs, because each waits for a random time.
func backOff(e *errand) {
	e.staff()
	policy := client.RetryPolicy{AttemptsMax: 5, DelayMin: time.Second, DelayMax: 4 * time.Second}

	// One tenant with all these jobs would spend its retry budget.
	jobs := slices.Concat(e.submitMany(15, client.Job{Retry: policy}, fail),
		e.neighbor("other").submitMany(15, client.Job{Retry: policy}, fail))
	for i, seconds := range []int{1, 2, 4, 4} {
		backoff := time.Duration(seconds) * time.Second
		var longest time.Duration
		for _, j := range jobs {
			longest = max(longest, j.visit(i+2).Begin-j.end(i+1))
		}

		// All waits are below half of the backoff in one of 2^30 tries.
		between(e, fmt.Sprint("the longest wait after failure ", i+1), longest,
			backoff/2, backoff+backoff/2)
	}
}

func timeOut(e *errand) {
	e.staff()
	const timeout = 4 * time.Second
	limited := client.Job{ExecutionTimeout: timeout, Retry: tries(2)}
	hung, fits := e.submit(limited, hang), e.submit(limited, take(timeout-time.Second))
	outlasting := e.submit(client.Job{Retry: tries(1)}, take(2*leaseDuration+promptly))

	// A job that works in steps yields before its timeout.
	const steps = 10
	var done atomic.Int64
	limited.Retry = tries(1)
	stepping := e.submit(limited, iterate(steps, timeout/5, &done))

	hung.ends(ledger.Failed)
	hung.history(attemptTimedOut, attemptTimedOut)
	for _, v := range hung.visits() {
		between(e, "the length of a hung run", v.End-v.Begin, timeout*9/10, timeout*5/4)
	}
	equal(e, "runs of jobs that end in time", len(allSucceed(fits, outlasting)), 2)
	stepping.ends(ledger.Succeeded)
	equal(e, "completed steps", done.Load(), steps)
}

// iterate works in steps with the iteration helper, and counts them.
func iterate(steps int, each time.Duration, done *atomic.Int64) deed {
	return func(ctx context.Context, task *worker.Task) error {
		return worker.Iterate(ctx, task, 0, func(ctx context.Context, at int) (int, bool, error) {
			if !sleep(ctx, each) {
				return at, false, context.Cause(ctx)
			}
			done.Add(1)
			return at + 1, at+1 == steps, nil
		})
	}
}

// resumes expects that the job's nth run gets the checkpoint of leaveTraces.
func (j *job) resumes(n int) {
	equal(j.errand, "the checkpoint", string(j.visit(n).task.LastCheckpoint.Body()),
		`"a checkpoint"`)
}

// storeCheckpoints ends the attempt that stored a checkpoint in every way.
func storeCheckpoints(e *errand) {
	e.staff()
	again := []*job{
		e.submit(client.Job{}, leaveTraces(fail), fail, succeed),
		e.submit(client.Job{}, leaveTraces(returns(worker.ErrYield)), fail, succeed),
		e.submit(client.Job{ExecutionTimeout: time.Second}, leaveTraces(hang), fail, succeed),
	}
	failed := e.submit(client.Job{}, leaveTraces(giveUp), succeed)
	cancelled := e.submit(client.Job{}, leaveTraces(hang), succeed)
	snoozed := e.submit(client.Job{}, leaveTraces(returns(worker.Snooze(time.Hour))), succeed)
	for _, j := range again {
		j.resumes(2)
		j.resumes(3)
	}
	e.expect(cancelled.get().GetCheckpoint() != nil, "the API does not show the checkpoint")
	cancelled.cancel()
	e.sleep(leaseDuration / 2)

	e.until(upheaval)
	failed.retry()
	cancelled.retry()
	snoozed.runNow()
	for _, j := range []*job{failed, cancelled, snoozed} {
		j.resumes(2)
		j.ends(ledger.Succeeded)
		e.expect(j.get().GetCheckpoint() == nil, "a job that succeeded still has its checkpoint")
	}
}

// clearFailures checks how many further runs a checkpoint earns.
func clearFailures(e *errand) {
	e.staff()
	policy := client.Job{Retry: client.RetryPolicy{
		AttemptsMax: 3, DelayMin: pollEvery / 10, DelayMax: pollEvery / 10,
	}}
	storeAndFail := func(state func(*worker.Task) any) deed {
		return func(ctx context.Context, task *worker.Task) error {
			return cmp.Or(task.Checkpoint(ctx, state(task)), errFailure)
		}
	}
	for runs, state := range map[int]func(*worker.Task) any{
		9: func(task *worker.Task) any { return task.Attempt },
		3: func(*worker.Task) any { return "always the same" },
		1: func(*worker.Task) any { return make([]byte, worker.CheckpointBytesMax+1) },
	} {
		j := e.submit(policy, storeAndFail(state))
		j.ends(ledger.Failed)
		j.ran(runs)
	}

	// An import that fails after each page finishes, although it has more pages than that. A
	// rejection after a page costs it nothing.
	const pages = 20
	importPages := func(obstacle error) deed {
		return func(ctx context.Context, task *worker.Task) error {
			paged := false
			return worker.Iterate(ctx, task, 0, func(_ context.Context, at int) (int, bool, error) {
				if paged {
					return at, false, obstacle
				}
				paged = true
				return at + 1, at+1 == pages, nil
			})
		}
	}
	rejection := worker.RetryAfter(errFailure, pollEvery/10)
	allSucceed(e.submit(policy, importPages(errFailure)),
		e.submit(client.Job{Retry: tries(1)}, importPages(rejection)))
}

// loseWorker kills a worker at the moment when a checkpoint is confirmed.
func loseWorker(e *errand) {
	first := e.staff()
	bystander := e.submit(client.Job{Retry: tries(1)}, hang, succeed)
	bystander.visit(1)
	j := e.submit(client.Job{Retry: tries(1)}, leaveTraces(
		func(ctx context.Context, task *worker.Task) error {
			first.kill(0)
			return hang(ctx, task)
		}), succeed)
	e.within(patience, "the worker dies", func() bool { return first.diedAt() > 0 })

	e.staff()
	j.resumes(2)
	for _, j := range []*job{j, bystander} {
		seen := j.ends(ledger.Succeeded)
		equal(e, "failed and lost attempts",
			[2]int32{seen.GetFailedAttempts(), seen.GetLostAttempts()}, [2]int32{0, 1})
		between(e, "the time until a dead worker's job runs again", j.visit(2).Begin-first.diedAt(),
			0, 2*leaseDuration)
	}
}

// fenceWorker lets a worker come back after another has taken over its jobs.
func fenceWorker(e *errand) {
	first := e.work(worker.Config{Name: "stale", Slots: 64})
	stale, current := make(chan struct{}), make(chan struct{})
	interfere := func(then deed) deed {
		return func(ctx context.Context, task *worker.Task) error {
			_ = holdUntil(stale)(ctx, task) // it goes on even if it was told to stop
			_ = task.Checkpoint(ctx, "stale")
			return then(ctx, task)
		}
	}
	jobs := []*job{
		e.submit(client.Job{}, holdUntil(stale), holdUntil(current)),
		e.submit(client.Job{}, interfere(succeed), holdUntil(current)),
		e.submit(client.Job{}, interfere(giveUp), holdUntil(current)),
	}
	for _, j := range jobs {
		j.visit(1)
	}

	first.wire.cut()
	e.work(worker.Config{Name: "current", Slots: 64})
	for _, j := range jobs {
		j.visit(2)
	}
	close(stale)
	first.wire.restore()
	e.sleep(machineRecovery)

	for _, j := range jobs {
		e.expect(j.is(ledger.Leased).GetCheckpoint() == nil, "a stale checkpoint was stored")
	}
	close(current)
	for _, j := range jobs {
		result := client.PayloadOf(j.ends(ledger.Succeeded).GetResult())
		equal(e, "the result", string(result.Body()), `"current"`)
	}
}

func drainWorker(e *errand) {
	const slots, steps = 3, 20
	var done atomic.Int64
	old := e.work(worker.Config{Name: "old", Slots: slots})
	single := client.Job{Retry: tries(1)}
	release := make(chan struct{})
	finishing, stopped := e.submit(single, holdUntil(release)), e.submit(single, hang, succeed)
	stepping := e.submit(single, iterate(steps, pollEvery/2, &done))
	for _, j := range []*job{finishing, stopped, stepping} {
		j.visit(1)
	}
	waiting := e.submitMany(4, single, take(time.Second))
	e.sleep(pollEvery / 2)
	equal(e, "jobs that started without a slot", len(visitsOf(waiting...)), 0)

	begin := e.Now()
	old.drain()
	e.work(worker.Config{Name: "new", Slots: 64})
	e.sleep(drainTimeout / 2)
	close(release)

	for _, v := range allSucceed(waiting...) {
		equal(e, "the worker of a job that had not started", v.worker, "new")
	}
	equal(e, "runs of a job that finished during the drain", len(allSucceed(finishing)), 1)
	e.onTime("the end of a job that outlasts the drain", stopped.end(1), begin+drainTimeout)
	e.onTime("its next start", stopped.visit(2).Begin, stopped.end(1))
	between(e, "the end of a job that can yield", stepping.end(1), begin, begin+drainTimeout/2)
	allSucceed(stopped, stepping)
	equal(e, "completed steps", done.Load(), steps)
}
