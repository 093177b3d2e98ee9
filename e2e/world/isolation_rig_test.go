package world

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sdk "github.com/fairlead/fairlead/dataplane/client"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// isolationRig is a cluster with default settings, one fleet of Go workers and a record of every
// job. Times are in seconds since the last worker started.
type isolationRig struct {
	*fleetTest
	slots float64
	a, b  string // the pooled cells, which are the same in a reference run
	rand  *rand.Rand
	began time.Time
	fleet []workerSpec
	stops []context.CancelFunc // by worker

	payload   *pb.Payload // of every job
	failure   error       // of every attempt, or nil
	floodKind jobKind     // see floodFirstCell
	outage    atomic.Bool // while it is set, submissions wait

	mu   sync.Mutex
	jobs []*timedJob

	concurrencyKeys []*pb.ConcurrencyKey // of every job
	deadlineAfter   *durationpb.Duration // likewise; nil for none
}

type timedJob struct {
	group              string
	run, sent, started float64 // started is infinite while the job waits
}

// badJobs is the group whose jobs fail on every worker.
const badJobs = "bad"

// workerSpec describes a worker. By default it floats and runs both operations.
type workerSpec struct {
	slots      int
	operations []string
	pinned     bool // to the second cell, or in a [layout] to the one with the number cell
	released   bool // see unshared

	timeoutGrace time.Duration // in a [layout]; 0 for the default
	cell         int
}

func workersOf(n, slots int, operations ...string) []workerSpec {
	return slices.Repeat([]workerSpec{{slots: slots, operations: operations}}, n)
}

// jobKind describes jobs whose run times are log-uniform between low and high.
type jobKind struct {
	operation string
	class     pb.Class
	low, high float64
}

var shortJobs = jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 0.2, 2}

func longJobs(low, high float64) jobKind {
	return jobKind{"export", pb.Class_CLASS_BATCH, low, high}
}

func (k jobKind) interactive() jobKind {
	k.class = pb.Class_CLASS_INTERACTIVE
	return k
}

func (k jobKind) mean() float64 { return (k.high - k.low) / math.Log(k.high/k.low) }

// runIsolation runs a scene with its tenants in one or two pooled cells.
func runIsolation(
	t *testing.T, s scenario, cells int, fleet []workerSpec, scene func(*isolationRig),
) {
	t.Helper()
	s.plain, s.empty, s.defaults = true, true, true
	synctest.Test(t, func(t *testing.T) {
		w := runInstalled(t.Context(), s, func(o operator) {
			r := &isolationRig{
				fleetTest: &fleetTest{T: t, operator: operator{o.quietly()}}, fleet: fleet,
				a: s.cellNames()[0], b: s.cellNames()[cells-1],
				rand: rand.New(rand.NewPCG(s.seed, 0)),
			}
			r.tenants("idle-a", r.a, 1)
			r.tenants("idle-b", r.b, 1)
			if cells == 1 {
				r.mustCall(&pb.CordonCellRequest{Name: cellNames[1]})
			}
			pause(r.alive, 3*time.Second)
			for _, spec := range fleet {
				r.slots += float64(spec.slots)
				r.startWorker(spec)
				pause(r.alive, 10*time.Second/time.Duration(len(fleet)))
			}
			r.began = time.Now()
			if *verbose {
				r.tasks.Go(r.logProgress)
			}
			scene(r)
		})
		if v := w.violation.Load(); v != nil {
			t.Errorf("%s: %s", v.invariant, v.detail)
		}
	})
}

func inSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (r *isolationRig) now() float64 { return time.Since(r.began).Seconds() }

// sleepUntil returns false if the run has ended.
func (r *isolationRig) sleepUntil(t float64) bool {
	return pause(r.alive, inSeconds(max(0, t-r.now())))
}

func (r *isolationRig) hasStarted(task *sdkworker.Task) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.jobs[must(strconv.Atoi(task.Labels["n"]))].started < r.now()
}

func (r *isolationRig) handle(_ context.Context, task *sdkworker.Task) (sdk.Payload, error) {
	r.mu.Lock()
	j := r.jobs[must(strconv.Atoi(task.Labels["n"]))]
	j.started = min(j.started, r.now())
	r.mu.Unlock()
	pause(r.alive, inSeconds(j.run))
	if j.group == badJobs {
		return sdk.Payload{}, errors.New("invalid input")
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	return sdk.Payload{}, r.failure
}

// failJobsWith makes every job that ends from now on return an error.
func (r *isolationRig) failJobsWith(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure = err
}

func (r *isolationRig) startWorker(spec workerSpec) {
	if spec.operations == nil {
		spec.operations = []string{"notify", "export"}
	}
	registry := sdkworker.NewRegistry()
	for _, op := range spec.operations {
		must(0, registry.Add(op, r.handle))
	}
	r.released = spec.released
	cfg := sdkworker.Config{
		Client: r.connection(r.keys.worker), Slots: spec.slots, Logger: r.logger("worker"),
		Name: fmt.Sprint("worker-", len(r.stops)), DrainTimeout: 2 * time.Minute,
	}
	if spec.pinned {
		cfg.Client.Cell = r.b
	}
	w := must(sdkworker.New(cfg, registry))
	ctx, stop := context.WithCancel(r.alive)
	r.stops = append(r.stops, stop)
	r.tasks.Go(func() {
		err := w.Run(ctx)
		if ctx.Err() == nil {
			r.fail("no worker stops", "%v", err)
		}
	})
}

// tenants creates n tenants in a cell.
func (r *isolationRig) tenants(
	name, in string, n int, options ...func(*pb.CreateTenantRequest),
) (ids []string) {
	for i := range n {
		req := &pb.CreateTenantRequest{
			Id: fmt.Sprint(name, i), Placement: &pb.PlacementRules{Cell: in},
		}
		for _, set := range options {
			set(req)
		}
		r.mustCall(req)
		ids = append(ids, req.GetId())
	}
	return ids
}

// enqueue submits n jobs, whose results count toward a group.
func (r *isolationRig) enqueue(random *rand.Rand, group, tenant string, k jobKind, n int) {
	req := &pb.SubmitBatchRequest{}
	r.mu.Lock()
	for range n {
		labels := map[string]string{"n": strconv.Itoa(len(r.jobs))}
		req.Jobs = append(req.Jobs, &pb.JobSpec{
			Operation: k.operation, Class: k.class, Labels: labels, Payload: r.payload,
			ConcurrencyKeys: r.concurrencyKeys, DeadlineAfter: r.deadlineAfter,
		})
		run := k.low * math.Pow(k.high/k.low, random.Float64())
		r.jobs = append(r.jobs, &timedJob{group, run, r.now(), math.Inf(1)})
	}
	r.mu.Unlock()

	for r.outage.Load() {
		if !pause(r.alive, 100*time.Millisecond) {
			return
		}
	}
	operator{r.forTenant(tenant)}.mustCall(req)
}

// flood gives each tenant a backlog that would keep the whole fleet busy for the given time.
func (r *isolationRig) flood(group string, tenants []string, k jobKind, lasts float64) {
	const perRequest = 200
	for _, id := range tenants {
		for n := int(r.slots * (2 + lasts/k.mean())); n > 0; n -= perRequest {
			r.enqueue(r.rand, group, id, k, min(n, perRequest))
		}
	}
}

// steady submits Poisson arrivals that need a part of the fleet, in the background.
func (r *isolationRig) steady(group string, tenants []string, k jobKind, part, until float64) {
	random, gap := rand.New(rand.NewPCG(r.rand.Uint64(), 0)), k.mean()/(part*r.slots)
	r.tasks.Go(func() {
		for t := r.now(); ; {
			t += random.ExpFloat64() * gap
			if t >= until || !r.sleepUntil(t) {
				return
			}
			r.enqueue(random, group, tenants[random.IntN(len(tenants))], k, 1)
		}
	})
}

// p95 returns the p95 wait of a group's jobs that were submitted since the given time. A job that
// has not started counts with its wait so far.
func (r *isolationRig) p95(group string, since float64) float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	waits := []float64{0}
	for _, j := range r.jobs {
		if j.group == group && j.sent >= since {
			waits = append(waits, min(j.started, r.now())-j.sent)
		}
	}
	slices.Sort(waits)
	return waits[int(math.Ceil(0.95*float64(len(waits)-1)))]
}

// held returns the average number of slots that a group has held since the given time.
func (r *isolationRig) held(group string, since float64) (slots float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, j := range r.jobs {
		if j.group == group {
			slots += max(0, min(r.now(), j.started+j.run)-max(since, j.started))
		}
	}
	return slots / cmp.Or(r.now()-since, 1)
}

func (r *isolationRig) logProgress() {
	const period = 5
	for pause(r.alive, period*time.Second) {
		// empty in an election
		list, _ := call[*pb.ListCellsResponse](r.client, &pb.ListCellsRequest{})
		line := fmt.Sprintf("%4.0f s: slots", r.now())
		for _, c := range list.GetCells() {
			line += fmt.Sprint(" ", c.GetWorkers().GetSlotsFloating())
		}
		for _, group := range []string{"quiet", "whale", "flood"} {
			since := r.now() - period
			line += fmt.Sprintf("; %s %.1f, p95 %.1f s",
				group, r.held(group, since), r.p95(group, since))
		}
		r.Log(line)
	}
}
