package neighbour

import (
	"context"
	"encoding/json"
	"fmt"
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
)

const (
	// handsRole is a worker process that runs what quiet tenants submit, and long jobs.
	handsRole     = "hands"
	noop          = "neighbour.noop"
	longOperation = "neighbour.long"
	longTime      = 15 * time.Second
	hands         = 4
	// memory is what the server may use.
	memory = 2 << 30
)

func runHandsRole(ctx context.Context, text json.RawMessage) error {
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

// BenchmarkWorst prints what a tenant's submissions take, and how long its jobs take to their end,
// before another tenant does its worst and meanwhile. FAIRLEAD_WORST_TIME is how long each lasts, 10 s
// by default; FAIRLEAD_WORST_JOBS how many jobs are prepared where jobs are, 300,000 by default.
func BenchmarkWorst(b *testing.B) {
	length, jobs := 10*time.Second, 300_000
	if text := os.Getenv("FAIRLEAD_WORST_TIME"); text != "" {
		var err error
		if length, err = time.ParseDuration(text); err != nil {
			b.Fatal(err)
		}
	}
	if text := os.Getenv("FAIRLEAD_WORST_JOBS"); text != "" {
		var err error
		if jobs, err = strconv.Atoi(text); err != nil {
			b.Fatal(err)
		}
	}
	for _, name := range noiseNames() {
		b.Run(strings.ReplaceAll(name, " ", "-"), func(b *testing.B) {
			for b.Loop() {
				beside(b, length, jobs, name)
			}
		})
	}
	b.Run("all-together", func(b *testing.B) {
		for b.Loop() {
			beside(b, length, jobs, noiseNames()...)
		}
	})
}

// TestWorstTenantsRefuseNobody lets one tenant for each kind of noise do its worst, all at the same
// time: another tenant's submissions are all taken, and its jobs run.
func TestWorstTenantsRefuseNobody(t *testing.T) {
	const jobs = 2_000
	length := time.Second
	if harness.Full() {
		length = 4 * time.Second
	}
	beside(t, length, jobs, noiseNames()...)
}

func noiseNames() []string {
	var names []string
	for name := range noises() {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// noisyName is the tenant of a noise.
func noisyName(i int) string { return fmt.Sprintf("noisy-%d", i) }

// beside measures a quiet tenant before the noises begin and while they last.
func beside(tb testing.TB, length time.Duration, jobs int, names ...string) {
	tb.Helper()
	harness.NeedSignals(tb)
	tenants := []string{quietName(0), quietName(1)}
	for i := range names {
		tenants = append(tenants, noisyName(i))
	}
	server := harness.NewServer(tb, harness.Config{
		Tenants: tenants, Env: []string{fmt.Sprintf("FAIRLEAD_DEV_LIMITS_MEMORY=%d", memory)},
	})
	server.Start()
	cfg := server.ClientConfig("worker")
	harness.Spawn(tb, handsRole, workerArgs{Addr: cfg.Addr, Token: string(cfg.Token), Slots: hands}, nil)
	const beforeMax = 10 * time.Second            // is enough to compare with, however long the noise lasts
	measure(tb, server, min(length, beforeMax)/5) // warms everything up
	before := measure(tb, server, min(length, beforeMax))

	prepared := make(chan struct{}, len(names))
	var mu sync.Mutex
	var last made
	noisy := make([]*harness.Process, len(names))
	for i, name := range names {
		cfg := server.ClientConfig(noisyName(i))
		args := noiseArgs{Addr: cfg.Addr, Token: string(cfg.Token), Noise: name, Jobs: jobs}
		first := sync.OnceFunc(func() { prepared <- struct{}{} })
		noisy[i] = harness.Spawn(tb, noiseRole, args, func(line []byte) {
			mu.Lock()
			defer mu.Unlock()
			if err := json.Unmarshal(line, &last); err != nil {
				tb.Errorf("%s printed %q: %v", name, line, err)
			}
			first()
		})
	}
	for i := range names {
		select {
		case <-prepared:
		case <-noisy[i].Ended():
			tb.Fatalf("%s ended", names[i])
		case <-time.After(10 * time.Minute):
			tb.Fatalf("%s is not prepared", names[i])
		}
	}
	during := measure(tb, server, length)
	for i, p := range noisy {
		p.Terminate(30 * time.Second)
		mu.Lock()
		tb.Logf("%s: %+v", names[i], last)
		mu.Unlock()
	}
	tb.Logf("before: %v", before)
	tb.Logf("beside: %v", during)
	peak, known := server.Process().PeakMemory()
	if known {
		tb.Logf("the server used up to %d MiB", peak>>20)
	}
	server.Process().Terminate(20 * time.Second) // so that a profile is written
	if during.refused > 0 || before.refused > 0 {
		tb.Errorf("%d and %d submissions of the quiet tenant were refused: %v", before.refused,
			during.refused, during.first)
	}
	if known && peak > memory {
		tb.Errorf("the server used %d bytes, of %d", peak, int64(memory))
	}
	if b, ok := tb.(*testing.B); ok {
		ratio := func(a, b time.Duration) float64 { return float64(a) / float64(b) }
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(ratio(during.submit50, before.submit50), "submit-p50-ratio")
		b.ReportMetric(ratio(during.submit99, before.submit99), "submit-p99-ratio")
		b.ReportMetric(ratio(during.end50, before.end50), "end-p50-ratio")
		b.ReportMetric(ratio(during.end99, before.end99), "end-p99-ratio")
		b.ReportMetric(float64(during.refused), "refused")
		b.ReportMetric(float64(peak>>20), "peak-MiB")
	}
}

// service is what a quiet tenant gets: how long its submissions take, and its jobs to their end.
type service struct {
	jobs, refused      int
	first              error
	submit50, submit99 time.Duration
	end50, end99       time.Duration
}

func (s service) String() string {
	return fmt.Sprintf("%d jobs, %d refused; submission p50 %v, p99 %v; end p50 %v, p99 %v",
		s.jobs, s.refused, s.submit50, s.submit99, s.end50, s.end99)
}

// measure has two quiet tenants submit a job every 20 ms each, whatever became of the ones before.
func measure(tb testing.TB, server *harness.Server, length time.Duration) service {
	tb.Helper()
	const period = 20 * time.Millisecond
	var mu sync.Mutex
	var s service
	var submits, ends []time.Duration
	one := func(ctx context.Context, c *client.Client) {
		began := time.Now()
		job, err := c.Submit(ctx, client.Job{Operation: noop, Payload: client.JSON(1)})
		submitted := time.Since(began)
		if err == nil {
			_, err = c.Wait(ctx, job.ID)
		}
		ended := time.Since(began)
		mu.Lock()
		defer mu.Unlock()
		s.jobs++
		if err != nil {
			s.refused++
			if s.first == nil {
				s.first = err
			}
			return
		}
		submits, ends = append(submits, submitted), append(ends, ended)
	}
	var wg sync.WaitGroup
	for i := range 2 {
		cfg := server.ClientConfig(quietName(i))
		cfg.AttemptsMax = 1
		c, err := client.New(cfg)
		if err != nil {
			tb.Fatal(err)
		}
		defer c.Close()
		wg.Go(func() {
			ticker := time.NewTicker(period)
			defer ticker.Stop()
			for began := time.Now(); time.Since(began) < length; <-ticker.C {
				wg.Go(func() { one(tb.Context(), c) })
			}
		})
	}
	wg.Wait()
	if len(submits) == 0 {
		tb.Fatalf("no submission was taken: %v", s.first)
	}
	slices.Sort(submits)
	slices.Sort(ends)
	s.submit50, s.submit99 = quantile(submits, 50), quantile(submits, 99)
	s.end50, s.end99 = quantile(ends, 50), quantile(ends, 99)
	return s
}
