package crash

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var syncStall = flag.Duration("sync.stall", 8*time.Second, "how long TestSlowSync holds up a sync")

// A sync outlasts the write deadline and the leases. Meanwhile some jobs finish, some keep running
// and some wait in their worker. None may lose its only attempt.
func TestSlowSync(t *testing.T) {
	testenv.NeedFull(t, "it holds up a sync for eight seconds")
	t.Parallel()
	needStrace(t)
	const slots, jobs = 4, 12
	server := harness.NewServer(t, harness.Config{Tenants: []string{"acme"}})
	server.Start()
	c := server.Client("acme")
	var ids []string
	for i := range jobs {
		job := client.Job{Operation: operation, Payload: client.JSON(i)}
		job.Retry.AtMostOnce = true
		submitted, err := c.Submit(t.Context(), job)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, submitted.ID)
	}

	var started atomic.Int64
	finish := make(chan struct{}, jobs)
	startBlockedWorker(t, server, slots, &started, finish)
	harness.Eventually(t, time.Minute, "all slots are busy", func() bool {
		return started.Load() == slots
	})

	tracer := holdSyncs(t, server)
	finish <- struct{}{} // its outcome is the slow write
	harness.Pause(t, *syncStall/2)
	finish <- struct{}{}
	harness.Pause(t, *syncStall/2)
	harness.Eventually(t, time.Minute, "the server reports the slow write", func() bool {
		return strings.Contains(server.Process().Output(), " write")
	})
	tracer.Kill()

	harness.Pause(t, worker.LeaseDurationMin+time.Second) // a neglected lease would expire now
	if !server.Process().Running() {
		t.Fatal("the server has exited")
	}
	close(finish)
	for _, id := range ids {
		harness.EventuallySucceeds(t, time.Minute, "the job succeeds", func() error {
			job, err := c.Get(t.Context(), id)
			if err == nil && job.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
				err = fmt.Errorf("got %v", job)
			}
			return err
		})
	}
	if started.Load() != jobs {
		t.Errorf("%d handlers ran for %d jobs", started.Load(), jobs)
	}
}

// startBlockedWorker runs a worker whose handlers each wait for a value from finish.
func startBlockedWorker(
	t *testing.T, server *harness.Server, slots int, started *atomic.Int64, finish <-chan struct{},
) {
	t.Helper()
	reg := worker.NewRegistry()
	worker.Handle(reg, operation, func(ctx context.Context, _ *worker.Job[int]) error {
		started.Add(1)
		select {
		case <-finish:
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return context.Cause(ctx)
	})
	w, err := worker.New(worker.Config{
		Service: worker.Connect(server.Conn("worker")), Slots: slots, Prefetch: slots,
		LeaseDuration: worker.LeaseDurationMin, Logger: slog.New(slog.DiscardHandler),
	}, reg)
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := w.Run(t.Context()); err != nil {
			t.Errorf("the worker: %v", err)
		}
	})
}

// holdSyncs blocks the server's syncs until the returned process is killed.
func holdSyncs(t *testing.T, server *harness.Server) *harness.Process {
	t.Helper()
	tracer := harness.Start(t, "strace", exec.CommandContext(t.Context(), "strace", "-f",
		"-p", strconv.Itoa(server.Process().PID()), "-o", os.DevNull,
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=3600s"))
	harness.Eventually(t, time.Minute, "strace has attached", func() bool {
		return strings.Contains(tracer.Output(), "attached") || !tracer.Running()
	})
	if !tracer.Running() {
		t.Skipf("strace cannot attach here: %s", tracer.Output())
	}
	return tracer
}
