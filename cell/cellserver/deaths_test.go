package cellserver_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestDeadWorkersAreNoFailingOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, slots = 6, 2
		w := startCell(t, nil)
		for n := range workers {
			for range slots {
				w.submit(w.acme, &pb.JobSpec{Operation: "op"})
			}
			w.lease(w.worker, &pb.LeaseRequest{
				Session: fmt.Sprint("w", n), Operations: []string{"op"}, Slots: slots,
			})
		}
		<-time.After(90 * time.Second)

		w.wantProblem(problem.FailingJobs, "")
		w.wantProblem(problem.LostWorkers, "6 times in the last ten minutes, and lost 12 attempts")
		if op := w.onlyOperation(); op.GetFailed() != 0 {
			t.Errorf("the operation has failures: %v", op)
		}

		<-time.After(3 * time.Minute)
		w.wantProblem(problem.LostWorkers, "")
	})
}

// The entry that ends a dead worker's leases also gives its jobs to the idle workers.
func TestWorkersThatTakeOverAreNotCountedAsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs = 4
		w := startCell(t, nil)

		die := func(name string) {
			for range jobs {
				w.submit(w.acme, &pb.JobSpec{Operation: name})
			}
			held := w.lease(w.worker, &pb.LeaseRequest{
				Session: name, Worker: name, Operations: []string{name}, Slots: 2 * jobs,
				LeaseDuration: durationpb.New(5 * time.Second),
			})
			if len(held) != jobs {
				t.Fatalf("%s holds %d jobs, want %d", name, len(held), jobs)
			}

			var healthy sync.WaitGroup
			for n := range jobs {
				healthy.Go(func() {
					session := fmt.Sprint("healthy-", name, n)
					for _, l := range w.lease(w.worker, &pb.LeaseRequest{
						Session: session, Worker: session, Operations: []string{name}, Slots: 1,
					}) {
						w.finish(session, success(l))
					}
				})
			}
			healthy.Wait()
		}

		die("spot-a")
		w.wantProblem(problem.LostWorkers, "")

		die("spot-b")
		die("spot-c")
		w.wantProblem(problem.LostWorkers, "3 times in the last ten minutes, and lost 12 attempts")
		w.wantProblem(problem.LostWorkers, "check the logs of spot-c, spot-b, spot-a")
	})
}
