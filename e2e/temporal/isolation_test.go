package temporal

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/e2e/harness"
)

const (
	workers        = 4
	slotsPerWorker = 4
	slots          = workers * slotsPerWorker

	// callsPerTenant limits concurrent submissions, because a burst of calls times out in Temporal.
	callsPerTenant   = 4
	progressInterval = 10.0
)

var seed = flag.Uint64("seed", 1, "seed of the arrivals and run times")

type (
	// submitFunc submits a job. The system passes id to the handler.
	submitFunc func(ctx context.Context, id int, j job) error
	// handlerFunc returns when the job has finished.
	handlerFunc func(id int)
	// startFunc starts a system and its workers, which stop when the benchmark ends.
	startFunc func(testing.TB, handlerFunc) submitFunc
)

var systems = []struct {
	name  string
	start startFunc
}{
	{"temporal", startTemporal},
	{"one-cell", fairleadWith("cell-a")},
	{"two-cells", fairleadWith("cell-a", "cell-b")},
	{"eight-cells", fairleadWith(
		"cell-a", "cell-b", "cell-c", "cell-d", "cell-e", "cell-f", "cell-g", "cell-h",
	)},
}

func TestMain(m *testing.M) { os.Exit(harness.Main(m, nil)) }

// BenchmarkIsolation runs each scene on a new instance of each system, one after another.
func BenchmarkIsolation(b *testing.B) {
	for _, scene := range scenes {
		var temporalSlots float64 // of the flood; zero if Temporal was not selected
		for _, system := range systems {
			b.Run(scene.name+"/"+system.name, func(b *testing.B) {
				w := workload{tb: b, rand: rand.New(rand.NewPCG(*seed, 0))}
				scene.build(&w)
				r := newRecorder(w.jobs)
				submit := system.start(b, func(id int) { r.run(b.Context(), id) })
				must(b, play(b.Context(), b.Name(), r, submit))

				// No flood finishes within its scene, so its duration is derived from its slots.
				metrics := r.metrics()
				if system.name == "temporal" {
					temporalSlots = metrics["flood-slots"]
				} else if temporalSlots > 0 {
					metrics["flood-longer-%"] = 100 * (temporalSlots/metrics["flood-slots"] - 1)
				}

				b.ReportMetric(0, "ns/op") // hides the column
				for unit, value := range metrics {
					b.ReportMetric(value, unit)
				}
			})
		}
	}
}

// play submits every job at its arrival time, and returns at the end of the scene.
func play(ctx context.Context, name string, r *recorder, submit submitFunc) error {
	queues := map[string]chan int{}
	for id, j := range r.jobs {
		if queues[j.tenant] == nil {
			queues[j.tenant] = make(chan int, len(r.jobs))
		}
		queues[j.tenant] <- id
	}
	r.begin()
	group, ctx := errgroup.WithContext(ctx)
	for _, queue := range queues {
		close(queue)
		for range callsPerTenant {
			group.Go(func() error { return submitAll(ctx, r, queue, submit) })
		}
	}
	for t := 0.0; t < sceneEnd && r.sleepUntil(ctx, t); t += progressInterval {
		fmt.Fprintf(os.Stderr, "%s: %.0f of %.0f s, %d jobs started\n", name, t, sceneEnd, r.started())
	}
	r.sleepUntil(ctx, sceneEnd)
	return group.Wait()
}

func submitAll(ctx context.Context, r *recorder, queue <-chan int, submit submitFunc) error {
	for id := range queue {
		j := r.jobs[id]
		if !r.sleepUntil(ctx, j.arrival) {
			return ctx.Err()
		}
		if err := submit(ctx, id, j); err != nil {
			return fmt.Errorf("submitting a job of %s: %w", j.tenant, err)
		}
		if r.now() > sceneEnd {
			return fmt.Errorf("the submissions of %s fell behind; use an idle machine", j.tenant)
		}
	}
	return nil
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
