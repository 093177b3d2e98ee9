package cellserver_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestACancelledJobsKeyRejectsAnotherTime(t *testing.T) {
	in := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(d)) }
	for name, at := range map[string]func(time.Duration) *pb.JobSpec{
		"delay":      func(d time.Duration) *pb.JobSpec { return &pb.JobSpec{Delay: durationpb.New(d)} },
		"not before": func(d time.Duration) *pb.JobSpec { return &pb.JobSpec{NotBefore: in(d)} },
		"deadline":   func(d time.Duration) *pb.JobSpec { return &pb.JobSpec{Deadline: in(d)} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				reminder := func(d time.Duration) *pb.JobSpec {
					job := at(d)
					job.Operation, job.IdempotencyKey = "remind", "visit-7"
					return job
				}
				first := reminder(day24h)
				id := w.submit(w.acme, first)
				w.wantDuplicate(w.acme, reminder(3*day24h), id) // it will still run

				w.mustCancelJob(id)
				time.Sleep(10 * time.Minute)

				w.wantDuplicate(w.acme, first, id)
				w.wantDuplicate(w.acme, reminder(day24h), id) // as a retried parent computes it
				for _, other := range []*pb.JobSpec{
					reminder(3 * day24h), reminder(day24h + 5*time.Minute),
					{Operation: "remind", IdempotencyKey: "visit-7"},
				} {
					w.wantRejected(other, connect.CodeAlreadyExists, "KEY_TAKEN", "idempotency_key")
				}
			})
		})
	}
}

func TestARepeatIsTheSameAfterTheCellChangedItsTimes(t *testing.T) {
	retry := func(w *testCell, req *pb.RetryJobRequest) {
		w.mustCancelJob(req.GetJobId())
		w.mustRetryJob(req)
	}
	for name, change := range map[string]func(w *testCell, id string){
		"run now": func(w *testCell, id string) { w.leaseNow(id) },
		"retry now": func(w *testCell, id string) {
			retry(w, &pb.RetryJobRequest{JobId: id, Now: true})
		},
		"drop deadline": func(w *testCell, id string) {
			retry(w, &pb.RetryJobRequest{JobId: id, DropDeadline: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				job := &pb.JobSpec{
					Operation: "op", IdempotencyKey: "k",
					Delay: durationpb.New(time.Hour), DeadlineAfter: durationpb.New(day24h),
				}
				id := w.submit(w.acme, job)

				change(w, id)
				w.mustCancelJob(id)

				w.wantDuplicate(w.acme, job, id)
				job.Delay, job.DeadlineAfter = durationpb.New(2*time.Hour), durationpb.New(2*day24h)
				w.wantRejected(job, connect.CodeAlreadyExists, "KEY_TAKEN", "idempotency_key")
			})
		})
	}
}

func TestARepeatIsTheSameAfterADebounceLimitedItsDelay(t *testing.T) {
	for _, limit := range []*durationpb.Duration{nil, durationpb.New(2 * time.Minute)} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			job := &pb.JobSpec{
				Operation: "op", UniqueKey: "u", UniquePolicy: pb.UniquePolicy_UNIQUE_POLICY_REPLACE,
				Delay: durationpb.New(time.Minute), DelayMax: limit,
			}
			var id string
			for n := range 12 {
				time.Sleep(50 * time.Second)
				job.IdempotencyKey = fmt.Sprint(n)
				id = w.submit(w.acme, job)
			}

			w.mustCancelJob(id)

			w.wantDuplicate(w.acme, job, id)
		})
	}
}

func TestAnExpiredJobsKeyRejectsAnotherDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		within := func(d time.Duration) *pb.JobSpec {
			return &pb.JobSpec{Operation: "op", IdempotencyKey: "k", DeadlineAfter: durationpb.New(d)}
		}
		id := w.submit(w.acme, within(time.Minute))

		time.Sleep(2 * time.Minute)

		w.wantDuplicate(w.acme, within(time.Minute), id)
		w.wantRejected(within(time.Hour), connect.CodeAlreadyExists, "KEY_TAKEN", "idempotency_key")
	})
}

func TestAStalledSubmissionIsTheSameWhenRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		job := &pb.JobSpec{
			Operation: "op", IdempotencyKey: "k", DeadlineAfter: durationpb.New(10 * time.Second),
		}
		time.AfterFunc(3*time.Second, w.log.hold())
		inBackground(func() error { // its entry waits for the log, and the next waits for that
			_, err := w.offer(w.globex, &pb.JobSpec{Operation: "first"})
			return err
		})
		synctest.Wait()
		id := w.submit(w.acme, job)

		time.Sleep(time.Minute)

		w.wantDuplicate(w.acme, job, id)
	})
}

func TestAKeyAndASequenceHaveOneClass(t *testing.T) {
	for reason, of := range map[string]func(pb.Class) *pb.JobSpec{
		"KEY_TAKEN": func(c pb.Class) *pb.JobSpec {
			return &pb.JobSpec{Operation: "op", Class: c, IdempotencyKey: "k"}
		},
		"SEQUENCE_CLASS": func(c pb.Class) *pb.JobSpec {
			return &pb.JobSpec{Operation: "op", Class: c, Sequence: "account-17"}
		},
	} {
		t.Run(reason, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := openPair(t, nil)
				a, b := p.cells[0], p.cells[1]
				wantRejection := func(when string, r *pb.SubmitResult) {
					if r.GetRejection().GetReason() != reason {
						t.Errorf("%s, the second class gets %v", when, r)
					}
				}

				wantRejection("in one request", a.submitList(of(batch), of(interactive))[1])
				wantRejection("later", a.submitList(of(interactive))[0])
				a.submit(a.globex, of(interactive))

				p.stage(batch)
				p.stage(interactive)
				p.copy(batch, 0)
				p.copy(interactive, 0)
				p.switchOver(interactive)
				wantRejection("during a migration", b.submitList(of(interactive))[0])
			})
		})
	}
}

func TestAnEmptySequenceMayChangeItsClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		first := w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: batch, Sequence: "s"})
		w.runOne("op", false)

		w.submit(w.acme, &pb.JobSpec{Operation: "op", Class: interactive, Sequence: "s"})
		w.wantRetryRejected(&pb.RetryJobRequest{JobId: first}, "RETRY_CONDITION", "")

		w.runOne("op", true)
		w.mustRetryJob(&pb.RetryJobRequest{JobId: first})
	})
}
