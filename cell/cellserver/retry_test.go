package cellserver_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (w *testCell) mustCancelJob(id string) {
	w.t.Helper()
	if _, err := w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: id}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *testCell) mustRetryJob(req *pb.RetryJobRequest) *pb.Job {
	w.t.Helper()
	resp, err := w.Jobs().RetryJob(w.acme, req)
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetJob()
}

func (w *testCell) wantRetryRejected(req *pb.RetryJobRequest, reason, field string) {
	w.t.Helper()
	_, err := w.Jobs().RetryJob(w.acme, req)
	wantRejection(w.t, "the retry", err, connect.CodeFailedPrecondition, reason, field)
}

// wantGranted polls for a second with ten free slots, and expects n jobs.
func (w *testCell) wantGranted(session string, n int) []*pb.JobLease {
	w.t.Helper()
	got := w.lease(w.worker, &pb.LeaseRequest{
		Session: session, Operations: []string{"op"}, Slots: 10, Wait: durationpb.New(time.Second),
	})
	if len(got) != n {
		w.t.Fatalf("%s was granted %d jobs, want %d", session, len(got), n)
	}
	return got
}

func TestRetryKeepsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op", Delay: durationpb.New(time.Hour)})
		w.mustCancelJob(id)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
		w.wantGranted("w", 0)
		w.checkInvariants()
		time.Sleep(time.Hour)
		w.wantState(w.acme, id, engine.Ready)

		id = w.submit(w.acme, &pb.JobSpec{Operation: "op", Delay: durationpb.New(time.Hour)})
		w.mustCancelJob(id)
		if j := w.mustRetryJob(&pb.RetryJobRequest{JobId: id, Now: true}); j.GetNotBefore() != nil {
			t.Errorf("the job still shows the delay: %v", j)
		}
		w.wantGranted("w", 2)
		w.checkInvariants()
	})
}

func TestRetryKeepsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", DeadlineAfter: durationpb.New(time.Minute),
		})
		w.mustCancelJob(id)
		if j := w.mustRetryJob(&pb.RetryJobRequest{JobId: id}); j.GetDeadline() == nil {
			t.Error("the deadline is gone")
		}
		time.Sleep(2 * time.Minute)
		w.wantRetryRejected(&pb.RetryJobRequest{JobId: id, Now: true}, "RETRY_CONDITION",
			"drop_deadline")
		w.mustRetryJob(&pb.RetryJobRequest{JobId: id, DropDeadline: true})

		early := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", DeadlineAfter: durationpb.New(time.Minute),
		})
		w.mustCancelJob(early)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: early, DropDeadline: true})
		time.Sleep(2 * time.Minute)
		w.wantGranted("w", 2)
		w.checkInvariants()
	})
}

func TestRetryKeepsDependencies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		first := w.submit(w.acme, &pb.JobSpec{
			Operation: "first", Retention: durationpb.New(time.Minute),
		})
		after := func(anyEnd bool) *pb.JobSpec {
			return &pb.JobSpec{
				Operation: "op", After: &pb.After{JobIds: []string{first}, RunOnFailure: anyEnd},
			}
		}
		cleanup, next := w.submit(w.acme, after(true)), w.submit(w.acme, after(false))
		w.runOne("first", false)
		w.runOne("op", false)

		// The cleanup job was released once. It waits again because its dependency runs again.
		w.mustRetryJob(&pb.RetryJobRequest{JobId: first})
		w.mustRetryJob(&pb.RetryJobRequest{JobId: cleanup})
		w.wantGranted("idle", 0)
		w.runOne("first", false)
		w.runOne("op", true)

		time.Sleep(2 * time.Minute) // the failed dependency is forgotten
		w.wantRetryRejected(&pb.RetryJobRequest{JobId: next}, "RETRY_CONDITION", "now")
		w.mustRetryJob(&pb.RetryJobRequest{JobId: next, Now: true})
		w.runOne("op", true)
		w.checkInvariants()
	})
}

func TestRetryKeepsOverlapPolicy(t *testing.T) {
	for name, c := range map[string]struct {
		overlap pb.Overlap
		keys    int
		now     bool
		running int
	}{
		"skip":             {pb.Overlap_OVERLAP_SKIP, 0, false, 1},
		"queue, four keys": {pb.Overlap_OVERLAP_QUEUE, cell.ConcurrencyKeysMax, false, 1},
		"cancel":           {pb.Overlap_OVERLAP_CANCEL, 0, false, 1},
		"allow":            {pb.Overlap_OVERLAP_ALLOW, 0, false, 5},
		"skip, now":        {pb.Overlap_OVERLAP_SKIP, 1, true, 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				spec := cronSpec("* * * * *", c.overlap)
				for _, key := range []string{"a", "b", "c", "d"}[:c.keys] {
					spec.Job.ConcurrencyKeys = append(spec.Job.ConcurrencyKeys,
						&pb.ConcurrencyKey{Key: key, Max: 9})
				}
				w.newSchedule(w.acme, "sync", spec)
				time.Sleep(time.Second)
				for range 5 {
					time.Sleep(time.Minute)
					w.mustCancelJob(w.scheduleStatus(w.acme, "sync").GetRuns()[0].GetJobId())
				}
				cancelled := &pb.JobFilter{States: []pb.JobState{pb.JobState_JOB_STATE_CANCELLED}}
				resp, err := w.Jobs().RetryJobs(w.acme, &pb.RetryJobsRequest{
					Filter: cancelled, Now: c.now,
				})
				if err != nil || resp.GetRetried() != 5 {
					t.Fatalf("%v, %v", resp, err)
				}
				for left := 5; left > 0; left -= c.running {
					for _, l := range w.wantGranted("w", c.running) {
						w.report(w.worker, &pb.ReportRequest{
							Session: "w", Outcomes: []*pb.Outcome{succeeded(l, "1")},
						})
					}
				}
				w.checkInvariants()
			})
		})
	}
}

func TestRetryWaitsForTheOldHandler(t *testing.T) {
	for name, interfere := range map[string]func(w *testCell, old *pb.JobLease){
		"nothing else":    func(*testCell, *pb.JobLease) {},
		"a leader change": func(w *testCell, _ *pb.JobLease) { w.failover() },
		"a poll that omits the lease": func(w *testCell, _ *pb.JobLease) {
			w.lease(w.worker, &pb.LeaseRequest{
				Session: "old", Operations: []string{"other"}, Slots: 2, Sequence: 2,
				Wait: durationpb.New(time.Second),
			})
		},
		"a handler that is slow to stop": func(w *testCell, old *pb.JobLease) {
			for range 10 {
				<-time.After(10 * time.Second)
				w.report(w.worker, &pb.ReportRequest{
					Session:    "old",
					Extensions: []*pb.Extension{{JobId: old.GetJobId(), Token: old.GetToken()}},
				})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				keyed := func() *pb.JobSpec {
					return &pb.JobSpec{
						Operation: "op", ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: "k", Max: 1}},
					}
				}
				id := w.submit(w.acme, keyed())
				w.submit(w.acme, keyed())
				old := w.lease(w.worker, &pb.LeaseRequest{
					Session: "old", Operations: []string{"op"}, Slots: 1, Sequence: 1,
				})[0]
				w.mustCancelJob(id)
				w.mustRetryJob(&pb.RetryJobRequest{JobId: id, Now: true})
				interfere(w, old)
				w.wantGranted("new", 0)
				w.checkInvariants()
				w.report(w.worker, &pb.ReportRequest{
					Session: "old", Outcomes: []*pb.Outcome{released(old, &pb.Release{})},
				})
				w.wantGranted("new", 1)
			})
		})
	}
}

func TestRetryWaitsForTheOldHandlerAfterAMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		id := a.submit(a.acme, &pb.JobSpec{
			Operation: "op", Class: batch,
			ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: "k", Max: 1}},
		})
		a.wantGranted("old", 1)
		a.mustCancelJob(id)
		for _, class := range []pb.Class{batch, pb.Class_CLASS_INTERACTIVE} {
			p.stage(class)
			p.copy(class, 0)
			p.switchOver(class)
		}
		b.mustRetryJob(&pb.RetryJobRequest{JobId: id})
		b.wantGranted("new", 0)
		p.check()
		time.Sleep(time.Minute) // the old worker never calls again
		b.wantGranted("new", 1)
	})
}

func TestRetryRejectsReportsOfEarlierAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op"})
		old := w.leaseOne(w.worker, "old", "op")
		time.Sleep(time.Minute) // the lease expires
		w.mustCancelJob(id)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: id})
		late := failed(old, &pb.Failure{Fatal: true, Error: "late"})
		resp := w.report(w.worker, &pb.ReportRequest{
			Session: "old", Outcomes: []*pb.Outcome{late},
		})
		if got := resp.GetResults()[0].GetRejection().GetReason(); got != "LEASE_STALE" {
			t.Errorf("the late report is answered with %q", got)
		}
		w.wantState(w.acme, id, engine.Ready)
	})
}

func TestBulkRetryOverrides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{
			Operation: "op", DeadlineAfter: durationpb.New(time.Second),
		})
		time.Sleep(time.Minute)
		start := func(name string, spec *pb.BulkSpec) (*pb.Bulk, error) {
			_, err := w.Bulks().StartBulk(w.acme, &pb.StartBulkRequest{Id: name, Spec: spec})
			if err != nil {
				return nil, err
			}
			time.Sleep(time.Minute)
			resp, err := w.Bulks().GetBulk(w.acme, &pb.GetBulkRequest{Id: name})
			return resp.GetBulk(), err
		}
		if b, err := start("plain", &pb.BulkSpec{Action: bulkRetryAll}); err != nil ||
			b.GetRefused() != 1 {
			t.Errorf("without the override: %v, %v", b, err)
		}
		b, err := start("drop", &pb.BulkSpec{Action: bulkRetryAll, DropDeadline: true})
		if err != nil || b.GetChanged() != 1 {
			t.Errorf("with the override: %v, %v", b, err)
		}
		w.wantState(w.acme, id, engine.Ready)
		_, err = start("cancel", &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_CANCEL, Now: true})
		wantRejection(t, "now in a cancellation", err, connect.CodeInvalidArgument,
			"BAD_FIELD", "spec.now")
	})
}

// A backlog earns its retry budget as it runs, so that a few failures among many jobs are not held
// back like a retry storm. Jobs that all fail still are.
func TestRetryBudgetOfABacklog(t *testing.T) {
	for failEvery, wantHeld := range map[int]bool{6: false, 1: true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			job := &pb.JobSpec{Operation: "op", Class: batch, Retry: &pb.RetryPolicy{
				AttemptsMax: 2, DelayMin: durationpb.New(time.Second),
				DelayMax: durationpb.New(time.Second),
			}}
			for range failEvery + 1 {
				w.submitList(slices.Repeat([]*pb.JobSpec{job}, 150)...)
			}
			var last string
			for n := 0; n < 150*failEvery; {
				report := &pb.ReportRequest{Session: "w"}
				for _, l := range w.wantGranted("w", 10) {
					o := succeeded(l, "1")
					n++
					if n%failEvery == 0 {
						o, last = failed(l, &pb.Failure{Error: "no"}), l.GetJobId()
					}
					report.Outcomes = append(report.Outcomes, o)
				}
				w.report(w.worker, report)
			}
			wait := time.Until(w.explain(last).GetNextTime().AsTime())
			if held := wait > time.Second; held != wantHeld {
				t.Errorf("one job in %d failed, and the last one backs off for %v", failEvery, wait)
			}
		})
	}
}
