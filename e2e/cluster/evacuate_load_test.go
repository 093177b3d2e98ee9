package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	submittingTenants = 20
	// The other tenants' schedules together fall due about firesPerSecond times a second.
	firesPerSecond = 10
)

// smallTenants is the load of BenchmarkEvacuation. Every tenant has a delayed job and a schedule.
// Some, spread over the order of the moves, also submit a job every second.
type smallTenants struct {
	b       *testing.B
	app     *client.Client
	tenants []smallTenant

	mu       sync.Mutex
	accepted []string       // by tenant and key
	runs     map[string]int // by tenant and key or fire time
	times    loadTimes
}

type smallTenant struct {
	id, delayedJob string
	submits        bool
	scheduled      time.Time
	period         time.Duration
}

type loadTimes struct{ submissions, residentWaits []time.Duration }

func newSmallTenants(b *testing.B, c *harness.Cluster, n int) *smallTenants {
	b.Helper()
	s := &smallTenants{b: b, runs: map[string]int{}}
	for i := range n {
		s.tenants = append(s.tenants, smallTenant{
			id: fmt.Sprintf("tenant-%05d", i), period: time.Duration(n/firesPerSecond) * time.Second,
		})
	}
	for i := range submittingTenants {
		t := &s.tenants[i*n/submittingTenants]
		t.submits, t.period = true, 2*time.Second
	}

	conn := c.Conn("admin")
	key, err := rpc.NewKeyServiceClient(conn.HTTP, conn.URL, conn.Options...).CreateKey(b.Context(),
		&pb.CreateKeyRequest{Scopes: []pb.Scope{pb.Scope_SCOPE_SUBMIT, pb.Scope_SCOPE_READ}})
	if err == nil {
		s.app, err = client.New(c.Agent("gateway-1").ClientConfig(client.Token(key.GetSecret())))
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(s.app.Close)
	s.startWorker(c)

	tenants := rpc.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	s.each("created", func(ctx context.Context, t *smallTenant) error {
		_, err := tenants.CreateTenant(ctx, &pb.CreateTenantRequest{Id: t.id})
		if connect.CodeOf(err) == connect.CodeAlreadyExists {
			return nil
		}
		return err
	})
	s.each("filled", s.fill)
	return s
}

// each calls do for every tenant, several at a time, and repeats a call that fails.
func (s *smallTenants) each(done string, do func(context.Context, *smallTenant) error) {
	began := time.Now()
	all, ctx := errgroup.WithContext(s.b.Context())
	all.SetLimit(32)
	for i := 0; i < len(s.tenants) && ctx.Err() == nil; i++ {
		all.Go(func() error {
			return launch.Until(ctx, moveTimeout, 200*time.Millisecond, func(ctx context.Context) error {
				return do(ctx, &s.tenants[i])
			})
		})
		if i > 0 && i%2000 == 0 {
			s.b.Logf("%s %d tenants", done, i)
		}
	}

	if err := all.Wait(); err != nil {
		s.b.Fatalf("a tenant was not %s: %v", done, err)
	}
	s.b.Logf("%s %d tenants in %v", done, len(s.tenants), time.Since(began).Round(time.Second))
}

func (s *smallTenants) fill(ctx context.Context, t *smallTenant) error {
	app := s.app.ForTenant(t.id)
	job, err := app.Submit(ctx, client.Job{
		Operation: "tick", Delay: 24 * time.Hour, IdempotencyKey: "delayed",
	})
	if err != nil {
		return err
	}

	spec := everySecond("report", cell.ClassBatch)
	spec.Cron = "@every " + t.period.String()
	created, err := app.CreateSchedule(ctx, spec)
	if errors.Is(err, client.ErrAlreadyExists) {
		created, err = app.GetSchedule(ctx, spec.ID)
	}
	t.delayedJob, t.scheduled = job.ID, created.GetStatus().GetCreateTime().AsTime()
	return err
}

func (s *smallTenants) startWorker(c *harness.Cluster) {
	handlers := worker.NewRegistry()
	if err := handlers.Add("tick", s.run); err != nil {
		s.b.Fatal(err)
	}
	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Slots: 64, Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	if err != nil {
		s.b.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(s.b.Context()) }) // verify notices if it ends early
	s.b.Cleanup(running.Wait)
}

func (s *smallTenants) run(_ context.Context, t *worker.Task) (client.Payload, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs[t.Tenant+" "+t.Labels[keyLabel]+t.Labels[schedule.LabelFireTime]]++
	if isResident(t.Tenant) {
		s.times.residentWaits = append(s.times.residentWaits, time.Since(t.CreateTime))
	}
	return client.Payload{}, nil
}

func isResident(tenant string) bool { return strings.HasPrefix(tenant, "resident") }

// keepSubmitting submits jobs for the submitting tenants and the targets' residents until stop.
func (s *smallTenants) keepSubmitting(residents []string) (stop func()) {
	ctx, cancel := context.WithCancel(s.b.Context())
	var all sync.WaitGroup
	for _, id := range residents {
		all.Go(func() { s.submitEvery(ctx, id, 250*time.Millisecond) })
	}
	for _, t := range s.tenants {
		if t.submits {
			all.Go(func() { s.submitEvery(ctx, t.id, time.Second) })
		}
	}
	return func() { cancel(); all.Wait() }
}

func (s *smallTenants) submitEvery(ctx context.Context, tenant string, interval time.Duration) {
	for n := 0; ctx.Err() == nil; n++ {
		key, began := fmt.Sprint(n), time.Now()
		_, err := s.app.ForTenant(tenant).Submit(context.WithoutCancel(ctx), client.Job{
			Operation: "tick", Class: cell.Classes()[n%2], Labels: map[string]string{keyLabel: key},
		})
		if err != nil {
			s.b.Errorf("a submission of %s failed: %v", tenant, err)
			return
		}

		s.mu.Lock()
		s.accepted = append(s.accepted, tenant+" "+key)
		if !isResident(tenant) {
			s.times.submissions = append(s.times.submissions, time.Since(began))
		}
		s.mu.Unlock()
		sleep(ctx, interval)
	}
}

// takeTimes returns the times that were measured since the last call.
func (s *smallTenants) takeTimes() (taken loadTimes) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken, s.times = s.times, loadTimes{}
	return taken
}

// verify checks that every job and every fire time so far has run exactly once, and that the delayed
// jobs still wait. The submissions must have stopped.
func (s *smallTenants) verify() {
	want, end := s.accepted, time.Now()
	for _, t := range s.tenants {
		for at := t.scheduled.Add(t.period); at.Before(end); at = at.Add(t.period) {
			want = append(want, t.id+" "+at.Format(time.RFC3339))
		}
	}

	s.each("checked", func(ctx context.Context, t *smallTenant) error {
		job, err := s.app.ForTenant(t.id).Get(ctx, t.delayedJob)
		if err == nil && job.GetState() != pb.JobState_JOB_STATE_DELAYED {
			return fmt.Errorf("the delayed job of %s is %v", t.id, job.GetState())
		}
		return err
	})
	harness.EventuallySucceeds(s.b, moveTimeout, "every job has run once", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, job := range want {
			if s.runs[job] != 1 {
				return fmt.Errorf("the job %q ran %d times", job, s.runs[job])
			}
		}
		return nil
	})
	s.b.Logf("%d submitted jobs and %d runs of schedules each ran once",
		len(s.accepted), len(want)-len(s.accepted))
}
