package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

const (
	mib    = 1 << 20
	budget = 512 * mib
)

func memoryEnv(bytes int) string { return fmt.Sprintf("FAIRLEAD_DEV_LIMITS_MEMORY=%d", bytes) }

// TestFlood fills a cell with large payloads and with tiny jobs, in turn.
func TestFlood(t *testing.T) {
	testenv.NeedFull(t, "it fills a cell")
	for name, c := range map[string]struct {
		payload []byte
		batch   int
	}{
		"payloads": {make([]byte, 60<<10), 16},
		"tiny":     {nil, 500},
	} {
		t.Run(name, func(t *testing.T) {
			env := []string{memoryEnv(budget)}
			if c.payload != nil { // the default would take gigabytes of disk
				env = append(env, "FAIRLEAD_DEV_LIMITS_BACKLOG_BYTES_MAX=192MiB")
			}
			s := harness.NewServer(t, harness.Config{Tenants: []string{"flood", "quiet"}, Env: env})
			s.Start()
			taken := fillCell(t, s, c.payload, c.batch)
			t.Logf("accepted %d jobs with a peak memory of %d MiB", taken, peak(t, s)/mib)
			serves(t, s)
			if used := peak(t, s); used > budget*11/10 {
				t.Errorf("the process used %d MiB of a budget of %d MiB", used/mib, budget/mib)
			}

			s.Kill()
			t.Logf("restarted in %v with a peak memory of %d MiB", s.Start(), peak(t, s)/mib)
			serves(t, s)
			status, err := s.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if ready := status.GetJobs().GetReady(); ready != int64(taken)+2*quietJobs {
				t.Errorf("%d jobs are ready, of %d", ready, taken+2*quietJobs)
			}
			if used := peak(t, s); used > budget*11/10 {
				t.Errorf("after a restart the process used %d MiB of a budget of %d MiB",
					used/mib, budget/mib)
			}
		})
	}
}

// TestLessMemory restarts a cell with too little memory for its backlog. It rejects new jobs until
// workers have drained it.
func TestLessMemory(t *testing.T) {
	testenv.NeedFull(t, "it fills and empties a cell of 512 MiB")
	s := harness.NewServer(t, harness.Config{
		Tenants: []string{"flood", "quiet"}, Env: []string{memoryEnv(budget)},
	})
	s.Start()
	taken := fillCell(t, s, make([]byte, 1000), 500) // larger payloads would stay on disk
	s.Kill()
	s.SetEnv(memoryEnv(budget / 2))
	s.Start()
	job := client.Job{
		Operation: "op", Payload: client.Bytes("application/octet-stream", make([]byte, 4<<10)),
	}
	_, err := hastyClient(t, s, "quiet").Submit(t.Context(), job)
	if e := client.AsError(err); e == nil || e.Scope != string(cell.ScopeCell) {
		t.Fatalf("an overfull cell returned %v", err)
	}

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	work(ctx, t, s, &wg)
	harness.Eventually(t, time.Minute, "the cell to be empty", func() bool {
		status, err := s.Status(t.Context())
		return err == nil && status.GetJobs().GetReady()+status.GetJobs().GetLeased() == 0
	})
	stop()
	wg.Wait()
	serves(t, s)
	t.Logf("%d jobs were run, with up to %d MiB", taken, peak(t, s)/mib)
}

// fillCell submits one tenant's jobs until they are rejected, and returns how many were accepted.
func fillCell(t *testing.T, s *harness.Server, payload []byte, batch int) int {
	t.Helper()
	c := hastyClient(t, s, "flood")
	jobs := make([]client.Job, batch)
	for i := range jobs {
		jobs[i] = client.Job{Operation: "op", Class: cell.ClassBatch}
		if payload != nil {
			jobs[i].Payload = client.Bytes("application/octet-stream", payload)
		}
	}
	for taken := 0; ; {
		results, _ := c.SubmitAll(t.Context(), jobs) // each result has the error too
		for _, r := range results {
			if r.Err == nil {
				taken++
				continue
			}
			e := (*client.Error)(nil)
			if !errors.As(r.Err, &e) || e.Scope != string(cell.ScopeLane) || e.RetryAfter <= 0 {
				t.Fatalf("after %d jobs the flood got %v", taken, r.Err)
			}
			t.Logf("after %d jobs: %v", taken, e)
			return taken
		}
	}
}

const quietJobs = 20

// serves submits jobs as another tenant. They must be accepted immediately.
func serves(t *testing.T, s *harness.Server) {
	t.Helper()
	jobs := make([]client.Job, quietJobs)
	for i := range jobs {
		jobs[i] = client.Job{
			Operation: "op", Payload: client.Bytes("application/octet-stream", make([]byte, 4<<10)),
		}
	}
	if _, err := hastyClient(t, s, "quiet").SubmitAll(t.Context(), jobs); err != nil {
		t.Fatalf("another tenant was rejected: %v", err)
	}
}

// hastyClient returns a client that reports a rejection instead of waiting at the limit.
func hastyClient(t *testing.T, s *harness.Server, key string) *client.Client {
	t.Helper()
	cfg := s.ClientConfig(key)
	cfg.AttemptsMax, cfg.AttemptTimeout = 1, client.RetryForDefault
	c, err := client.New(cfg)
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// peak returns the process's peak memory.
func peak(t *testing.T, s *harness.Server) int {
	t.Helper()
	bytes, known := s.Process().PeakMemory()
	if !known {
		t.Skip("the memory of a process is not known here")
	}
	return int(bytes)
}
