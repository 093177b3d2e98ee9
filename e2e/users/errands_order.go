package users

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

func prioritizeJobs(e *errand) {
	submit := func(headStart time.Duration) *job {
		e.sleep(pollEvery / 10)
		return e.submit(client.Job{Priority: headStart}, take(pollEvery/10))
	}
	oldest, low := submit(0), submit(-time.Minute)
	e.sleep(4 * time.Second)
	plain, slight, newer, urgent := submit(0), submit(3*time.Second), submit(0), submit(time.Minute)
	raised := e.submit(client.Job{Labels: labels("raise", "yes")}, take(pollEvery/10))
	e.bulk(client.Bulk{
		Action: pb.BulkAction_BULK_ACTION_PRIORITIZE, Priority: 3600,
		Filter: client.Filter{Labels: raised.spec.Labels},
	})
	plain.waitsFor(pb.WaitReason_WAIT_REASON_NO_WORKER)

	e.work(worker.Config{Slots: 1, Prefetch: -1})
	inOrder(raised, urgent, oldest, slight, plain, newer, low)
}

func sequenceJobs(e *errand) {
	const second = "sequence-second"
	e.staff(second)
	brief := take(pollEvery / 2)
	in := func(name string) client.Job { return client.Job{Sequence: name} }

	// The head keeps its place through its retries, whatever the priorities and operations.
	inOrder(
		e.submit(in("a"), fail, returns(worker.Snooze(time.Second)), brief),
		e.submit(client.Job{Sequence: "a", Operation: second}, brief),
		e.submit(client.Job{Sequence: "a", Priority: time.Hour}, brief),
	)

	// Any outcome releases the next job, and a retried job joins the tail.
	failed := e.submit(in("b"), giveUp, succeed)
	rest := e.submitMany(3, in("b"), take(time.Second))
	failed.ends(ledger.Failed)
	failed.retry()
	inOrder(rest...)
	e.expect(failed.visit(2).Begin >= rest[2].end(1), "a retried job did not join the tail")

	head := e.submit(client.Job{Sequence: "c", Delay: time.Hour}, brief)
	behind := e.submitMany(4, in("c"), brief)
	allSucceed(e.submit(in("d")), e.neighbor("other").submit(in("c")))

	e.until(upheaval)
	behind = append(behind, e.submit(in("c")))
	behind[0].runNow()
	e.sleep(promptly)
	behind[0].waitsFor(pb.WaitReason_WAIT_REASON_SEQUENCE)
	head.runNow()
	inOrder(append([]*job{head}, behind...)...)
}

func excludeJobs(e *errand) {
	e.staff()
	keys := func(list ...cell.ConcurrencyKey) client.Job {
		return client.Job{ConcurrencyKeys: list}
	}
	one, three := cell.ConcurrencyKey{Key: "one", Max: 1}, cell.ConcurrencyKey{Key: "three", Max: 3}

	// A failure must release the key too.
	equal(e, "jobs at once under a limit of 3",
		peak(allSucceed(e.submitMany(7, keys(three), fail, take(time.Second))...)), 3)
	for _, spec := range []client.Job{keys(three, one), keys(one, three)} {
		equal(e, "jobs at once under two concurrency keys",
			peak(allSucceed(e.submitMany(3, spec, take(time.Second))...)), 1)
	}

	release := make(chan struct{})
	holder := e.submit(keys(one), holdUntil(release))
	holder.visit(1)
	next := e.submit(keys(one))
	allSucceed(e.submit(keys(three)), e.neighbor("other").submit(keys(one)))

	e.until(upheaval)
	next.waitsFor(pb.WaitReason_WAIT_REASON_CONCURRENCY_KEY)
	close(release)
	inOrder(holder, next)
}

func replaceJobs(e *errand) {
	const second = "unique-second"
	e.staff(second)

	// A job releases its unique key when it starts.
	running := e.submit(client.Job{UniqueKey: "a"}, take(promptly))
	running.visit(1)
	e.expect(!e.submit(client.Job{UniqueKey: "a"}).Duplicate, "a running job holds its unique key")

	const delay = 3 * time.Second
	debounce := client.Job{UniqueKey: "b", UniquePolicy: client.UniqueReplace, Delay: delay}
	replaced := e.submit(debounce)
	e.sleep(delay * 2 / 3)
	latest := e.submit(debounce)
	equal(e, "the replaced job", latest.ReplacedID, replaced.ID)
	equal(e, "its successor", replaced.is(ledger.Cancelled).GetReplacedByJobId(), latest.ID)
	e.onTime("the start after the last change", latest.visit(1).Begin, latest.sent+delay)
	replaced.ran(0)

	debounce.UniqueKey, debounce.DelayMax = "c", 2*delay
	var versions []*job
	for range 10 {
		versions = append(versions, e.submit(debounce))
		e.sleep(time.Second)
	}
	runs := visitsOf(versions...)
	e.require(len(runs) == 1, "constant changes caused %d runs instead of one", len(runs))
	e.onTime("the start during constant changes", runs[0].Begin, versions[0].sent+debounce.DelayMax)

	// No earlier version starts after a replacement, whatever its state.
	version := func(key string) client.Job {
		return client.Job{UniqueKey: key, UniquePolicy: client.UniqueReplace}
	}
	release := make(chan struct{})
	busy := e.submit(version("e"), func(ctx context.Context, task *worker.Task) error {
		return errors.Join(holdUntil(release)(ctx, task), errFailure)
	})
	snoozed := e.submit(version("f"), returns(worker.Snooze(time.Hour)))
	failed := e.submit(version("g"), giveUp)
	e.sleep(pollEvery)
	allSucceed(e.submit(version("e")), e.submit(version("f")), e.submit(version("g")))
	close(release)
	busy.ends(ledger.Cancelled)
	snoozed.is(ledger.Cancelled)

	keep := client.Job{UniqueKey: "d", Delay: time.Hour}
	holder := e.submit(keep)
	equal(e, "the job under the unique key", e.submit(keep).ID, holder.ID)
	e.until(upheaval)
	equal(e, "the job under the unique key", e.submit(keep).ID, holder.ID)
	got(e.Retry(e.ctx, failed.ID)).rejected(e, client.ErrNotNow)
	keep.Operation = second
	e.expect(!e.submit(keep).Duplicate, "another operation cannot use the unique key")
	holder.cancel()
	e.expect(!e.submit(client.Job{UniqueKey: "d"}).Duplicate, "a cancelled job holds the key")
}

func after(jobs ...*job) client.Job {
	var spec client.Job
	for _, j := range jobs {
		spec.After.Jobs = append(spec.After.Jobs, j.ID)
	}
	return spec
}

func dependOnJobs(e *errand) {
	e.staff()
	later := client.Job{Delay: time.Hour}
	done, flaky := e.submit(client.Job{}), e.submit(client.Job{}, fail, take(time.Second))
	inOrder(flaky, e.submit(after(done, flaky)))
	allSucceed(e.submit(after(done)))

	slow, doomed := e.submit(later, take(time.Second)), e.submit(later, giveUp)
	quick := e.submit(client.Job{}, take(time.Second))
	joins := []*job{e.submit(after(quick, slow)), e.submit(after(slow, quick))}
	child := e.submit(after(quick, doomed))
	grandchild := e.submit(after(child))
	cleanup := after(doomed)
	cleanup.After.RunOnFailure = true
	cleaner := e.submit(cleanup)
	quick.ends(ledger.Succeeded)

	e.until(upheaval)
	joins[0].runNow()
	for _, j := range append(joins, child, grandchild, cleaner) {
		j.waitsFor(pb.WaitReason_WAIT_REASON_AFTER)
	}
	slow.runNow()
	doomed.runNow()
	for _, j := range joins {
		inOrder(slow, j)
	}
	cleaner.ends(ledger.Succeeded)
	for _, j := range []*job{child, grandchild, e.submit(after(doomed))} {
		j.ends(ledger.Cancelled)
		j.ran(0)
	}
}

// retryStranded recovers a chain of jobs after its first has failed.
func retryStranded(e *errand) {
	e.staff()
	root := e.submit(client.Job{Delay: time.Second}, giveUp, take(time.Second))
	child, unwanted := e.submit(after(root), take(time.Second)), e.submit(after(root))
	grandchild := e.submit(after(child))
	unwanted.cancel()
	grandchild.ends(ledger.Cancelled)

	// A result outlasts its retention while a job depends on it.
	needed := e.submit(client.Job{Retention: time.Second}, take(time.Second))
	reader := after(needed)
	reader.Delay = 2 * day
	e.submit(reader)
	needed.ends(ledger.Succeeded)

	e.until(upheaval)
	e.expect(needed.is(ledger.Succeeded).GetResult() != nil, "a dependency's result is gone")
	root.retry()
	c := e.dial(e.keys[keyPlatform], e.tenant)
	got(rpc.NewBulkServiceClient(c.HTTP, c.URL, c.Options...).StartBulk(e.ctx, &pb.StartBulkRequest{
		Spec: &pb.BulkSpec{
			Action: pb.BulkAction_BULK_ACTION_RETRY,
			Filter: &pb.JobFilter{Stranded: true, Operation: e.name},
		},
	})).or(e)
	grandchild.visit(1)
	inOrder(root, child, grandchild)
	unwanted.is(ledger.Cancelled)
}

// takeTurns submits jobs beside a backlog: everyday ones pass it, and an overflow job does not.
func takeTurns(e *errand) {
	const everyday = "turn-everyday"
	e.work(worker.Config{Slots: 3, Prefetch: -1}, everyday)
	greedy := e.neighbor("greedy")
	greedy.update(quotas("jobs=1,per=day,overflow=sideline"))
	allSucceed(greedy.submit(client.Job{}))
	e.submitMany(60, client.Job{}, take(time.Second))[0].visit(1)
	overflow := greedy.submit(client.Job{})

	for _, spec := range []client.Job{{Operation: everyday}, {Class: cell.ClassBatch}} {
		j := e.submit(spec)
		e.onTime("the start beside the tenant's backlog", j.visit(1).Begin, j.sent)
	}

	e.sleep(promptly)
	overflow.ran(0)
	got(e.CancelAll(e.ctx, client.Filter{}, nil)).or(e)
	overflow.ends(ledger.Succeeded)
}

// batchIs expects a batch's state, and its total, succeeded, failed and cancelled jobs.
func (e *errand) batchIs(id string, state pb.BatchState, counts [4]int64) {
	b := got(e.GetBatch(e.ctx, id)).or(e)
	c := b.GetCounts()
	equal(e, "the batch's state", b.GetState(), state)
	equal(e, "the batch's counts",
		[4]int64{c.GetTotal(), c.GetSucceeded(), c.GetFailed(), c.GetCancelled()}, counts)
}

// closeBatch closes a batch with all three follow-up jobs.
func (e *errand) closeBatch(id string) (then, onSuccess, onFailure *job) {
	then, onSuccess, onFailure = e.draft(client.Job{}), e.draft(client.Job{}), e.draft(client.Job{})
	b := got(e.CloseBatch(e.ctx, id, client.Followers{
		Then: &then.spec, OnSuccess: &onSuccess.spec, OnFailure: &onFailure.spec,
	})).or(e)
	then.ID, onSuccess.ID, onFailure.ID = b.GetThenJobId(), b.GetOnSuccessJobId(),
		b.GetOnFailureJobId()
	return then, onSuccess, onFailure
}

func fillBatch(e *errand) {
	e.staff()
	const id = "import"
	hook := e.receiver(http.StatusOK)
	got(e.CreateBatch(e.ctx, client.Batch{ID: id, Callback: hook.callback})).or(e)
	member := client.Job{BatchID: id}
	allSucceed(e.submitMany(2, member, fail, succeed)...)
	e.sleep(promptly)
	e.batchIs(id, pb.BatchState_BATCH_STATE_OPEN, [4]int64{2, 2, 0, 0})

	// A running job adds a child after the batch was closed.
	child := e.draft(client.Job{}, take(time.Second))
	parent := e.submit(client.Job{BatchID: id, Delay: time.Hour},
		func(ctx context.Context, task *worker.Task) error {
			_, err := e.Submit(ctx, task.Child(child.spec))
			return err
		})
	then, onSuccess, onFailure := e.closeBatch(id)
	dependent := e.submit(client.Job{After: client.After{Batches: []string{id}}})

	e.until(upheaval)
	e.batchIs(id, pb.BatchState_BATCH_STATE_CLOSED, [4]int64{3, 2, 0, 0})
	e.expect(e.try(member).err != nil, "a closed batch accepted a job")
	equal(e, "webhooks before the batch is done", len(hook.requests()), 0)
	parent.runNow()
	for _, v := range allSucceed(then, onSuccess, dependent) {
		e.onTime("the start after the batch", v.Begin, child.end(1))
	}
	onFailure.ends(ledger.Cancelled)
	e.expect(e.try(parent.visit(1).task.Child(client.Job{})).err != nil,
		"a child was accepted after its parent's attempt")
	e.batchIs(id, pb.BatchState_BATCH_STATE_SUCCEEDED, [4]int64{4, 4, 0, 0})
	hook.receives(1, `"batch.ended"`)
	e.expect(got(e.CreateBatch(e.ctx, client.Batch{ID: id})).err != nil, "the batch reopened")
}

func breakBatches(e *errand) {
	e.staff()
	create := func(id string) client.Job {
		got(e.CreateBatch(e.ctx, client.Batch{ID: id})).or(e)
		return client.Job{BatchID: id}
	}

	release := make(chan struct{})
	member := create("failing")
	failed, slow := e.submit(member, giveUp, succeed), e.submit(member, holdUntil(release))
	then, onSuccess, onFailure := e.closeBatch("failing")
	onFailure.ends(ledger.Succeeded)
	then.ran(0)
	close(release)
	inOrder(slow, then)
	onSuccess.ends(ledger.Cancelled)
	e.batchIs("failing", pb.BatchState_BATCH_STATE_FAILED, [4]int64{2, 1, 1, 0})
	failed.retry()
	failed.ends(ledger.Succeeded)
	e.batchIs("failing", pb.BatchState_BATCH_STATE_SUCCEEDED, [4]int64{2, 2, 0, 0})
	then.ran(1)

	e.submit(create("awaited"), take(promptly))
	got(e.CloseBatch(e.ctx, "awaited", client.Followers{})).or(e)
	e.expect(e.DeleteBatch(e.ctx, "awaited") != nil, "an unfinished batch was deleted")
	equal(e, "the state after a wait", got(e.WaitBatch(e.ctx, "awaited")).or(e).GetState(),
		pb.BatchState_BATCH_STATE_SUCCEEDED)

	member = create("unwanted")
	member.Delay = time.Hour
	unwanted, outsider := e.submitMany(3, member), e.submit(client.Job{Delay: time.Hour})
	then, _, _ = e.closeBatch("unwanted")
	got(e.CancelBatch(e.ctx, "unwanted")).or(e)
	then.ends(ledger.Succeeded)
	e.batchIs("unwanted", pb.BatchState_BATCH_STATE_CANCELLED, [4]int64{3, 0, 0, 3})
	e.sleep(promptly)
	e.must(e.DeleteBatch(e.ctx, "unwanted"))
	e.sleep(promptly)
	got(e.GetBatch(e.ctx, "unwanted")).rejected(e, client.ErrNotFound)
	unwanted[0].is(ledger.Missing)
	outsider.is(ledger.Delayed)
	slow.is(ledger.Succeeded)
}
