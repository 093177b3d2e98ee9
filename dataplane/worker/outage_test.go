package worker

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// logged is a log that a test can inspect.
type logged struct {
	mu    sync.Mutex
	lines bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(p)
}

func (l *logged) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.lines.String(), text)
}

func (l *logged) logger(level slog.Level) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: level}))
}

// A worker that cannot run an operation uses no attempts, rarely leases its jobs and logs once.
// Other operations continue, and the operation resumes soon after it works again.
func TestUnable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		var log logged
		var mu sync.Mutex
		broken, tries := true, 0
		set := func(b bool) int {
			mu.Lock()
			defer mu.Unlock()
			broken = b
			return tries
		}
		reg := NewRegistry()
		for op, h := range map[string]HandlerFunc{
			"op": func(context.Context, *Task) (client.Payload, error) {
				mu.Lock()
				defer mu.Unlock()
				tries++
				if broken {
					return client.Payload{}, Unable(errors.New("no such program"))
				}
				return client.Payload{}, nil
			},
			"other": noop,
		} {
			if err := reg.Add(op, h); err != nil {
				t.Fatal(err)
			}
		}
		w, err := New(Config{Service: offering{c}, Slots: 4, Logger: log.logger(slog.LevelInfo)},
			reg)
		if err != nil {
			t.Fatal(err)
		}
		r := &running{t: t, worker: w, done: make(chan struct{})}
		ctx, cancel := context.WithCancel(t.Context())
		r.cancel = cancel
		go func() { defer close(r.done); r.err = w.Run(ctx) }()

		c.add(20, nil)
		time.Sleep(10 * time.Minute)
		if n := set(true); n < 20 || n > 120 {
			t.Errorf("%d tries in 10 minutes", n)
		}
		c.add(10, func(_ int, l *fairleadv1.JobLease) { l.Operation = "other" })
		time.Sleep(31 * time.Second)
		if got := c.tally(); got.done != 10 || len(got.violations) > 0 {
			t.Errorf("tally %+v", got)
		}
		c.mu.Lock() // the worker keeps reporting
		for _, j := range c.jobs {
			for _, o := range j.outcomes {
				if o.GetFailure() != nil {
					t.Errorf("an attempt was spent: %v", o)
				}
			}
		}
		c.mu.Unlock()
		if log.count("cannot run the operation") != 1 ||
			log.count("can run the operation again") != 0 {
			t.Errorf("log:\n%s", log.lines.String())
		}
		set(false)
		time.Sleep(unableDelayMax + time.Second)
		if got := c.tally(); got.done != 30 || log.count("can run the operation again") != 1 {
			t.Errorf("tally %+v, log:\n%s", got, log.lines.String())
		}
		mustStop(t, r)
	})
}

// offering is a cell that grants jobs of the operations that are offered only.
type offering struct{ *fakeCell }

func (o offering) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	o.offer(req.GetOperations())
	return o.fakeCell.Lease(ctx, req)
}

// A long job proves that its operation works before it finishes, so the worker fills all its slots.
func TestOperationRecoversWithLongJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		c.add(20, nil)
		var broken atomic.Bool
		broken.Store(true)
		r := start(t, c, Config{Slots: 8, Prefetch: -1},
			func(ctx context.Context, _ *Task) (client.Payload, error) {
				if broken.Load() {
					return client.Payload{}, Unable(errors.New("no such program"))
				}
				time.Sleep(time.Hour)
				return client.Payload{}, ctx.Err()
			})
		time.Sleep(time.Minute)
		broken.Store(false)
		time.Sleep(unableDelayMax + 2*ableAfter)
		if st := r.worker.Stats(); st.Running != 8 {
			t.Errorf("stats %+v", st)
		}
		time.Sleep(4 * time.Hour)
		mustStop(t, r)
	})
}

// Each failed attempt is logged with its job and its consequence. Successes log at debug level.
func TestFailedAttemptsAreLogged(t *testing.T) {
	for _, level := range []slog.Level{slog.LevelInfo, slog.LevelDebug} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCell()
			var log logged
			c.add(4, func(_ int, l *fairleadv1.JobLease) { l.AttemptsMax, l.AttemptsFailed = 5, 1 })
			reg := NewRegistry()
			Handle(reg, "op", func(_ context.Context, job *Job[client.Payload]) error {
				if job.ID == "job-0001" {
					return errors.New("the disk\nis " + strings.Repeat("very ", 1000) + "full")
				}
				return nil
			})
			w, err := New(Config{Service: c, Slots: 1, Logger: log.logger(level)}, reg)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := w.Run(ctx); err != nil {
				t.Error(err)
			}
			successes := 0
			if level == slog.LevelDebug {
				successes = 3
			}
			if log.count("worker started") != 1 || log.count("operations=op slots=1") != 1 {
				t.Errorf("want one start line:\n%s", log.lines.String())
			}
			if log.count("attempt failed") != 1 || log.count("attempt succeeded") != successes {
				t.Errorf("log:\n%s", log.lines.String())
			}
			for _, want := range []string{
				"job=job-0001 tenant=acme operation=op attempt=\"2 of 5\"",
				`error="the disk\nis very `, `full"`,
			} {
				if log.count(want) != 1 {
					t.Errorf("no %q in the log:\n%s", want, log.lines.String())
				}
			}
		})
	}
}

// Halt ends a drain and releases the running jobs.
func TestHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCell()
		c.add(3, nil)
		r := start(t, c, Config{Slots: 3, DrainTimeout: time.Hour},
			func(ctx context.Context, _ *Task) (client.Payload, error) {
				<-ctx.Done()
				return client.Payload{}, context.Cause(ctx)
			})
		synctest.Wait()
		r.cancel()
		time.Sleep(time.Minute)
		if !r.runs() {
			t.Fatal("did not drain")
		}
		before := time.Now()
		r.worker.Halt()
		r.worker.Halt()
		<-r.done
		if got := c.tally(); r.err != nil || got.released != 3 || time.Since(before) > 2*haltGrace {
			t.Errorf("Run = %v after %v, tally %+v", r.err, time.Since(before), got)
		}
		r.worker.Halt()
	})
}
