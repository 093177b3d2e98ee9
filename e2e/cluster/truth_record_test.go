package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// sceneRecord is what really happens in a scene. It knows only what the test did, and what the
// application and the handlers saw. It never asks the cluster.
type sceneRecord struct {
	t       *testing.T
	cluster *harness.Cluster
	// stage knows the scene's jobs. It is nil if only the workers are recorded.
	stage   *stage
	running sync.WaitGroup

	mu      sync.Mutex
	workers []*sceneWorker
	// slotsMax is the fleet's largest size, and slotsBeforeDeath its size before the deaths that
	// have not been made up for.
	slotsMax, slotsBeforeDeath int
	cells                      map[string][]string  // by tenant; two during a move
	lastTrue                   map[string]time.Time // by fact
}

// The facts that concern the whole scene. The others have a subject, as in "late acme".
const (
	workersDead   = "workers are dead or frozen"
	workersFewer  = "the fleet is smaller than it was"
	workersNone   = "the fleet is empty"
	fleetChanging = "the fleet is changing"
	tenantMoving  = "a tenant is moving"
	workerBroken  = "a worker fails every job"
	jobsSlow      = "jobs run far longer than usual"
)

type workerState int

const (
	serving workerState = iota
	frozen
	draining
	exited
)

// sceneWorker is a worker whose fate the record knows.
type sceneWorker struct {
	record     *sceneRecord
	link       harness.Link // nil on real processes
	cancel     func()
	slots      int
	operations []string

	state workerState // guarded by the record's mutex
}

func newSceneRecord(t *testing.T, c *harness.Cluster) *sceneRecord {
	r := &sceneRecord{t: t, cluster: c, cells: map[string][]string{}, lastTrue: map[string]time.Time{}}
	t.Cleanup(r.running.Wait)
	return r
}

// startWorker starts a worker that runs until the test ends. It fills in the client and the logger.
func (r *sceneRecord) startWorker(
	cfg worker.Config, handle worker.HandlerFunc, operations ...string,
) *sceneWorker {
	handlers := worker.NewRegistry()
	for _, operation := range operations {
		noError(r.t, handlers.Add(operation, handle))
	}
	return r.runWorker(cfg, handlers, operations...)
}

// runWorker is like startWorker, for a registry with those operations.
func (r *sceneRecord) runWorker(
	cfg worker.Config, handlers *worker.Registry, operations ...string,
) *sceneWorker {
	ctx, cancel := context.WithCancel(r.t.Context())
	w := &sceneWorker{
		record: r, link: harness.NewLink(r.t), cancel: cancel, slots: cfg.Slots, operations: operations,
	}
	r.mu.Lock()
	r.workers = append(r.workers, w)
	cfg.Name = fmt.Sprint("worker-", len(r.workers))
	r.mu.Unlock()
	w.become(serving)

	cfg.Client, cfg.Logger = r.cluster.ClientConfig("worker"), slog.New(slog.DiscardHandler)
	if w.link != nil {
		cfg.Client.Dialer = w.link
	}
	process, err := worker.New(cfg, handlers)
	noError(r.t, err)

	r.running.Go(func() {
		_ = process.Run(ctx) // a failure shows as unfinished jobs
		w.become(exited)
		if w.link != nil {
			w.link.Kill()
		}
	})
	return w
}

func (w *sceneWorker) become(state workerState) {
	r := w.record
	r.mu.Lock()
	defer r.mu.Unlock()

	if w.state != exited {
		w.state = state
		r.lastTrue[fleetChanging] = time.Now()
	}
}

// stop lets the worker finish its jobs and exit.
func (w *sceneWorker) stop() {
	w.become(draining)
	w.cancel()
}

func (w *sceneWorker) kill() {
	r := w.record
	slots := r.slots()
	r.mu.Lock()
	r.slotsBeforeDeath = max(r.slotsBeforeDeath, slots)
	r.mu.Unlock()

	w.link.Kill()
	w.become(exited)
	w.cancel()
	r.noteWorkers() // before it is replaced
}

// freeze suspends the worker, and returns when it has resumed.
func (w *sceneWorker) freeze(d time.Duration) {
	w.become(frozen)
	w.link.Suspend()
	harness.Pause(w.record.t, d)
	w.link.Resume()
	w.become(serving)
}

func (r *sceneRecord) workersIn(state workerState) []*sceneWorker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.workers), func(w *sceneWorker) bool { return w.state != state })
}

// slots returns the slots of the workers that take jobs.
func (r *sceneRecord) slots() (total int) {
	for _, w := range r.workersIn(serving) {
		total += w.slots
	}
	return total
}

func (r *sceneRecord) offers(operation string) bool {
	return slices.ContainsFunc(r.workersIn(serving), func(w *sceneWorker) bool {
		return slices.Contains(w.operations, operation)
	})
}

func (r *sceneRecord) place(tenant string, cells ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cells[tenant] = cells
}

// cellsOf returns the cells that may have a tenant's jobs, or nil if the cluster chose its cell.
func (r *sceneRecord) cellsOf(tenant string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cells[tenant]
}

// note records a fact, if it holds now.
func (r *sceneRecord) note(fact string, holds bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if holds {
		r.lastTrue[fact] = time.Now()
	}
}

// held reports whether a fact was true at some time in the last d.
func (r *sceneRecord) held(fact string, d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, ever := r.lastTrue[fact]
	return ever && time.Since(at) <= d
}

func (r *sceneRecord) noteWorkers() {
	slots := r.slots()
	r.mu.Lock()
	r.slotsMax = max(r.slotsMax, slots)
	if slots >= r.slotsBeforeDeath {
		r.slotsBeforeDeath = 0
	}
	fewer, unreplaced := slots < r.slotsMax, r.slotsBeforeDeath > 0
	r.mu.Unlock()

	anyFrozen := len(r.workersIn(frozen)) > 0
	r.note(workersDead, unreplaced || anyFrozen)
	r.note(workersFewer, fewer)
	r.note(workersNone, slots == 0)
	r.note(fleetChanging, anyFrozen || len(r.workersIn(draining)) > 0)
}
