package crash

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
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

func TestStalledDiskIsReported(t *testing.T) {
	testenv.NeedFull(t, "it holds up a sync for over five seconds")
	t.Parallel()
	needStrace(t)
	for log, c := range map[string]struct{ key, write string }{
		"cell-1":            {"acme", "job submit --delay 1h"},
		"the control plane": {"admin", "plan create"},
	} {
		t.Run(log, func(t *testing.T) {
			t.Parallel()
			testStalledDisk(t, log, c.key, c.write)
		})
	}
}

// testStalledDisk stalls write, a command that takes a name and writes to log.
func testStalledDisk(t *testing.T, log, key, write string) {
	metrics := harness.FreeAddress(t)
	server := harness.NewServer(t, harness.Config{
		Tenants: []string{"acme"}, Env: []string{"FAIRLEAD_DEV_METRICS_LISTEN=" + metrics},
	})
	server.Start()
	admin := server.ClientConfig("admin")
	env := []string{"FAIRLEAD_ADDR=" + admin.Addr, "FAIRLEAD_TOKEN=" + string(admin.Token)}

	wantStalled := func(want bool) {
		harness.EventuallySucceeds(t, time.Minute, fmt.Sprint("stalled is ", want), func() error {
			out, _, err := harness.Execute(t, env, "status", "--check")
			named := strings.Contains(out, "disk") && strings.Contains(out, log)
			alerts := strings.Contains(pageAt(t, "http://"+metrics+"/metrics"), "stalled_writes")
			ready := pageAt(t, admin.Addr+"/-/health") == "ok\n"
			if (err != nil) != want || named != want || alerts != want || ready == want {
				return fmt.Errorf("alerts: %v; ready: %v; the check says: %s", alerts, ready, out)
			}
			return nil
		})
	}

	writer := []string{env[0], "FAIRLEAD_TOKEN=" + string(server.ClientConfig(key).Token)}
	if _, stderr, err := harness.Execute(t, writer, strings.Fields(write+" first")...); err != nil {
		t.Fatalf("%v: %s", err, stderr)
	}

	wantStalled(false)
	tracer := holdSyncs(t, server)
	harness.StartCommand(t, "the write", writer, strings.Fields(write+" second")...)
	harness.Pause(t, 5*time.Second)
	wantStalled(true)
	tracer.Kill()
	wantStalled(false)
}

func pageAt(t *testing.T, url string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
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
