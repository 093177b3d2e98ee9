package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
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

		// The worker waits for the healthy job, but not for the stuck ones.
		cancel(2)
		close(gates["job-0003"])
		synctest.Wait()
		if r.runs() {
			t.Error("the worker still runs with half of its slots stuck")
		}

		close(gates["job-0001"])
		close(gates["job-0002"])
		if err := r.stop(); !errors.Is(err, ErrStuck) || !c.jobs["job-0003"].done {
			t.Errorf("Run returned %v, and the tally is %+v", err, c.tally())
		}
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

func TestSteadyTrafficDoesNotKeepAStuckWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := slices.Repeat([]time.Duration{time.Minute}, 7)
		c, r := startDeaf(t, 8, append(hung, slices.Repeat([]time.Duration{7 * time.Second}, 20)...)...)
		for i := range hung {
			c.cancel(fmt.Sprintf("job-%04d", i))
		}

		time.Sleep(30 * time.Second)
		if r.runs() {
			t.Error("the worker still runs with seven of eight slots stuck")
		}
		if err := r.stop(); !errors.Is(err, ErrStuck) {
			t.Errorf("Run returned %v", err)
		}
		time.Sleep(time.Minute) // for the handlers
	})
}

func TestDrainWaitsForACancelledHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := startDeaf(t, 2, 28*time.Second)
		c.cancel("job-0000")
		mustStop(t, r)
	})
}
