package cluster

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

var sharedRounds = flag.Int("shared.rounds", 5, "rounds of BenchmarkSharedWorkers")

// BenchmarkSharedWorkers works off instant jobs in four cells, in turn with four shared workers and
// with one pinned worker for each cell. It reports the ratios of their median rates and CPU times,
// and logs the cost of 1,000 jobs. CPU times and wake-ups are measured only on Linux.
func BenchmarkSharedWorkers(b *testing.B) {
	harness.NeedCluster(b)
	f := startFleetBench(b)

	pinned, shared := fleetCosts{}, fleetCosts{}
	for range max(1, *sharedRounds) {
		f.measure(pinned, true)
		f.measure(shared, false)
	}

	for _, name := range slices.Sorted(maps.Keys(pinned)) {
		b.Logf("%-18s pinned %6.1f, shared %6.1f", name, pinned.median(name), shared.median(name))
	}
	b.ReportMetric(1e6/shared.median(elapsedCost), "jobs/s")
	b.ReportMetric(pinned.median(elapsedCost)/shared.median(elapsedCost), "of-pinned")
	if cpu := pinned.median(cpuCost); cpu > 0 {
		b.ReportMetric(shared.median(cpuCost)/cpu, "x-pinned-CPU")
	}
}

const (
	elapsedCost = "elapsed ms"
	cpuCost     = "CPU ms"
)

// fleetCosts holds each round's costs of 1,000 jobs, by name.
type fleetCosts map[string][]float64

func (c fleetCosts) median(name string) float64 {
	return slices.Sorted(slices.Values(c[name]))[len(c[name])/2]
}

// fleetBench is a cluster of four cells with one tenant each.
type fleetBench struct {
	*testing.B
	cluster *harness.Cluster
	placed  map[string]string // the cell of each tenant
	metrics []string          // the addresses of the cells' metrics
}

func startFleetBench(b *testing.B) *fleetBench {
	f, cells := &fleetBench{B: b, placed: map[string]string{}}, map[string]int{}
	for i := range 4 {
		name := fmt.Sprint("cell-", i)
		cells[name], f.placed[fmt.Sprint("tenant-", i)] = 1, name
	}

	f.cluster = harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: cells, Tenants: slices.Sorted(maps.Keys(f.placed)), Placed: f.placed,
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleCell {
				address := harness.FreeAddress(b)
				a.Env = append(a.Env, "FAIRLEAD_AGENT_METRICS_LISTEN="+address)
				f.metrics = append(f.metrics, address)
			}
		},
	})
	return f
}

// measure gives each tenant a backlog, has new workers run them, and adds the round to costs.
func (f *fleetBench) measure(costs fleetCosts, pin bool) {
	const batches, batchSize = 40, 500
	batch := slices.Repeat([]client.Job{{Operation: "noop"}}, batchSize)
	for tenant := range f.placed {
		c := f.cluster.Client(tenant)
		for range batches {
			if _, err := c.SubmitAll(f.Context(), batch); err != nil {
				f.Fatal(err)
			}
		}
	}

	jobs := int64(len(f.placed) * batches * batchSize)
	before := f.counters()
	used := f.workOff(jobs, pin)
	for name, count := range f.counters() {
		used[name] = count - before[name]
	}

	for name, amount := range used {
		costs[name] = append(costs[name], 1000*amount/float64(jobs))
	}
}

// workOff runs a number of jobs, and returns the elapsed time and the workers' calls.
func (f *fleetBench) workOff(jobs int64, pin bool) map[string]float64 {
	ctx, stop := context.WithTimeout(f.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()

	var done atomic.Int64
	registry := worker.NewRegistry()
	err := registry.Add("noop", func(context.Context, *worker.Task) (client.Payload, error) {
		if done.Add(1) == jobs {
			stop()
		}
		return client.Payload{}, nil
	})
	if err != nil {
		f.Fatal(err)
	}

	var workers []*worker.Worker
	began := time.Now()
	for _, name := range f.placed {
		cfg := worker.Config{
			Client: f.cluster.ClientConfig("worker"), Slots: 16, Logger: slog.New(slog.DiscardHandler),
		}
		if pin {
			cfg.Client.Cell = name
		}
		w, err := worker.New(cfg, registry)
		if err != nil {
			f.Fatal(err)
		}
		workers = append(workers, w)
		running.Go(func() { _ = w.Run(ctx) }) // a failure leaves jobs
	}

	<-ctx.Done()
	if left := jobs - done.Load(); left > 0 {
		f.Fatalf("%d jobs are left after a minute", left)
	}

	used := map[string]float64{elapsedCost: 1000 * time.Since(began).Seconds()}
	for _, w := range workers {
		used["Lease calls"] += float64(w.Stats().LeaseCalls)
		used["Report calls"] += float64(w.Stats().ReportCalls)
	}
	return used
}

var commitIndex = regexp.MustCompile(`fairlead_raft_commit_index\{.*\} (\S+)`)

// counters returns the CPU time, wake-ups and log entries since the processes started.
func (f *fleetBench) counters() map[string]float64 {
	counts := map[string]float64{}
	add := func(role string, pid int) {
		cpu, wakeUps := schedulerUse(pid)
		counts[cpuCost] += 1000 * cpu.Seconds()
		counts[cpuCost+", "+role] += 1000 * cpu.Seconds()
		counts["wake-ups"] += float64(wakeUps)
	}
	add("worker", os.Getpid())
	for _, role := range []string{launch.RoleGateway, launch.RoleCell} {
		for _, a := range f.cluster.Agents(role) {
			add(role, a.Process.PID())
		}
	}

	for _, address := range f.metrics {
		text, err := httpText(f.Context(), address+"/metrics")
		match := commitIndex.FindStringSubmatch(text)
		if match == nil {
			f.Fatalf("%s has no commit index: %v", address, err)
		}
		entries, _ := strconv.ParseFloat(match[1], 64) // a metric is a number
		counts["log entries"] += entries
	}
	return counts
}

// schedulerUse returns for how long and how often Linux has run the threads of a process.
func schedulerUse(pid int) (cpu time.Duration, wakeUps int64) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is valid
	for _, path := range threads {
		var ran, waited, times int64
		text, _ := os.ReadFile(path) // the thread may have ended
		if _, err := fmt.Sscan(string(text), &ran, &waited, &times); err == nil {
			cpu += time.Duration(ran)
			wakeUps += times
		}
	}
	return cpu, wakeUps
}
