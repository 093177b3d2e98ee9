package sdk

import (
	"context"
	"flag"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

var faultSeed = flag.Uint64("sdk.seed", 1, "seed of the generated worker faults")

// Every driver offers these operations. With BrokenTracer, the tracer throws at the start or the
// end of the first group's spans. The second group fails, and its failure hook throws or hangs.
var (
	tracerFaults = []string{"span_start", "span_end"}
	hookFaults   = []string{"hook_throws", "hook_hangs"}
)

// faultyWorker is a worker with a model of its slots.
type faultyWorker struct {
	*featureWorker

	r     *rig
	slots int
	stuck int // cancelled handlers that still run
}

// workerWorksOrIsReplaced applies faults in a random order, and checks one rule after each: a
// worker either runs another tenant's jobs, or fails its liveness probe and leaves them to others.
func workerWorksOrIsReplaced(r *rig) {
	random := rand.New(rand.NewPCG(*faultSeed, uint64(len(r.language))))
	w := startFaultyWorker(r, 1+random.IntN(3))
	faults := slices.Concat(tracerFaults, hookFaults, slices.Repeat([]string{"hang"}, w.slots))
	random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	for _, fault := range faults {
		r.Logf("-sdk.seed %d: %s with %d of %d slots free", *faultSeed, fault, w.free(), w.slots)
		if fault == "hang" {
			w.cancelIgnored()
		} else {
			w.breakHooks(fault)
		}

		if w.free() == 0 {
			w.awaitProbe(r, "/-/health", http.StatusServiceUnavailable)
			w = startFaultyWorker(r, w.slots)
		}
		w.check()
	}
}

func startFaultyWorker(r *rig, slots int) *faultyWorker {
	port, err := launch.FreePort()
	must(r, err)
	health := "127.0.0.1:" + strconv.Itoa(port)
	d := startDriver(r.T, r.language, request{
		Do: "work", Slots: slots, TimeoutGrace: 1, BrokenTracer: true,
		Env: map[string]string{
			"FAIRLEAD_DEV_DIR": r.server.Dir(), "FAIRLEAD_WORKER_HEALTH_LISTEN": health,
		},
	})
	return &faultyWorker{
		featureWorker: &featureWorker{driver: d, health: health}, r: r, slots: slots,
	}
}

func (w *faultyWorker) free() int { return w.slots - w.stuck }

// cancelIgnored occupies a slot with a handler that ignores its cancellation.
func (w *faultyWorker) cancelIgnored() {
	hanging, _ := w.r.gated("hang")
	id := w.r.submitDirectly(hanging)
	w.await(id, "started")
	_, _, err := w.r.witness.Cancel(w.r.Context(), id)
	must(w.r, err)
	w.stuck++
}

// breakHooks runs enough jobs of a faulty operation to lose every free slot.
func (w *faultyWorker) breakHooks(operation string) {
	want := "succeeded"
	if slices.Contains(hookFaults, operation) {
		want = "failed"
	}
	jobs := slices.Repeat([]job{{Operation: operation, Attempts: 1}}, w.free())
	for _, id := range each(jobs, w.r.submitDirectly) {
		w.r.reaches(id, want)
	}
}

func (w *faultyWorker) check() {
	r, other := w.r, w.r.server.Client("globex")
	jobs, err := other.SubmitAll(r.Context(), slices.Repeat([]client.Job{{Operation: "echo"}}, 8))
	must(r, err)
	w.awaitProbe(r, "/-/health", http.StatusOK)
	for _, submitted := range jobs {
		harness.Eventually(r, patience, "another tenant's job runs", func() bool {
			j, err := other.Get(r.Context(), submitted.ID)
			must(r, err)
			equal(r, "attempts spent", j.GetFailedAttempts()+j.GetLostAttempts(), 0)
			return stateOf(j) == "succeeded"
		})
	}
}

// brokenProvider is the Go driver's tracing for [tracerFaults].
type brokenProvider struct{ noop.TracerProvider }

func (brokenProvider) Tracer(string, ...trace.TracerOption) trace.Tracer { return brokenTracer{} }

type brokenTracer struct{ noop.Tracer }

func (brokenTracer) Start(
	ctx context.Context, name string, _ ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if name == "process span_start" {
		panic("a broken tracer")
	}
	return ctx, brokenSpan{name: name}
}

type brokenSpan struct {
	noop.Span

	name string
}

func (s brokenSpan) End(...trace.SpanEndOption) {
	if s.name == "process span_end" {
		panic("a broken tracer")
	}
}
