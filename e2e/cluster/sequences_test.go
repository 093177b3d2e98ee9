package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// sequenceJobsEnv is the number of jobs in BenchmarkSequences. With sequenceFaultsEnv set to 0, it
// injects no faults except failing attempts.
const (
	sequenceJobsEnv   = "FAIRLEAD_SEQUENCE_JOBS"
	sequenceFaultsEnv = "FAIRLEAD_SEQUENCE_FAULTS"
)

const (
	jobsPerSequence    = 100
	sequenceSubmitters = 4
	failEvery          = 101 // every nth job fails its first attempt
	sequenceRunMax     = 20 * time.Minute
)

// BenchmarkSequences runs the same jobs without and then with sequences, through retries, two dead
// workers, a killed cell leader and a migration. It fails if a sequenced job starts out of order.
// Use -benchtime 1x.
func BenchmarkSequences(b *testing.B) {
	harness.NeedCluster(b)
	jobs := intFromEnv(b, sequenceJobsEnv, 1_000_000)
	faults := intFromEnv(b, sequenceFaultsEnv, 1) != 0
	var plain float64
	for _, name := range []string{"plain", "sequenced"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r := newSequenceRun(b, jobs, name == "sequenced")
				rate := float64(r.jobs) / r.run(faults).Seconds()
				b.ReportMetric(rate, "jobs/s")
				b.ReportMetric(float64(r.repeats), "repeats")
				if name == "plain" {
					plain = rate
				} else if plain > 0 {
					b.ReportMetric(rate/plain, "of-plain")
				}
			}
		})
	}
}

// sequenceRun submits and runs numbered jobs. Job n is number n/sequences of sequence n%sequences.
// Its workers run in this process, so that it sees every start in order.
type sequenceRun struct {
	tb              testing.TB
	c               *harness.Cluster
	jobs, sequences int
	sequenced       bool

	mu        sync.Mutex
	succeeded []bool // by job
	latest    []int  // by sequence, the last job that started
	finished  int
	repeats   int // starts of jobs whose success had been lost
}

func newSequenceRun(tb testing.TB, jobs int, sequenced bool) *sequenceRun {
	sequences := max(1, jobs/jobsPerSequence)
	return &sequenceRun{
		tb: tb, jobs: jobs, sequences: sequences, sequenced: sequenced,
		succeeded: make([]bool, jobs), latest: make([]int, sequences),
		c: harness.StartCluster(tb, harness.ClusterConfig{
			Control: 1, Cells: map[string]int{pool: 3, dedicated: 1},
			Dedicated: []string{dedicated}, Tenants: []string{"whale"},
		}),
	}
}

// run returns the time from the first submission until every job has succeeded.
func (r *sequenceRun) run(faults bool) time.Duration {
	kills := []func(){r.startWorker(pool), r.startWorker(pool), r.startWorker(pool)}
	if faults {
		r.startWorker(dedicated)
		r.startWorker(dedicated)
	}
	began, moved := time.Now(), make(chan struct{})
	ctx, cancel := context.WithCancel(r.tb.Context())
	var submitters sync.WaitGroup
	defer submitters.Wait()
	defer cancel()
	for i := range sequenceSubmitters {
		submitters.Go(func() { r.submit(ctx, i, moved) })
	}
	if faults {
		r.await(10, began)
		kills[0]()
		r.await(20, began)
		r.c.MustLead(pool).Process.Kill()
		r.await(30, began)
		m := newMigrator(r.tb, r.c, "whale")
		m.within = sequenceRunMax // the copy yields to the load on its source
		m.start(dedicated)
		kills[1]()
		r.awaitCopy(m, began)
		r.tb.Logf("migrated after %.1f s", time.Since(began).Seconds())
	}
	close(moved)
	r.await(99, began)
	r.await(100, began)
	return time.Since(began)
}

func (r *sequenceRun) await(percent int, began time.Time) {
	harness.Eventually(r.tb, sequenceRunMax, fmt.Sprint(percent, " % have succeeded"), func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.finished*100 >= r.jobs*percent || r.tb.Failed()
	})
	r.tb.Logf("%d %% after %.1f s", percent, time.Since(began).Seconds())
}

// awaitCopy logs the run's progress until the migration has cut over.
func (r *sequenceRun) awaitCopy(m *migrator, began time.Time) {
	logged := time.Now()
	harness.Eventually(r.tb, sequenceRunMax, "the tenant has moved", func() bool {
		state := m.current().GetState()
		r.mu.Lock()
		defer r.mu.Unlock()
		if time.Since(logged) > 10*time.Second {
			logged = time.Now()
			r.tb.Logf("%d %% after %.1f s in %v",
				100*r.finished/r.jobs, time.Since(began).Seconds(), state)
		}
		return state == fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER
	})
}

// submit submits every sequenceSubmitters-th sequence. The last tenth waits for the migration, so
// that every sequence has jobs in both cells.
func (r *sequenceRun) submit(ctx context.Context, part int, moved <-chan struct{}) {
	app := r.c.Client("whale")
	var pending []client.Job
	flush := func() {
		for len(pending) > 0 && ctx.Err() == nil {
			results, _ := app.SubmitAll(ctx, pending)
			var failed []client.Job
			for i, result := range results {
				if result.Err != nil {
					pending[i].IdempotencyKey = result.IdempotencyKey
					failed = append(failed, pending[i])
				}
			}
			pending = failed
			if len(failed) > 0 {
				sleep(ctx, 50*time.Millisecond)
			}
		}
	}
	for n := 0; n < r.jobs && ctx.Err() == nil; n++ {
		if n == r.jobs/10*9 {
			flush()
			select {
			case <-moved:
			case <-ctx.Done():
			}
		}
		if n%r.sequences%sequenceSubmitters != part {
			continue
		}
		job := client.Job{
			Operation: operation, Payload: client.JSON(n),
			Retry: client.RetryPolicy{
				DelayMin: 10 * time.Millisecond, DelayMax: 50 * time.Millisecond,
			},
		}
		if r.sequenced {
			job.Sequence = "account-" + strconv.Itoa(n%r.sequences)
		}
		pending = append(pending, job)
		if len(pending) == 500 {
			flush()
		}
	}
	flush()
}

func (r *sequenceRun) handle(_ context.Context, job *worker.Job[int]) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := job.Args
	latest, before := &r.latest[n%r.sequences], n-r.sequences
	if r.sequenced && (n < *latest || before >= 0 && !r.succeeded[before]) && !r.tb.Failed() {
		r.tb.Errorf("job %d of %s started after job %d", n, job.Sequence, *latest)
	}
	*latest = n
	switch {
	case n%failEvery == 0 && job.Attempt == 1:
		return errors.New("a planned failure")
	case r.succeeded[n]:
		r.repeats++
	default:
		r.succeeded[n] = true
		r.finished++
	}
	return nil
}

// startWorker starts a worker, and returns a function that kills it with whatever jobs it holds.
func (r *sequenceRun) startWorker(cellName string) (kill func()) {
	cfg := r.c.ClientConfig("worker")
	cfg.Cell = cellName
	conn, err := client.Dial(cfg)
	if err != nil {
		r.tb.Fatal(err)
	}
	registry, service := worker.NewRegistry(), &killableService{Service: worker.Connect(conn)}
	worker.Handle(registry, operation, r.handle)
	w, err := worker.New(worker.Config{
		Service: service, Slots: 256, LeaseDuration: worker.LeaseDurationMin,
		Logger: slog.New(slog.DiscardHandler),
	}, registry)
	if err != nil {
		r.tb.Fatal(err)
	}
	ctx, stop := context.WithCancel(r.tb.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(ctx) })
	kill = func() {
		service.dead.Store(true)
		stop()
		w.Halt()
	}
	r.tb.Cleanup(func() {
		kill()
		running.Wait()
		conn.Close()
	})
	return kill
}

// killableService is a worker's connection that can fall silent, which is how a cell sees a killed
// worker.
type killableService struct {
	worker.Service

	dead atomic.Bool
}

var errKilled = errors.New("the worker was killed")

func (m *killableService) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	if m.dead.Load() {
		return nil, errKilled
	}
	return m.Service.Lease(ctx, req)
}

func (m *killableService) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	if m.dead.Load() {
		return nil, errKilled
	}
	return m.Service.Report(ctx, req)
}
