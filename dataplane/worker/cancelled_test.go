package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestIgnoredCancellationCountsAsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		c.add(4, nil)
		gates := map[string]chan struct{}{}
		for id := range c.jobs {
			gates[id] = make(chan struct{})
		}

		hang := func(_ context.Context, task *Task) (client.Payload, error) {
			<-gates[task.ID]
			return client.Payload{}, nil
		}

		var log logged
		cfg := Config{Slots: 4, DrainTimeout: time.Hour, Logger: log.logger(slog.LevelError)}
		r := startOffering(t, c, cfg, hang, "op")
		synctest.Wait()

		cancel := func(job int) {
			c.cancel(fmt.Sprintf("job-%04d", job))
			time.Sleep(TimeoutGraceDefault + 2*extendEveryMax)
		}

		// A handler that returns late gives its slot back.
		cancel(0)
		if n := r.worker.Stats().Stuck; n != 1 || log.count("cancelled_test.go") != 1 {
			t.Errorf("%d handlers are stuck, and the log is:\n%s", n, log.lines.String())
		}
		close(gates["job-0000"])
		cancel(1)
		if n := r.worker.Stats().Stuck; n != 1 || log.count("worker stopped") != 0 {
			t.Errorf("%d handlers are stuck, and the log is:\n%s", n, log.lines.String())
		}

		cancel(2)
		cancel(3)
		if !r.runs() || r.worker.session.livenessProblem(time.Now()) != "" {
			t.Error("the worker has given up with one slot left")
		}

		for _, id := range []string{"job-0001", "job-0002", "job-0003"} {
			close(gates[id])
		}
		mustStop(t, r)
	})
}

// startDeaf runs a job for each duration. The handlers take that long, even if they are cancelled.
func startDeaf(t *testing.T, slots int, runs ...time.Duration) (*fakeCell, *running) {
	c, runOf := newFakeCell(), map[string]time.Duration{}
	c.add(len(runs), func(i int, l *pb.JobLease) { runOf[l.GetJobId()] = runs[i] })

	deaf := func(_ context.Context, task *Task) (client.Payload, error) {
		time.Sleep(runOf[task.ID])
		return client.Payload{}, nil
	}
	r := startOffering(t, c, Config{Slots: slots, DrainTimeout: 30 * time.Second}, deaf, "op")
	synctest.Wait()
	return c, r
}

func TestCancellationsInterruptNoOtherJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := startDeaf(t, 4, 25*time.Second, 25*time.Second, 75*time.Second)
		c.cancel("job-0000")
		c.cancel("job-0001")

		time.Sleep(20 * time.Second)
		problem := r.worker.session.livenessProblem(time.Now())
		if n := r.worker.Stats().Stuck; n != 2 || problem != "" {
			t.Errorf("%d handlers are stuck, and the liveness problem is %q", n, problem)
		}

		time.Sleep(time.Minute)
		c.mu.Lock()
		done := c.jobs["job-0002"].done
		c.mu.Unlock()
		if !r.runs() || !done {
			t.Errorf("the worker runs: %v, and the tally is %+v", r.runs(), c.tally())
		}
		mustStop(t, r)
	})
}

func TestCancelledHandlerEndsTheRunOnlyAfterItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := startDeaf(t, 1, 2*time.Hour)
		c.cancel("job-0000")

		time.Sleep(59 * time.Minute)
		if !r.runs() || r.worker.session.livenessProblem(time.Now()) == "" {
			t.Error("before the timeout, the worker must run and fail its probe")
		}

		time.Sleep(5 * time.Minute)
		if err := r.stop(); !errors.Is(err, ErrStuck) {
			t.Errorf("Run returned %v", err)
		}
		time.Sleep(time.Hour) // for the handler
	})
}

func TestDrainWaitsForACancelledHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := startDeaf(t, 2, 28*time.Second)
		c.cancel("job-0000")
		mustStop(t, r)
	})
}
