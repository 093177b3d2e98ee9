package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func onceJob() *pb.JobSpec {
	return &pb.JobSpec{Operation: "op", Class: batch, Retry: &pb.RetryPolicy{AtMostOnce: true}}
}

// pollAsSDK makes a numbered call that lists no leases.
func (w *testCell) pollAsSDK(sequence int64, operation string) []*pb.JobLease {
	return w.lease(w.worker, &pb.LeaseRequest{
		Session: "s", Operations: []string{operation}, Slots: 1, Sequence: sequence,
	})
}

func (w *testCell) reportOne(o *pb.Outcome) {
	w.report(w.worker, &pb.ReportRequest{Session: "s", Outcomes: []*pb.Outcome{o}})
}

func (w *testCell) extendOne(l *pb.JobLease, unstarted bool) {
	w.report(w.worker, &pb.ReportRequest{Session: "s", Extensions: []*pb.Extension{
		{JobId: l.GetJobId(), Token: l.GetToken(), Unstarted: unstarted},
	}})
}

// giveBack tells the cell that a gateway has not delivered a lease.
func (w *testCell) giveBack(l *pb.JobLease) {
	_, err := w.Dispatch().TakeTurn(w.worker, &pb.TakeTurnRequest{
		Undelivered: []*pb.LeaseRef{{JobId: l.GetJobId(), Token: l.GetToken()}},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	synctest.Wait()
}

func (w *testCell) wantLost(id string) {
	w.t.Helper()
	j := w.wantState(w.acme, id, engine.Failed)
	if !strings.HasPrefix(j.GetError(), "worker lost") || j.GetAttempt() != 1 {
		w.t.Errorf("attempt %d ended with %q", j.GetAttempt(), j.GetError())
	}
}

func afterRunning(o *pb.Outcome) *pb.Outcome {
	o.RunTime = durationpb.New(time.Millisecond)
	return o
}

func TestAtMostOnceFailsIfItMayHaveStarted(t *testing.T) {
	for name, lose := range map[string]func(*testCell, *pb.JobLease){
		"expiry": func(*testCell, *pb.JobLease) {},
		"exit": func(w *testCell, _ *pb.JobLease) {
			w.report(w.worker, &pb.ReportRequest{Session: "s", ExitCause: exitCause})
		},
		"interrupted": func(w *testCell, l *pb.JobLease) {
			w.reportOne(afterRunning(released(l, &pb.Release{})))
		},
		"abandoned": func(w *testCell, l *pb.JobLease) {
			w.extendOne(l, false)
			w.reportOne(released(l, &pb.Release{}))
		},
		"forgotten after its start": func(w *testCell, l *pb.JobLease) {
			w.extendOne(l, false)
			w.pollAsSDK(2, "other")
		},
		"forgotten after an invalid outcome": func(w *testCell, l *pb.JobLease) {
			w.reportOne(succeeded(l, "not JSON"))
			w.pollAsSDK(2, "other")
		},
		"forgotten after an election": func(w *testCell, _ *pb.JobLease) {
			w.elect()
			w.pollAsSDK(2, "other")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.submit(w.acme, onceJob())
				l := w.pollAsSDK(1, "op")[0]

				lose(w, l)
				time.Sleep(time.Second)
				if name == "expiry" {
					time.Sleep(time.Minute)
				}
				w.wantLost(id)

				w.extendOne(l, false)
				w.reportOne(succeeded(l, "1"))
				w.wantLost(id)
				w.checkInvariants()
			})
		})
	}
}

func (w *testCell) elect() {
	w.Follow()
	if err := w.Lead(w.log); err != nil {
		w.t.Fatal(err)
	}
}

func TestAtMostOnceReturnsToTheQueue(t *testing.T) {
	for name, giveBack := range map[string]func(*testCell, *pb.JobLease){
		"unstarted": func(w *testCell, l *pb.JobLease) {
			w.extendOne(l, true)
			w.reportOne(released(l, &pb.Release{}))
		},
		"never received":  func(w *testCell, _ *pb.JobLease) { w.pollAsSDK(2, "other") },
		"never delivered": (*testCell).giveBack,
		"snoozed": func(w *testCell, l *pb.JobLease) {
			w.reportOne(afterRunning(released(l, &pb.Release{Delay: durationpb.New(0)})))
		},
		"retried by hand": func(w *testCell, l *pb.JobLease) {
			w.reportOne(failed(l, &pb.Failure{}))
			if _, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: l.GetJobId()}); err != nil {
				w.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				id := w.submit(w.acme, onceJob())

				giveBack(w, w.pollAsSDK(1, "op")[0])

				l := w.leaseOne(w.worker, "next", "op")
				if l.GetJobId() != id || !l.GetAtMostOnce() || l.GetAttemptsMax() != 1 {
					t.Errorf("leased %v", l)
				}
				w.checkInvariants()
			})
		})
	}
}

func TestGatewayCannotGiveBackWhatAnotherDelivered(t *testing.T) {
	for _, election := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			id := w.submit(w.acme, onceJob())
			stranded, delivered := w.pollAsSDK(1, "op")[0], w.pollAsSDK(1, "op")[0]
			if election {
				w.elect()
			}

			w.giveBack(stranded)

			w.wantState(w.acme, id, engine.Leased)
			w.reportOne(succeeded(delivered, "1"))
			w.wantState(w.acme, id, engine.Succeeded)
		})
	}
}

func TestAtMostOnceSurvivesAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, onceJob())
		w.pollAsSDK(1, "op")

		w.elect()
		w.reportOne(succeeded(w.pollAsSDK(1, "op")[0], "1")) // the first response was lost

		retry := w.wantState(w.acme, id, engine.Succeeded).GetRetry()
		if !retry.GetAtMostOnce() || retry.GetAttemptsMax() != 1 {
			t.Errorf("the job's policy is %v", retry)
		}
	})
}

func TestAtMostOnceSurvivesAMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		running, waiting := a.submit(a.acme, onceJob()), a.submit(a.acme, onceJob())
		a.pollAsSDK(1, "op")

		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)

		if again := b.pollAsSDK(1, "other"); len(again) > 0 {
			t.Errorf("the target delivered %v", again)
		}
		b.leaseOne(b.worker, "next", "op")
		time.Sleep(2 * time.Minute)
		b.wantLost(running)
		b.wantLost(waiting)
	})
}

func TestAtMostOnceIsValidated(t *testing.T) {
	w := startCell(t, nil)
	submit := func(job *pb.JobSpec) error {
		job.Operation = "op"
		_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: job})
		return err
	}

	for _, attempts := range []int32{cell.AttemptsOnce, 0, 1} {
		retry := &pb.RetryPolicy{AtMostOnce: true, AttemptsMax: attempts}
		if err := submit(&pb.JobSpec{Retry: retry}); err != nil {
			t.Errorf("%d attempts: %v", attempts, err)
		}
	}
	for job, field := range map[*pb.JobSpec]string{
		{Retry: &pb.RetryPolicy{AtMostOnce: true, AttemptsMax: 2}}:    "job.retry.attempts_max",
		{Retry: &pb.RetryPolicy{AttemptsMax: cell.AttemptsOnce}}:      "job.retry.attempts_max",
		{Retry: &pb.RetryPolicy{AtMostOnce: true}, Preemptible: true}: "job.preemptible",
	} {
		wantRejection(t, job.String(), submit(job), connect.CodeInvalidArgument,
			rejection.ReasonBadField, field)
	}
}
