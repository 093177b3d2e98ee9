package cellserver_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func waiting(l *pb.JobLease, wait *pb.Wait) *pb.Outcome {
	return &pb.Outcome{JobId: l.GetJobId(), Token: l.GetToken(), Result: &pb.Outcome_Wait{Wait: wait}}
}

// startParent submits a job of the operation "parent", and leases it.
func (w *testCell) startParent(job *pb.JobSpec) *pb.JobLease {
	w.t.Helper()
	job.Operation = "parent"
	w.submit(w.acme, job)
	return w.leaseOne(w.worker, "s", "parent")
}

func childrenOf(parent *pb.JobLease, name string) string {
	return "wait:" + parent.GetJobId() + ":" + name
}

// submitChildren does what an SDK does before it waits, and returns the children's IDs.
func (w *testCell) submitChildren(parent *pb.JobLease, name string, n int) (ids []string) {
	w.t.Helper()
	id := childrenOf(parent, name)
	w.createBatch(&pb.CreateBatchRequest{
		BatchId: id, Class: parent.GetClass(), Retention: durationpb.New(time.Minute),
	})

	for i := range n {
		ids = append(ids, w.submit(w.acme, &pb.JobSpec{
			Operation: "child", Class: parent.GetClass(), BatchId: id,
			IdempotencyKey: fmt.Sprint(id, "/", i), ParentJobId: parent.GetJobId(),
		}))
	}
	return ids
}

// fanOut submits children, and makes their parent wait for them.
func (w *testCell) fanOut(parent *pb.JobLease, name string, n int) []string {
	w.t.Helper()
	ids := w.submitChildren(parent, name, n)
	w.reportOne(waiting(parent, &pb.Wait{Name: name, BatchIds: []string{childrenOf(parent, name)}}))
	return ids
}

func (w *testCell) wake(id string) (changed bool) {
	w.t.Helper()
	resp, err := w.Jobs().RunJobNow(w.acme, &pb.RunJobNowRequest{JobId: id})
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetChanged()
}

// resume leases the parent, and checks its waits, as in "pages FINISHED 2/1/0".
func (w *testCell) resume(want ...string) *pb.JobLease {
	w.t.Helper()
	l := w.leaseOne(w.worker, "s", "parent")

	var got []string
	for _, r := range l.GetWaits() {
		got = append(got, fmt.Sprintf("%s %s %d/%d/%d", r.GetName(),
			strings.TrimPrefix(r.GetResult().String(), "WAIT_RESULT_"),
			r.GetSucceeded(), r.GetFailed(), r.GetUnfinished()))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Errorf("the waits are %q, want %q", got, want)
	}
	w.checkInvariants()
	return l
}

// wantParked checks that a job is still in its wait after some minutes.
func (w *testCell) wantParked(l *pb.JobLease) {
	w.t.Helper()
	time.Sleep(5 * time.Minute)
	w.wantState(w.acme, l.GetJobId(), engine.Delayed)
	w.checkInvariants()
}

func TestAParentWaitsInTurnWithoutASlotOrAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", RunningMax: 1})
		key := []*pb.ConcurrencyKey{{Key: "k", Max: 1}}
		parent := w.startParent(&pb.JobSpec{
			ConcurrencyKeys: key, Retry: &pb.RetryPolicy{AtMostOnce: true},
			DeadlineAfter: durationpb.New(time.Second),
		})

		w.fanOut(parent, "pages", 3)
		w.runOne("child", true)
		w.runOne("child", false)
		w.wantParked(parent)
		why := w.explain(parent.GetJobId())
		if why.GetReason() != pb.WaitReason_WAIT_REASON_AFTER ||
			!strings.Contains(why.GetMessage(), "2 of 3 jobs have finished") {
			t.Error(why)
		}
		w.runOne("child", true)

		parent = w.resume("pages FINISHED 2/1/0")
		other := w.submit(w.acme, &pb.JobSpec{Operation: "child", ConcurrencyKeys: key})
		w.reportOne(waiting(parent, &pb.Wait{Name: "other", JobIds: []string{other}}))
		w.runOne("child", true)

		w.fanOut(w.resume("pages FINISHED 2/1/0", "other FINISHED 1/0/0"), "none", 0)
		parent = w.resume("pages FINISHED 2/1/0", "other FINISHED 1/0/0", "none FINISHED 0/0/0")
		w.reportOne(succeeded(parent, "1"))
		if j := w.wantState(w.acme, parent.GetJobId(), engine.Succeeded); j.GetFailedAttempts() != 0 {
			t.Error(j)
		}
	})
}

func TestAWakeUpIsNeverLost(t *testing.T) {
	approval := &pb.Wait{Name: "approval"}
	for name, arrive := range map[string]func(*testCell, *pb.JobLease) *pb.JobLease{
		"running": func(w *testCell, l *pb.JobLease) *pb.JobLease {
			w.wake(l.GetJobId())
			return l
		},
		"ready": func(w *testCell, l *pb.JobLease) *pb.JobLease {
			w.reportOne(released(l, &pb.Release{}))
			w.wake(l.GetJobId())
			return w.resume()
		},
		"in backoff": func(w *testCell, l *pb.JobLease) *pb.JobLease {
			w.reportOne(failed(l, &pb.Failure{RetryAfter: durationpb.New(time.Hour)}))
			w.wake(l.GetJobId())
			return w.resume()
		},
		"before a failure and a retry": func(w *testCell, l *pb.JobLease) *pb.JobLease {
			w.wake(l.GetJobId())
			w.reportOne(failed(l, &pb.Failure{Fatal: true}))
			w.mustRetryJob(&pb.RetryJobRequest{JobId: l.GetJobId()})
			return w.resume()
		},
		"before a failover": func(w *testCell, l *pb.JobLease) *pb.JobLease {
			w.wake(l.GetJobId())
			w.failover()
			return l
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				w.reportOne(waiting(arrive(w, w.startParent(&pb.JobSpec{})), approval))

				// The wake-up counts once.
				l := w.resume("approval WOKEN 0/0/0")
				w.reportOne(waiting(l, approval))
				w.wantParked(l)
				if !w.wake(l.GetJobId()) {
					t.Error("the wake-up changed nothing")
				}
				w.resume("approval WOKEN 0/0/0")
			})
		})
	}
}

func TestAWakeUpBeforeTheFirstRunIsKeptInABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.fillBacklog(w.acme, 3000)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "parent"})
		if w.wake(id) {
			t.Error("the wake-up of a ready job ended something")
		}

		w = w.restarted()
		w.reportOne(waiting(w.resume(), &pb.Wait{Name: "approval"}))
		w.resume("approval WOKEN 0/0/0")
	})
}

func TestAWakeUpAndAWaitInOneEntry(t *testing.T) {
	for _, wakeFirst := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			l := w.startParent(&pb.JobSpec{})
			first := func() error { w.wake(l.GetJobId()); return nil }
			second := func() error { w.reportOne(waiting(l, &pb.Wait{Name: "a"})); return nil }
			if !wakeFirst {
				first, second = second, first
			}

			w.inOneEntry(first, second)
			w.resume("a WOKEN 0/0/0")
		})
	}
}

func TestAWakeUpOutlastsAWaitForChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		w.fanOut(l, "pages", 1)

		w.wake(l.GetJobId())
		w.wantParked(l)
		w.runOne("child", true)

		w.reportOne(waiting(w.resume("pages FINISHED 1/0/0"), &pb.Wait{Name: "approval"}))
		w.resume("pages FINISHED 1/0/0", "approval WOKEN 0/0/0")
	})
}

func TestAWakeUpEndsOnlyTheSnoozeOfItsAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		snooze := &pb.Release{Delay: durationpb.New(24 * time.Hour)}
		l := w.startParent(&pb.JobSpec{})

		w.wake(l.GetJobId())
		w.reportOne(released(l, snooze))
		w.reportOne(released(w.resume(), snooze))

		w.wantParked(l)
		if why := w.explain(l.GetJobId()); why.GetReasonName() != "snoozed" {
			t.Error(why)
		}
	})
}

func TestReleasingDelayedJobsApprovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "parent", Delay: durationpb.New(time.Hour)})
		w.wake(id)

		l := w.resume()
		w.reportOne(waiting(l, &pb.Wait{Name: "approval", Timeout: durationpb.New(time.Hour)}))
		w.wantBulkDone(w.beginBulk(&pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RUN_NOW}), 0)

		w.wantParked(l)
		if why := w.explain(id); why.GetReason() != pb.WaitReason_WAIT_REASON_WAKE_UP {
			t.Error(why)
		}
	})
}

func TestAWaitTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l, timeout := w.startParent(&pb.JobSpec{}), durationpb.New(time.Minute)
		children := w.submitChildren(l, "pages", 3)
		w.reportOne(waiting(l, &pb.Wait{
			Name: "pages", BatchIds: []string{childrenOf(l, "pages")}, Timeout: timeout,
		}))
		w.runOne("child", true)

		time.Sleep(time.Minute)
		w.reportOne(waiting(w.resume("pages TIMED_OUT 1/0/2"), &pb.Wait{Name: "a", Timeout: timeout}))
		time.Sleep(time.Minute)
		w.resume("pages TIMED_OUT 1/0/2", "a TIMED_OUT 0/0/0")
		w.wantState(w.acme, children[2], engine.Ready)
	})
}

func TestAnInvalidWaitFailsItsJob(t *testing.T) {
	type parentOf = func(*testCell, *pb.JobLease) *pb.Wait
	jobs := func(ids ...string) *pb.Wait { return &pb.Wait{Name: "a", JobIds: ids} }
	batches := func(ids ...string) *pb.Wait { return &pb.Wait{Name: "a", BatchIds: ids} }
	after := func(id string) *pb.JobSpec {
		return &pb.JobSpec{Operation: "next", After: &pb.After{JobIds: []string{id}}}
	}
	const cycle = "cannot finish before this job does"

	for _, c := range []struct {
		name, want string
		wait       parentOf
	}{
		{"itself", cycle, func(_ *testCell, l *pb.JobLease) *pb.Wait { return jobs(l.GetJobId()) }},
		{"its own batch", cycle, func(*testCell, *pb.JobLease) *pb.Wait { return batches("own") }},
		{"an indirect dependent", cycle, func(w *testCell, l *pb.JobLease) *pb.Wait {
			return jobs(w.submit(w.acme, after(w.submit(w.acme, after(l.GetJobId())))))
		}},
		{"a child that depends on it", cycle, func(w *testCell, l *pb.JobLease) *pb.Wait {
			w.submitChildren(l, "a", 1)
			child := after(l.GetJobId())
			child.BatchId = childrenOf(l, "a")
			w.submit(w.acme, child)
			return batches(child.GetBatchId())
		}},
		{"a later job of its sequence", cycle, func(w *testCell, _ *pb.JobLease) *pb.Wait {
			return jobs(w.submit(w.acme, &pb.JobSpec{Operation: "next", Sequence: "q"}))
		}},
		{"a job that waits for it", cycle, func(w *testCell, l *pb.JobLease) *pb.Wait {
			w.submit(w.acme, &pb.JobSpec{Operation: "other"})
			other := w.leaseOne(w.worker, "o", "other")
			w.reportOne(waiting(other, jobs(l.GetJobId())))
			return jobs(other.GetJobId())
		}},
		{"another tenant's job", "does not have", func(w *testCell, _ *pb.JobLease) *pb.Wait {
			return jobs(w.submit(w.globex, &pb.JobSpec{Operation: "next"}))
		}},
		{"another class", "does not have", func(w *testCell, _ *pb.JobLease) *pb.Wait {
			return jobs(w.submit(w.acme, &pb.JobSpec{Operation: "next", Class: batch}))
		}},
		{"an open batch", "close it", func(w *testCell, _ *pb.JobLease) *pb.Wait {
			w.createBatch(&pb.CreateBatchRequest{BatchId: "open"})
			return batches("open")
		}},
		{"no name", "wait.name", func(*testCell, *pb.JobLease) *pb.Wait { return &pb.Wait{} }},
		{"a malformed ID", "wait.job_ids", func(*testCell, *pb.JobLease) *pb.Wait { return jobs("17") }},
		{"a negative timeout", "wait.timeout", func(*testCell, *pb.JobLease) *pb.Wait {
			return &pb.Wait{Name: "a", Timeout: durationpb.New(-time.Second)}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				w.createBatch(&pb.CreateBatchRequest{BatchId: "own"})
				l := w.startParent(&pb.JobSpec{BatchId: "own", Sequence: "q"})
				w.closeBatch(&pb.CloseBatchRequest{BatchId: "own"})

				w.reportOne(waiting(l, c.wait(w, l)))

				j := w.wantState(w.acme, l.GetJobId(), engine.Failed)
				if !strings.Contains(j.GetError(), c.want) {
					t.Errorf("the error is %q, want %q", j.GetError(), c.want)
				}
				w.checkInvariants()
			})
		})
	}
}

func TestTwoWaitsOfOneEntryCloseNoCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		a := w.startParent(&pb.JobSpec{})
		w.submit(w.acme, &pb.JobSpec{Operation: "other"})
		b := w.leaseOne(w.worker, "o", "other")

		w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{
			waiting(a, &pb.Wait{Name: "b", JobIds: []string{b.GetJobId()}}),
			waiting(b, &pb.Wait{Name: "a", JobIds: []string{a.GetJobId()}}),
		}})

		w.resume("b FINISHED 0/1/0")
	})
}

func TestAChildCannotJoinItsParentsSequence(t *testing.T) {
	w := startCell(t, nil)
	l := w.startParent(&pb.JobSpec{Sequence: "q"})
	w.submitChildren(l, "a", 0)

	w.wantRejected(&pb.JobSpec{Operation: "child", BatchId: childrenOf(l, "a"), Sequence: "q"},
		connect.CodeInvalidArgument, "BAD_FIELD", "job.sequence")
}

func TestAJobHasALimitedNumberOfWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Links.AfterMax = 50 })
		var ids []string
		for range 50 {
			ids = append(ids, w.submit(w.acme, &pb.JobSpec{Operation: "child"}))
			w.runOne("child", true)
		}

		l := w.startParent(&pb.JobSpec{})
		for i := range engine.WaitsMax / len(ids) {
			w.reportOne(waiting(l, &pb.Wait{Name: fmt.Sprint(i), JobIds: ids}))
			l = w.leaseOne(w.worker, "s", "parent")
		}
		w.reportOne(waiting(l, &pb.Wait{Name: "0", JobIds: ids}))
		w.reportOne(waiting(w.leaseOne(w.worker, "s", "parent"), &pb.Wait{Name: "more"}))

		if j := w.wantState(w.acme, l.GetJobId(), engine.Failed); !strings.Contains(j.GetError(), "waits_max") {
			t.Error(j.GetError())
		}
	})
}

func TestAParentKeepsItsSequenceAndItsUniqueKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		head := w.startParent(&pb.JobSpec{Sequence: "q"})
		next := w.submit(w.acme, &pb.JobSpec{Operation: "parent", Sequence: "q"})
		w.fanOut(head, "pages", 1)
		w.wantParked(head)
		w.wantState(w.acme, next, engine.Delayed)

		unique := &pb.JobSpec{UniqueKey: "u"}
		l := w.startParent(unique)
		var again string
		children := w.submitChildren(l, "pages", 1)
		w.inOneEntry(func() error {
			w.reportOne(waiting(l, &pb.Wait{Name: "pages", BatchIds: []string{childrenOf(l, "pages")}}))
			return nil
		}, func() error {
			again = w.submit(w.acme, unique)
			return nil
		})
		if again != l.GetJobId() {
			t.Errorf("the submission gave %s, want the waiting %s", again, l.GetJobId())
		}
		w.wantDuplicate(w.acme, unique, l.GetJobId())

		unique.UniquePolicy = pb.UniquePolicy_UNIQUE_POLICY_REPLACE
		w.submit(w.acme, unique)
		time.Sleep(time.Second)
		w.wantState(w.acme, l.GetJobId(), engine.Cancelled)
		w.wantState(w.acme, children[0], engine.Cancelled)
		w.checkInvariants()
	})
}

func TestAScheduleSkipsWhileItsJobWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		spec := cronSpec("@every 10s", pb.Overlap_OVERLAP_SKIP)
		spec.Job.Operation = "parent"
		w.newSchedule(w.acme, "s", spec)
		w.fanOut(w.resume(), "pages", 1)

		time.Sleep(75 * time.Second)
		w.runOne("child", false)
		w.reportOne(failed(w.resume("pages FINISHED 0/1/0"), &pb.Failure{Fatal: true}))

		status := w.scheduleStatus(w.acme, "s")
		runs := status.GetRuns()
		if status.GetSubmitted() != 1 || runs[len(runs)-1].GetState() != pb.JobState_JOB_STATE_FAILED {
			t.Error(status)
		}
	})
}

func TestCancellingAParentCancelsOnlyItsChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		own := w.submitChildren(l, "pages", 300)
		named := w.submit(w.acme, &pb.JobSpec{
			Operation: "named", IdempotencyKey: "k", ParentJobId: l.GetJobId(),
		})
		shared := w.submit(w.acme, &pb.JobSpec{Operation: "shared"})
		w.reportOne(waiting(l, &pb.Wait{
			Name: "pages", JobIds: []string{named, shared}, BatchIds: []string{childrenOf(l, "pages")},
		}))

		// One child has children, and another is running.
		own = append(own, w.fanOut(w.leaseOne(w.worker, "s", "child"), "rows", 2)...)
		w.leaseOne(w.worker, "s", "child")

		w.mustCancelJob(l.GetJobId())
		w.failover()
		time.Sleep(time.Second)

		for _, id := range append(own, named) {
			w.wantState(w.acme, id, engine.Cancelled)
		}
		w.wantState(w.acme, shared, engine.Ready)
		if due := stateOf(w.Node).NextDue(engine.ObjectOrphans); due != 0 {
			t.Errorf("orphans are still due at %v", due)
		}
		w.checkInvariants()
	})
}

func TestCancellingAParentStopsItsSubmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		first := w.submitChildren(l, "pages", 1)[0]

		errs := w.inOneEntry(func() error { w.mustCancelJob(l.GetJobId()); return nil }, func() error {
			_, err := w.offer(w.acme, &pb.JobSpec{Operation: "child", BatchId: childrenOf(l, "pages")})
			return err
		})
		time.Sleep(time.Second)

		wantRejection(t, "a late child", errs[1], connect.CodeFailedPrecondition, "BATCH_PARENT", "")
		w.wantState(w.acme, first, engine.Cancelled)
		w.checkInvariants()
	})
}

func TestARetriedParentSeesItsRetriedChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortRetention)
		l := w.startParent(&pb.JobSpec{})
		children := w.fanOut(l, "pages", 2)
		w.runOne("child", true)
		w.runOne("child", false)
		w.reportOne(failed(w.resume("pages FINISHED 1/1/0"), &pb.Failure{Fatal: true}))
		time.Sleep(30 * time.Minute)

		w.mustRetryJob(&pb.RetryJobRequest{JobId: children[1]})
		w.mustRetryJob(&pb.RetryJobRequest{JobId: l.GetJobId()})
		l = w.resume("pages PENDING 0/0/0")
		w.reportOne(waiting(l, &pb.Wait{Name: "pages", BatchIds: []string{childrenOf(l, "pages")}}))
		w.runOne("child", true)

		w.reportOne(succeeded(w.resume("pages FINISHED 2/0/0"), "1"))
		time.Sleep(2 * time.Minute)
		if w.hasBatch(childrenOf(l, "pages")) {
			t.Error("the batch outlasts its parent")
		}
	})
}

func TestAParentThatFailedWhileSubmittingFindsItsChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { shortKeys(c); shortRetention(c) })
		l := w.startParent(&pb.JobSpec{})
		w.submitChildren(l, "pages", 2)
		w.runOne("child", true)
		w.runOne("child", false)
		w.reportOne(failed(l, &pb.Failure{Fatal: true}))
		time.Sleep(30 * time.Minute)

		w.mustRetryJob(&pb.RetryJobRequest{JobId: l.GetJobId()})
		w.fanOut(w.resume(), "pages", 3)
		w.runOne("child", true)
		w.resume("pages FINISHED 2/1/0")
	})
}

func TestResultsLastAsLongAsTheJobThatWaitedForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, shortRetention)
		l := w.startParent(&pb.JobSpec{})
		other := w.submit(w.acme, &pb.JobSpec{Operation: "child"})
		w.reportOne(waiting(l, &pb.Wait{Name: "other", JobIds: []string{other}}))
		w.runOne("child", true)
		w.reportOne(waiting(w.resume("other FINISHED 1/0/0"), &pb.Wait{Name: "approval"}))

		w.wantParked(l)
		if w.retained(other) != 1 {
			t.Error("the result is gone")
		}

		w.mustCancelJob(l.GetJobId())
		if w.retained(other) != 0 {
			t.Error("the result outlasts its reader")
		}
		w.checkInvariants()
	})
}

func TestWaitsSurviveAMoveAndARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		w := p.cells[0]
		var parents []*pb.JobLease
		for range 4 {
			parents = append(parents, w.startParent(&pb.JobSpec{Class: batch}))
			w.fanOut(parents[len(parents)-1], "pages", 1)
		}
		asleep := w.startParent(&pb.JobSpec{Class: batch})
		w.reportOne(waiting(asleep, &pb.Wait{Name: "approval"}))

		p.stage(batch)
		p.copy(batch, 0)
		w.wake(parents[0].GetJobId())
		w.mustCancelJob(parents[3].GetJobId())
		p.switchOver(batch)
		p.check()

		w = p.cells[1].restarted()
		w.runOne("child", true)
		w.reportOne(waiting(w.resume("pages FINISHED 1/0/0"), &pb.Wait{Name: "approval"}))
		w.reportOne(succeeded(w.resume("pages FINISHED 1/0/0", "approval WOKEN 0/0/0"), "1"))

		w.wake(asleep.GetJobId())
		w.resume("approval WOKEN 0/0/0")
	})
}

// A wait's results, the event flight.Woken and the object engine.ObjectOrphans all follow from a
// stored wait or a batch of children.
func TestAWaitNeedsItsLevel(t *testing.T) {
	results := map[engine.WaitResult]pb.WaitResult{
		engine.WaitPending:  pb.WaitResult_WAIT_RESULT_PENDING,
		engine.WaitFinished: pb.WaitResult_WAIT_RESULT_FINISHED,
		engine.WaitWoken:    pb.WaitResult_WAIT_RESULT_WOKEN,
		engine.WaitTimedOut: pb.WaitResult_WAIT_RESULT_TIMED_OUT,
	}

	for _, level := range []int{cell.LevelMin, cell.Level16} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { c.Leader.Level = level })
			allowed := level == cell.Level16
			l := w.startParent(&pb.JobSpec{})
			id := l.GetJobId()

			_, err := w.Batches().CreateBatch(w.acme, &pb.CreateBatchRequest{BatchId: childrenOf(l, "a")})
			if (err == nil) != allowed {
				t.Errorf("at level %d, a batch of children gets %v", level, err)
			}

			w.wake(id)
			w.reportOne(waiting(l, &pb.Wait{Name: "a"}))
			j := w.job(w.acme, id)
			if rejected := strings.Contains(j.GetError(), "feature level 16"); rejected == allowed ||
				j.GetWakeUpPending() {
				t.Errorf("at level %d, the job is %v", level, j)
			}

			jobID, _ := cell.ParseJobID("", id)
			stored := stateOf(w.Node).Job(jobID)
			wait, hasWait := stored.LastWait()
			want, got := pb.WaitResult_WAIT_RESULT_UNSPECIFIED, pb.WaitResult_WAIT_RESULT_UNSPECIFIED
			if hasWait {
				want, got = results[wait.Result], j.GetWaits()[0].GetResult()
			}
			if recordsWoken := stored.EndedInWait(); hasWait != allowed || recordsWoken != allowed || got != want {
				t.Errorf("at level %d, the wait is %+v, and the event %d is recorded: %v",
					level, wait, flight.Woken, recordsWoken)
			}

			w.mustCancelJob(id)
			if n := stored.Lane.ObjectCount(engine.ObjectOrphans); n != 0 {
				t.Errorf("at level %d, %d parents without children are listed", level, n)
			}
		})
	}
}

func TestAFullBacklogRejectsNoOrdinaryWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		w.fanOut(l, "pages", 1)
		w.runOne("child", true)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Payload: jsonPayload(strings.Repeat("1", 60<<10))})
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", BacklogBytesMax: 4 << 10})

		w.reportOne(waiting(w.resume("pages FINISHED 1/0/0"), &pb.Wait{Name: "approval"}))

		if j := w.job(w.acme, l.GetJobId()); j.GetFailedAttempts() > 0 {
			t.Error(j.GetError())
		}
	})
}

func TestAJobThatHasWaitedSnoozesPastItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{DeadlineAfter: durationpb.New(time.Second)})
		w.reportOne(waiting(l, &pb.Wait{Name: "a", Timeout: durationpb.New(3 * time.Second)}))

		w.reportOne(released(w.resume("a TIMED_OUT 0/0/0"), &pb.Release{Delay: durationpb.New(time.Second)}))
		w.resume("a TIMED_OUT 0/0/0")
	})
}

func TestTheOpenBatchOfACancelledParentIsNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		w.submitChildren(l, "pages", 1)
		w.mustCancelJob(l.GetJobId())

		time.Sleep(61 * time.Minute)
		w.wantProblem(problem.StalledBatches, "")
	})
}

func TestAGrandchildCannotFollowAJobThatWaitsForTheParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		w.fanOut(l, "pages", 1)
		w.submit(w.acme, &pb.JobSpec{
			Operation: "next", Sequence: "q", After: &pb.After{JobIds: []string{l.GetJobId()}},
		})

		child := w.leaseOne(w.worker, "s", "child")
		w.wantRejected(&pb.JobSpec{
			Operation: "child", Sequence: "q", BatchId: childrenOf(l, "pages"),
			BatchParent: child.GetJobId() + ":" + child.GetToken(),
		}, connect.CodeInvalidArgument, "BAD_FIELD", "job.sequence")
	})
}

// If the second child counted as a duplicate, the parent would succeed without it.
func TestNoAttemptCanGiveTwoChildrenOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startParent(&pb.JobSpec{})
		w.submitChildren(l, "pages", 1)
		again := &pb.JobSpec{
			Operation: "child", BatchId: childrenOf(l, "pages"), Payload: jsonPayload("2"),
			IdempotencyKey: childrenOf(l, "pages") + "/0",
		}
		if _, err := w.offer(w.acme, again); connect.CodeOf(err) != connect.CodeAlreadyExists {
			t.Errorf("two children of one attempt share a key: %v", err)
		}

		w.reportOne(released(l, &pb.Release{Delay: durationpb.New(time.Second)}))
		w.resume()
		if _, err := w.offer(w.acme, again); connect.CodeOf(err) != connect.CodeAlreadyExists {
			t.Errorf("the children of two attempts share a key: %v", err)
		}
	})
}

func TestEstimatesKeepNoParentFromItsChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		quotas, err := tenancy.ParseQuotas("quota", []string{"tokens=1000,per=month"})
		if err != nil {
			t.Fatal(err)
		}
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", Quotas: quotas})
		l := w.startParent(&pb.JobSpec{Resources: map[string]float64{"tokens": 1000}})

		if _, err := w.offer(w.acme, &pb.JobSpec{Operation: "other"}); err == nil {
			t.Error("the estimate rejects no job")
		}
		w.fanOut(l, "pages", 2)
	})
}

func TestResultsLeaveSpaceForTheNextChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.Leader.Limits.FinishedBytesMax = 100 << 10 })
		w.storePolicy(tenancy.TenantPolicy{Tenant: "acme", BacklogBytesMax: 200 << 10})
		w.fanOut(w.startParent(&pb.JobSpec{}), "a", 10)
		for range 10 {
			w.reportOne(succeeded(w.leaseOne(w.worker, "s", "child"), strings.Repeat("1", 50<<10)))
		}

		w.fanOut(w.resume("a FINISHED 10/0/0"), "b", 10)
	})
}
