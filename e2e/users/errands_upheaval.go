package users

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// whole returns everything that the API shows of the job, which is nil if it does not know it.
func (j *job) whole() *pb.Job {
	e := j.errand
	seen, err := e.Get(e.ctx, j.ID)
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	e.must(err)
	seen.Attempts = got(e.Attempts(e.ctx, j.ID)).or(e)
	return seen
}

// An amendment is a single change to an object, and how a user reads that object.
type amendment struct {
	change func()
	read   func() proto.Message
}

// amendCopy makes every kind of change after the tenant's state was copied. Each object gets only
// one, because a second might carry the first along. Only a restore may undo them.
func amendCopy(e *errand) {
	e.staff()
	var all []amendment
	for _, class := range cell.Classes() {
		all = slices.Concat(all, e.jobAmendments(class), e.objectAmendments(class))
	}
	read := func() (views []proto.Message) {
		for _, a := range all {
			views = append(views, a.read())
		}
		return views
	}
	e.sleep(promptly)

	e.until(copied)
	before := read()
	for _, a := range all {
		a.change()
	}
	e.sleep(pollEvery)

	// The worker may still be reconnecting after a gateway's restart.
	var want []proto.Message
	e.within(leaseDuration, "the amended jobs have run", func() bool {
		want = read()
		return !slices.ContainsFunc(want, isActiveJob)
	})
	for i := range all {
		e.expect(!proto.Equal(before[i], want[i]), "change %d had no effect on %v", i, before[i])
	}

	e.until(upheaval)
	if e.itinerary.kind == Restoration {
		want = before
	}
	for i, after := range read() {
		e.expect(proto.Equal(after, want[i]), "object %d is\n%v\ninstead of\n%v", i, after, want[i])
	}
}

// isActiveJob reports whether an object is a job that is about to change without an amendment.
func isActiveJob(object proto.Message) bool {
	j, ok := object.(*pb.Job)
	return ok &&
		(j.GetState() == pb.JobState_JOB_STATE_READY || j.GetState() == pb.JobState_JOB_STATE_LEASED)
}

func (e *errand) jobAmendments(class cell.Class) (all []amendment) {
	add := func(change func(*job), delay time.Duration, deeds ...deed) *job {
		mark := labels(e.name, fmt.Sprint(class, len(all)))
		j := e.submit(client.Job{Class: class, Delay: delay, Labels: mark, KeepLog: true}, deeds...)
		all = append(all, amendment{func() { change(j) }, func() proto.Message { return j.whole() }})
		return j
	}
	inBulk := func(b client.Bulk) func(*job) {
		return func(j *job) {
			b.Filter = client.Filter{Labels: j.spec.Labels, Class: class}
			e.bulk(b)
		}
	}

	add(func(j *job) { j.cancel() }, time.Hour)
	add((*job).retry, time.Hour).cancel()
	add((*job).runNow, time.Hour, leaveTraces(succeed))
	add((*job).runNow, time.Hour, leaveTraces(giveUp))
	add((*job).runNow, time.Hour, leaveTraces(returns(worker.Snooze(time.Hour))))

	// A bulk operation waits for batch jobs until the classes are in one cell again.
	if class == cell.ClassInteractive || e.itinerary.kind != Reversal {
		raise := client.Bulk{Action: pb.BulkAction_BULK_ACTION_PRIORITIZE, Priority: 9}
		add(inBulk(raise), time.Hour)
		add(inBulk(client.Bulk{Action: pb.BulkAction_BULK_ACTION_DELETE}), 0)
	}

	save := make(chan struct{})
	saver := e.submit(client.Job{Class: class}, func(ctx context.Context, task *worker.Task) error {
		return errors.Join(task.Checkpoint(ctx, "old"), holdUntil(save)(ctx, task),
			task.Checkpoint(ctx, "new"), hang(ctx, task))
	}, hang)

	return append(all, amendment{
		func() { close(save) }, func() proto.Message { return saver.get().GetCheckpoint() },
	})
}

// orMissing is like or, but returns the zero value for an object that was not found.
func (r response[T]) orMissing(e *errand) T {
	if errors.Is(r.err, client.ErrNotFound) {
		return r.value
	}
	return r.or(e)
}

func (e *errand) objectAmendments(class cell.Class) (all []amendment) {
	job := e.draft(client.Job{Class: class}).spec
	schedule := func(id, cron string) client.Schedule {
		return client.Schedule{ID: id, Cron: cron, Job: job}
	}
	newSchedule := func(id string) { got(e.CreateSchedule(e.ctx, schedule(id, "@yearly"))).or(e) }
	newBatch := func(id string) {
		got(e.CreateBatch(e.ctx, client.Batch{ID: id, Class: class})).or(e)
	}
	getSchedule := func(id string) proto.Message {
		return got(e.GetSchedule(e.ctx, id)).orMissing(e)
	}
	getBatch := func(id string) proto.Message { return got(e.GetBatch(e.ctx, id)).orMissing(e) }

	add := func(get func(string) proto.Message, create, change func(id string)) {
		id := fmt.Sprint(e.name, "-", class, "-", len(all))
		create(id)
		all = append(all, amendment{func() { change(id) }, func() proto.Message { return get(id) }})
	}
	add(getSchedule, func(string) {}, newSchedule)
	add(getSchedule, newSchedule, func(id string) { got(e.PauseSchedule(e.ctx, id)).or(e) })
	add(getSchedule, newSchedule, func(id string) { e.must(e.DeleteSchedule(e.ctx, id)) })
	add(getSchedule, newSchedule, func(id string) {
		got(e.UpdateSchedule(e.ctx, schedule(id, "0 0 1 6 *"))).or(e)
	})
	add(getBatch, func(string) {}, newBatch)
	add(getBatch, newBatch, func(id string) {
		got(e.CloseBatch(e.ctx, id, client.Followers{})).or(e)
	})
	return all
}

// useBothClasses reads each of its writes at once while the cluster is divided. A copy that is
// behind, or a list that is merged wrongly, gives another answer.
func useBothClasses(e *errand) {
	e.staff()
	later := func(class cell.Class) client.Job { return client.Job{Class: class, Delay: time.Hour} }
	old := slices.Concat(e.submitMany(3, later(cell.ClassBatch)),
		e.submitMany(3, later(cell.ClassInteractive)))
	own := client.Filter{Operation: e.name}

	e.until(divided)
	for _, j := range old {
		j.cancel()
		j.is(ledger.Cancelled)
		j.retry()
		j.is(ledger.Delayed)
	}

	var fresh []*job
	var specs []client.Job
	for i, class := range []cell.Class{cell.ClassBatch, cell.ClassInteractive, cell.ClassBatch} {
		spec := client.Job{Class: class, IdempotencyKey: fmt.Sprint(e.name, i)}
		j := e.draft(spec, take(pollEvery))
		fresh, specs = append(fresh, j), append(specs, j.spec)
	}
	var ids []string
	for i, result := range got(e.SubmitAll(e.ctx, specs)).or(e) {
		fresh[i].Submitted = got(result.Submitted, result.Err).or(e)
		ids = append(ids, result.ID)
		equal(e, "the job at its place", fresh[i].get().GetIdempotencyKey(), specs[i].IdempotencyKey)
	}
	got(e.WaitAll(e.ctx, ids)).or(e)
	e.onTime("the end of a wait for both classes", e.Now(), fresh[0].sent+pollEvery)
	e.lists(own, slices.Concat(old, fresh)...)
	equal(e, "cancelled jobs", got(e.CancelAll(e.ctx, own, nil)).or(e).Jobs, int64(len(old)))

	// After a restore, a user can safely submit everything since the backup again.
	e.until(upheaval)
	restored := e.itinerary.kind == Restoration
	for _, j := range fresh {
		j.ran(1)
		j.Submitted = got(e.Submit(e.ctx, j.spec)).or(e)
		equal(e, "a repeat is a duplicate", j.Duplicate, !restored)
	}
	e.lists(own, slices.Concat(old, fresh)...)
}

// outlastUpheaval checks the timers, queues and counts that a cell must rebuild.
func outlastUpheaval(e *errand) {
	const queued = "outlast-queued"
	first := e.staff()
	running, once := e.submit(client.Job{}, hang, succeed), e.submit(atMostOnce(), hang, succeed)
	failing := e.submit(client.Job{Retry: tries(2)}, fail, returns(worker.Snooze(time.Hour)), fail)
	failing.end(2)

	ready := func(headStart time.Duration) *job {
		return e.submit(client.Job{Operation: queued, Priority: headStart}, take(pollEvery/10))
	}
	low, older, newer, urgent := ready(-time.Hour), ready(0), ready(0), ready(time.Hour)
	blocked := after(e.submit(client.Job{Delay: 2 * day}))
	blocked.DeadlineAfter = 2 * time.Hour
	expiring := e.submit(blocked)
	got(e.CreateBatch(e.ctx, client.Batch{ID: e.name})).or(e)

	e.until(upheaval)
	failing.runNow()
	failing.ends(ledger.Failed)
	failing.ran(3)

	first.kill(0)
	e.work(worker.Config{Name: "successor", Slots: 1, Prefetch: -1}, queued)
	inOrder(urgent, older, newer, low)
	running.ends(ledger.Succeeded)
	once.ends(ledger.Failed)
	once.ran(1)

	e.until(hour23)
	expiring.is(ledger.Expired)
	got(e.GetBatch(e.ctx, e.name)).or(e)
	e.until(hour25)
	got(e.GetBatch(e.ctx, e.name)).rejected(e, client.ErrNotFound)
}

// continueBulk starts slow bulk operations just before the upheaval, and stops one.
func continueBulk(e *errand) {
	const jobs = 30
	spec := func(mark string) client.Job {
		return client.Job{Delay: time.Hour, Labels: labels(e.name, mark)}
	}
	start := func(mark string) string {
		e.submitMany(jobs, spec(mark))
		return got(e.StartBulk(e.ctx, client.Bulk{
			Action: pb.BulkAction_BULK_ACTION_CANCEL, Rate: 1,
			Filter: client.Filter{Labels: spec(mark).Labels},
		})).or(e).GetId()
	}
	cancelled := func(mark string) int64 {
		f := states(pb.JobState_JOB_STATE_CANCELLED)
		f.Labels = spec(mark).Labels
		return got(e.Count(e.ctx, f)).or(e)
	}

	stopped := start("stopped")
	e.sleep(promptly)
	got(e.StopBulk(e.ctx, stopped)).or(e)

	e.until(lagging)
	id := start("slow")
	e.sleep(pollEvery)
	late := e.submit(spec("slow"))

	e.until(upheaval)
	ctx, stop := context.WithTimeout(e.ctx, patience)
	defer stop()
	equal(e, "changed jobs", got(e.WaitBulk(ctx, id, nil)).or(e).GetChanged(), jobs)
	equal(e, "cancelled jobs", cancelled("slow"), jobs)
	between(e, "jobs cancelled before a stop", cancelled("stopped"), 1, 5)
	late.is(ledger.Delayed)
}
