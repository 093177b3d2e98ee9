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

		// The drain waits for the healthy job, but not for the stuck ones.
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
