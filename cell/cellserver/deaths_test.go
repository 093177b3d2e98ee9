package cellserver_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestDeadWorkersAreNoFailingOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, slots = 6, 2
		w := startCell(t, atLevel6)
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
