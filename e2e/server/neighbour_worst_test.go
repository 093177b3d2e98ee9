package server

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

const (
	// quietWorkerRole is a worker process for the quiet tenants' jobs and for long jobs.
	quietWorkerRole = "hands"
	noop            = "neighbour.noop"
	longOperation   = "neighbour.long"
	longTime        = 15 * time.Second
	hands           = 4
	// memory is the server's memory limit. memoryFull fits every load at its full size.
	memory     = 2 << 30
	memoryFull = 12 << 30
)

func runQuietWorkerRole(ctx context.Context, text json.RawMessage) error {
	var args workerArgs
	if err := json.Unmarshal(text, &args); err != nil {
		return err
	}
	reg := worker.NewRegistry()
	worker.Handle(reg, noop, func(context.Context, *worker.Job[int]) error { return nil })
	worker.Handle(reg, longOperation, func(ctx context.Context, _ *worker.Job[int]) error {
		return client.Pause(ctx, longTime)
	})
	w, err := worker.New(worker.Config{
		Client: client.Config{Addr: args.Addr, Token: client.Token(args.Token)}, Slots: args.Slots,
	}, reg)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// trial is the size of one comparison.
type trial struct {
	length time.Duration // of the noise
	jobs   int           // the most jobs that a noisy tenant prepares
	memory int64
}

// BenchmarkWorst prints quiet tenants' submission and completion latencies with and without a
// hostile tenant. FAIRLEAD_WORST_TIME sets each load's duration (6 s), and FAIRLEAD_WORST_JOBS
// limits its setup (100,000). With FAIRLEAD_FULL they are 2 minutes and 2,000,000, and all loads
// together last 10 minutes.
func BenchmarkWorst(b *testing.B) {
	one := trial{length: 6 * time.Second, jobs: 100_000, memory: memory}
	all := trial{length: one.length, jobs: 20_000, memory: memory}
	if testenv.Full() {
		one = trial{length: 2 * time.Minute, jobs: 2_000_000, memory: memoryFull}
		all = trial{length: 10 * time.Minute, jobs: 300_000, memory: memory}
	}
	run := func(title string, t trial, names ...string) {
		b.Run(title, func(b *testing.B) {
			for b.Loop() {
				compareServers(b, t.withOverrides(b), names...)
			}
		})
	}
	for _, name := range noiseNames() {
		run(strings.ReplaceAll(name, " ", "-"), one, name)
	}
	run("all-together", all, noiseNames()...)
}

// withOverrides returns t with the environment's overrides.
func (t trial) withOverrides(tb testing.TB) trial {
	tb.Helper()
	var err error
	if text := os.Getenv("FAIRLEAD_WORST_TIME"); text != "" {
		if t.length, err = time.ParseDuration(text); err != nil {
			tb.Fatal(err)
		}
	}
	if text := os.Getenv("FAIRLEAD_WORST_JOBS"); text != "" {
		if t.jobs, err = strconv.Atoi(text); err != nil {
			tb.Fatal(err)
		}
	}
	return t
}

// TestHostileTenantsCauseNoRejections runs every kind of noisy tenant at once. Another tenant's
// jobs must all be accepted and run.
func TestHostileTenantsCauseNoRejections(t *testing.T) {
	testenv.NeedFull(t, "it floods a server")
	size := trial{length: time.Second, jobs: 2_000, memory: memory}
	if testenv.Full() {
		size.length = 4 * time.Second
	}
	s := startSite(t, size, noiseNames())
	s.turn(size.length)
	s.end()
}

func noiseNames() []string { return slices.Sorted(maps.Keys(noises())) }

// noisyName returns the tenant that generates a load.
func noisyName(i int) string { return fmt.Sprintf("noisy-%d", i) }

// compareServers compares a server under hostile load with one without. They alternate, so that
// background load affects both. The other side is suspended meanwhile, so that its garbage
// collections and snapshots do not interfere.
func compareServers(b *testing.B, t trial, names ...string) {
	b.Helper()
	const (
		turns   = 12
		calmMax = 2 * time.Second // per turn; enough for a baseline
	)
	calm, noisy := startSite(b, t, nil), startSite(b, t, names)
	for range turns {
		calm.turn(min(t.length/turns, calmMax))
		noisy.turn(t.length / turns)
	}
	calm.end()
	peak := noisy.end()
	b.Logf("without: %v", calm.quiet)
	b.Logf("beside:  %v", noisy.quiet)
	ratio := func(of, to []time.Duration, percent int) float64 {
		return float64(quantile(of, percent)) / float64(quantile(to, percent))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(ratio(noisy.quiet.submits, calm.quiet.submits, 50), "submit-p50-ratio")
	b.ReportMetric(ratio(noisy.quiet.submits, calm.quiet.submits, 99), "submit-p99-ratio")
	b.ReportMetric(ratio(noisy.quiet.ends, calm.quiet.ends, 50), "end-p50-ratio")
	b.ReportMetric(ratio(noisy.quiet.ends, calm.quiet.ends, 99), "end-p99-ratio")
	b.ReportMetric(float64(len(noisy.quiet.refusals)), "refused")
	b.ReportMetric(float64(peak>>20), "peak-MiB")
}

// testServer is a server with its worker and its tenants. Its processes run only during its turns.
type testServer struct {
	tb     testing.TB
	memory int64
	server *harness.Server
	hands  *harness.Process
	noises []*noiseProcess
	quiet  *quietTenants
}

func startSite(tb testing.TB, t trial, names []string) *testServer {
	tb.Helper()
	harness.NeedSignals(tb)
	var tenants []string
	for i := range quietCount {
		tenants = append(tenants, quietName(i))
	}
	for i := range names {
		tenants = append(tenants, noisyName(i))
	}
	s := &testServer{tb: tb, memory: t.memory, server: harness.NewServer(tb, harness.Config{
		Tenants: tenants, Env: []string{fmt.Sprintf("FAIRLEAD_DEV_LIMITS_MEMORY=%d", t.memory)},
	})}
	s.server.Start()
	cfg := s.server.ClientConfig("worker")
	s.hands = harness.Spawn(tb, quietWorkerRole,
		workerArgs{Addr: cfg.Addr, Token: string(cfg.Token), Slots: hands}, nil)
	const warm = 200 * time.Millisecond
	s.quiet = newQuietTenants(tb, s.server)
	if slices.Contains(names, "long jobs") {
		// Slots are kept for short jobs once there were any. Other noises prepare before that,
		// alone, and so without being paced.
		s.quiet.submit(tb.Context(), warm, 0)
	}
	for i, name := range names {
		s.noises = append(s.noises, startNoise(tb, noiseArgs{
			Addr: cfg.Addr, Token: string(s.server.ClientConfig(noisyName(i)).Token),
			WorkerToken: string(cfg.Token), Noise: name, JobsMax: t.jobs,
		}))
	}
	for _, n := range s.noises {
		n.awaitPrepared(tb)
	}
	s.quiet.submit(tb.Context(), warm, 0)
	s.each((*harness.Process).Pause)
	return s
}

func (s *testServer) each(do func(*harness.Process)) {
	do(s.server.Process())
	do(s.hands)
	for _, n := range s.noises {
		do(n.process)
	}
}

// turn resumes the server and measures it for the given time.
func (s *testServer) turn(length time.Duration) {
	const settle = 50 * time.Millisecond // the timers that came due meanwhile all fire at once
	s.each((*harness.Process).Resume)
	s.quiet.submit(s.tb.Context(), settle, length)
	s.each((*harness.Process).Pause)
}

// end stops the testServer, checks that it served the quiet tenants within its memory, and returns
// the most that it used.
func (s *testServer) end() (peak int64) {
	s.tb.Helper()
	s.each((*harness.Process).Resume)
	for _, n := range s.noises {
		n.process.Terminate(30 * time.Second)
		s.tb.Logf("%s: %+v", n.name, n.made)
	}
	peak, _ = s.server.Process().PeakMemory()
	s.hands.Kill()
	s.server.Process().Terminate(20 * time.Second)
	if refused := s.quiet.refusals; len(refused) > 0 {
		s.tb.Errorf("%d submissions of quiet tenants were rejected: %v", len(refused), refused[0])
	}
	if len(s.quiet.submits) == 0 {
		s.tb.Fatal("no submission was accepted")
	}
	if peak > s.memory {
		s.tb.Errorf("the server used %d bytes, of %d", peak, s.memory)
	}
	return peak
}

// noiseProcess is the process that generates one load.
type noiseProcess struct {
	name     string
	process  *harness.Process
	prepared chan struct{}
	made     made // to be read once the process has ended
}

func startNoise(tb testing.TB, args noiseArgs) *noiseProcess {
	tb.Helper()
	n := &noiseProcess{name: args.Noise, prepared: make(chan struct{})}
	first := sync.OnceFunc(func() { close(n.prepared) })
	n.process = harness.Spawn(tb, noiseRole, args, func(line []byte) {
		if err := json.Unmarshal(line, &n.made); err != nil {
			tb.Errorf("%s printed %q: %v", n.name, line, err)
		}
		first()
	})
	return n
}

func (n *noiseProcess) awaitPrepared(tb testing.TB) {
	tb.Helper()
	select {
	case <-n.prepared:
	case <-n.process.Ended():
		tb.Fatalf("%s ended", n.name)
	case <-time.After(10 * time.Minute):
		tb.Fatalf("%s is not prepared", n.name)
	}
}
