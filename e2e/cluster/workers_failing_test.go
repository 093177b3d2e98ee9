package cluster

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var (
	failingWorkers = flag.String("failing.workers", "",
		"another `binary` for the workers of TestFailingWorkerIsSlowed, on real processes")
	failingGateway = flag.String("failing.gateway", "", "likewise for its gateway")
)

// One of four workers fails every job in 20 ms, while 300 jobs of 3 s have three attempts.
func TestFailingWorkerIsSlowed(t *testing.T) {
	for name, c := range map[string]struct {
		globexIn string
		tenants  []string
		pinnedTo string
	}{
		"pinned":       {tenants: []string{"acme"}, pinnedTo: pool},
		"one cell":     {tenants: []string{"acme"}},
		"two cells":    {globexIn: "cell-b", tenants: []string{"acme"}},
		"two backlogs": {globexIn: "cell-b", tenants: []string{"acme", "globex"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				testFailingWorker(t, cmp.Or(c.globexIn, pool), c.pinnedTo, c.tenants)
			})
		})
	}
}

func testFailingWorker(t *testing.T, globexIn, pinnedTo string, tenants []string) {
	cfg := harness.ClusterConfig{
		Cells: map[string]int{pool: 1, globexIn: 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": pool, "globex": globexIn},
	}
	if *failingGateway != "" {
		cfg.Binaries = map[string]string{"gateway-1": *failingGateway}
	}
	p := startPopulation(t, cfg)

	bad := startExporters(p, pinnedTo)
	bad.broken.Store(true)

	job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: 3}}
	ids := map[string][]string{}
	for _, tenant := range tenants {
		ids[tenant] = submitRepeated(t, p.Client(tenant), job, 300/len(tenants))
	}

	harness.Pause(t, 35*time.Second)
	status, _ := p.TryCLI(nil, "status", "-o", "table") // a problem may change its exit code
	list := p.run("worker", "list")
	t.Logf("%s\n%s", status, list)
	if !strings.Contains(status, "exporter-0 is slowed") || strings.Count(list, "slowed") != 1 {
		t.Error("want exporter-0 to be shown as slowed")
	}

	failed := countUnsuccessful(p, ids)
	t.Logf("%d jobs failed, and the bad worker had %d attempts", failed, bad.attempts.Load())
	if failed > 15 {
		t.Fatal("want at most 15 failed jobs")
	}

	// The cell that has slowed the worker may have no further job to test it with.
	bad.broken.Store(false)
	repaired := time.Now()
	submitRepeated(t, p.Client("globex"), job, 400)
	harness.Eventually(t, time.Minute, "the repaired worker's load", func() bool {
		return bad.running.Load() >= 3
	})
	t.Logf("it had its load %v after the repair", time.Since(repaired).Round(time.Second))
}

// startExporters starts four workers, and returns the service behind the first.
func startExporters(p *population, pinnedTo string) *exportService {
	var services [4]exportService
	for i := range services {
		services[i].startWorker(p, fmt.Sprint("exporter-", i), pinnedTo)
	}
	p.await("the workers", func() bool {
		return strings.Count(p.run("worker", "list"), "exporter-") == len(services)
	})
	return &services[0]
}

// countUnsuccessful waits for each tenant's jobs, and counts those that do not succeed.
func countUnsuccessful(p *population, ids map[string][]string) (n int) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Minute)
	defer cancel()

	for tenant := range ids {
		c := p.Client(tenant)
		for _, id := range ids[tenant] {
			if j, _ := c.Wait(ctx, id); j.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
				n++
			}
		}
	}
	return n
}

func TestFailingWorkerBesideFiveBacklogs(t *testing.T) {
	for _, c := range []struct{ cells, attempts, failedMax int }{
		{1, 3, 0},
		{1, 1, 30},
		{2, 3, 0},
		{2, 1, 45}, // each cell may need its own ten failures and its own trial jobs
	} {
		t.Run(fmt.Sprintf("cells=%d,attempts=%d", c.cells, c.attempts), func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) {
				if playFiveBacklogs(t, c.cells, c.attempts) > c.failedMax {
					t.Errorf("want at most %d failed jobs", c.failedMax)
				}
			})
		})
	}
}

// playFiveBacklogs breaks one of four workers during 300 jobs, and counts the jobs that fail.
func playFiveBacklogs(t *testing.T, cells, attempts int) int {
	cfg := harness.ClusterConfig{
		Cells: map[string]int{}, Placed: map[string]string{},
		Tenants: []string{"acme", "globex", "hooli", "initech", "umbrella"},
	}
	for i, tenant := range cfg.Tenants {
		home := []string{pool, "cell-b"}[i%cells]
		cfg.Cells[home], cfg.Placed[tenant] = 1, home
	}
	p := startPopulation(t, cfg)
	bad := startExporters(p, "")

	job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: attempts}}
	ids := map[string][]string{}
	for _, tenant := range cfg.Tenants {
		ids[tenant] = submitRepeated(t, p.Client(tenant), job, 60)
	}
	harness.Pause(t, 4*time.Second)
	bad.broken.Store(true)

	failed := countUnsuccessful(p, ids)
	t.Logf("%d jobs failed, and the bad worker had %d attempts", failed, bad.attempts.Load())
	return failed
}

// acme's retries expose a broken worker, so a backlog in another cell need not test it again.
func TestBrokenWorkerIsNotLentBeforeItsProof(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		p := startPopulation(t, harness.ClusterConfig{
			Cells: map[string]int{pool: 1, "cell-b": 1}, Tenants: []string{"acme", "globex"},
			Placed: map[string]string{"acme": pool, "globex": "cell-b"},
		})
		startExporters(p, "").broken.Store(true)

		job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: 3}}
		submitRepeated(t, p.Client("acme"), job, 60)
		harness.Pause(t, 2*time.Second)
		job.Retry = client.RetryPolicy{AtMostOnce: true}
		ids := map[string][]string{"globex": submitRepeated(t, p.Client("globex"), job, 30)}

		// globex's cell would need ten failures to slow the worker itself.
		if lost := countUnsuccessful(p, ids); lost >= 10 {
			t.Errorf("%d jobs of globex have failed", lost)
		}
	})
}

// One of two sound workers takes a job of an hour, and the other the bad jobs of ten tenants.
func TestBadJobsOfTenTenantsIdleNoSoundWorker(t *testing.T) {
	for name, shopsIn := range map[string][2]string{
		"one cell":        {pool, pool},
		"in both cells":   {pool, "cell-b"},
		"in another cell": {"cell-b", "cell-b"},
	} {
		t.Run(name, func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) { testTenTenantsBadJobs(t, shopsIn) })
		})
	}
}

func testTenTenantsBadJobs(t *testing.T, shopsIn [2]string) {
	cfg := harness.ClusterConfig{
		Cells:  map[string]int{pool: 1, shopsIn[1]: 1},
		Placed: map[string]string{"globex": pool}, Tenants: []string{"globex"},
	}
	for i := range 10 {
		tenant := fmt.Sprint("shop-", i)
		cfg.Tenants, cfg.Placed[tenant] = append(cfg.Tenants, tenant), shopsIn[i%2]
	}
	p := startPopulation(t, cfg)

	// The busy worker waits until the other has failed many jobs, so that it seems to try the same.
	var failures, completed atomic.Int32
	var occupied atomic.Bool
	manyFailed := make(chan struct{})
	start := func(name string, handle worker.HandlerFunc) {
		handlers := worker.NewRegistry()
		noError(t, handlers.Add("export", handle))
		runWorker(t, worker.Config{Client: p.ClientConfig("worker"), Name: name, Slots: 1}, handlers)
	}
	start("busy", func(_ context.Context, task *worker.Task) (client.Payload, error) {
		if task.Tenant != "globex" {
			return client.Payload{}, client.Pause(t.Context(), time.Hour)
		}
		occupied.Store(true)
		select {
		case <-manyFailed:
			completed.Add(1)
		case <-t.Context().Done():
		}
		return client.Payload{}, client.Pause(t.Context(), time.Second)
	})

	job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: 1}}
	submitRepeated(t, p.Client("globex"), job, 20)
	p.await("the busy worker's first job", occupied.Load)
	start("free", func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		if task.Tenant == "globex" {
			defer completed.Add(1)
			return client.Payload{}, client.Pause(ctx, 2*time.Second)
		}
		if failures.Add(1) == 10 {
			close(manyFailed)
		}
		return client.Payload{}, errors.Join(errors.New("bad row"), client.Pause(ctx, time.Second/50))
	})
	p.await("a job of globex", func() bool { return completed.Load() > 0 })

	// A job of each shop comes first, so that the worker soon has failed them all.
	for _, jobs := range []int{1, 40} {
		for _, tenant := range cfg.Tenants[1:] {
			submitRepeated(t, p.Client(tenant), job, jobs)
		}
	}

	// The jobs need 40 s. A worker that returned only every 30 s would run a few of them.
	began := time.Now()
	allDone := func() bool { return completed.Load() >= 20 }
	harness.Eventually(t, 100*time.Second, "globex's jobs", allDone)
	t.Logf("they took %v, beside %d bad jobs", time.Since(began).Round(time.Second), failures.Load())
}

// One of two sound workers is busy for an hour, so the other gets all of acme's bad jobs. globex
// needs that worker for all but a few seconds until its deadline.
func TestBadJobsLetNoBacklogOfAnotherCellExpire(t *testing.T) {
	for _, jobs := range []int{8, 12} {
		for _, badDeadline := range []time.Duration{0, 25 * time.Second} {
			t.Run(fmt.Sprint(jobs, ",", badDeadline), func(t *testing.T) {
				simulated.Run(t, func(t *testing.T) { testBadJobsInAnotherCell(t, jobs, badDeadline) })
			})
		}
	}
}

func testBadJobsInAnotherCell(t *testing.T, jobs int, badDeadline time.Duration) {
	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, "cell-b": 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"acme": pool, "globex": "cell-b"},
	})

	var busy atomic.Bool
	handle := func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		switch {
		case task.Tenant == "acme":
			return client.Payload{}, errors.Join(errors.New("bad row"), client.Pause(ctx, time.Second/50))
		case busy.CompareAndSwap(false, true):
			return client.Payload{}, client.Pause(t.Context(), time.Hour)
		}
		return client.Payload{}, client.Pause(ctx, 2*time.Second)
	}
	for _, name := range []string{"first", "second"} {
		handlers := worker.NewRegistry()
		noError(t, handlers.Add("export", handle))
		runWorker(t, worker.Config{Client: p.ClientConfig("worker"), Name: name, Slots: 1}, handlers)
	}
	job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: 1}}
	submitRepeated(t, p.Client("globex"), job, 1)
	p.await("the long job", busy.Load)

	job.DeadlineAfter = time.Duration(2*jobs+4) * time.Second
	good := submitRepeated(t, p.Client("globex"), job, jobs)
	harness.Pause(t, 3*time.Second)
	job.DeadlineAfter = badDeadline
	submitRepeated(t, p.Client("acme"), job, 40)

	if lost := countUnsuccessful(p, map[string][]string{"globex": good}); lost > 0 {
		t.Errorf("%d jobs of globex have expired", lost)
	}
}

// A worker that one cell has slowed may be sound for the tenants of another.
func TestSlowdownLetsNoJobOfAnotherCellExpire(t *testing.T) {
	simulated.Run(t, func(t *testing.T) {
		p := startPopulation(t, harness.ClusterConfig{
			Cells: map[string]int{pool: 1, "cell-b": 1}, Tenants: []string{"acme", "globex"},
			Placed: map[string]string{"acme": pool, "globex": "cell-b"},
		})
		startWorker := func(name string, handle worker.HandlerFunc) {
			handlers := worker.NewRegistry()
			noError(t, handlers.Add("export", handle))
			runWorker(t, worker.Config{Client: p.ClientConfig("worker"), Name: name, Slots: 8}, handlers)
			p.await(name, func() bool { return strings.Contains(p.run("worker", "list"), name) })
		}

		startWorker("slow", func(ctx context.Context, _ *worker.Task) (client.Payload, error) {
			return client.Payload{}, client.Pause(ctx, 5*time.Second)
		})
		startWorker("picky", func(ctx context.Context, task *worker.Task) (client.Payload, error) {
			if task.Tenant == "acme" {
				return client.Payload{}, errors.New("the row is invalid")
			}
			return client.Payload{}, client.Pause(ctx, time.Second)
		})

		job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: 10}}
		submitRepeated(t, p.Client("acme"), job, 200)
		p.await("a slowed worker", func() bool {
			return strings.Contains(p.run("worker", "list"), "slowed")
		})

		// The slow worker alone could start at most 32 of them in time.
		job.DeadlineAfter = 20 * time.Second
		globex := p.Client("globex")
		for _, id := range submitRepeated(t, globex, job, 40) {
			if j, _ := globex.Wait(t.Context(), id); j.GetState() != pb.JobState_JOB_STATE_SUCCEEDED {
				t.Fatalf("a job of globex is %v", j.GetState())
			}
		}
	})
}

// acme's bad exports slow the only free worker, for which another cell has a backlog.
func TestSlowdownLetsNoOtherOperationExpire(t *testing.T) {
	simulated.Run(t, testSlowdownLetsNoOtherOperationExpire)
}

func testSlowdownLetsNoOtherOperationExpire(t *testing.T) {
	p := startPopulation(t, harness.ClusterConfig{
		Cells:   map[string]int{pool: 1, "cell-b": 1},
		Tenants: []string{"acme", "globex", "hooli", "initech"},
		Placed:  map[string]string{"acme": pool, "globex": pool, "hooli": "cell-b", "initech": pool},
	})
	handle := func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		switch task.Tenant {
		case "acme":
			return client.Payload{}, errors.Join(errors.New("bad row"), client.Pause(ctx, time.Second/50))
		case "initech":
			return client.Payload{}, client.Pause(t.Context(), time.Hour)
		case "hooli":
			return client.Payload{}, client.Pause(ctx, 2*time.Second)
		}
		return client.Payload{}, client.Pause(ctx, time.Second/5)
	}
	start := func(name string, slots int) {
		handlers := worker.NewRegistry()
		noError(t, handlers.Add("export", handle))
		noError(t, handlers.Add("sms", handle))
		runWorker(t, worker.Config{Client: p.ClientConfig("worker"), Name: name, Slots: slots}, handlers)
		p.await(name, func() bool { return strings.Contains(p.run("worker", "list"), name) })
	}

	job := client.Job{Operation: "export", Retry: client.RetryPolicy{AttemptsMax: 1}}
	for _, name := range []string{"first", "second"} {
		start(name, 1)
		submitRepeated(t, p.Client("initech"), job, 1)
		harness.Pause(t, 2*time.Second)
	}
	start("free", 2)
	submitRepeated(t, p.Client("acme"), job, 60)
	harness.Pause(t, 2*time.Second)
	submitRepeated(t, p.Client("hooli"), job, 100)

	var good []string
	globex := p.Client("globex")
	job.Operation, job.DeadlineAfter = "sms", 10*time.Second
	for range 25 {
		harness.Pause(t, time.Second)
		good = append(good, submitRepeated(t, globex, job, 1)...)
	}
	if lost := countUnsuccessful(p, map[string][]string{"globex": good}); lost > 0 {
		t.Errorf("%d jobs of globex have expired", lost)
	}
}

// exportService is the HTTP service behind one worker.
type exportService struct {
	broken            atomic.Bool
	attempts, running atomic.Int32
}

func (s *exportService) export(ctx context.Context) error {
	s.attempts.Add(1)
	s.running.Add(1)
	defer s.running.Add(-1)

	if s.broken.Load() {
		return errors.Join(errors.New("the disk is full"), client.Pause(ctx, 20*time.Millisecond))
	}
	return client.Pause(ctx, 3*time.Second)
}

func (s *exportService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.export(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (s *exportService) startWorker(p *population, name, pinnedTo string) {
	cfg := p.ClientConfig("worker")
	if harness.Simulated(p.t) { // "worker --http" does not use the simulated network
		handlers := worker.NewRegistry()
		handle := func(ctx context.Context, _ *worker.Task) (client.Payload, error) {
			return client.Payload{}, s.export(ctx)
		}
		noError(p.t, handlers.Add("export", handle))
		runWorker(p.t, worker.Config{Client: cfg, Name: name, Slots: 4, Cell: pinnedTo}, handlers)
		return
	}

	env := []string{
		"FAIRLEAD_ADDR=" + cfg.Addr, "FAIRLEAD_CA_FILE=" + cfg.CAFile,
		"FAIRLEAD_TOKEN=" + string(cfg.Token),
	}
	args := []string{
		"worker", "--name", name, "--operation", "export", "--slots", "4", "--log-level", "error",
		"--http", harness.Serve(p.t, s).URL, "--allow-plain-http", "--allow-private-address",
	}
	if pinnedTo != "" {
		args = append(args, "--cell", pinnedTo)
	}

	if *failingWorkers == "" {
		harness.StartCommand(p.t, name, env, args...)
		return
	}
	cmd := exec.CommandContext(p.t.Context(), *failingWorkers, args...)
	cmd.Env, cmd.Dir = env, p.t.TempDir()
	harness.Start(p.t, name, cmd)
}
