package users

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
)

const (
	leaseDuration = 10 * time.Second
	drainTimeout  = 2 * time.Second
	// workerRecovery is how long the cells need to notice that a worker is gone.
	workerRecovery = leaseDuration + 2*time.Second
	// poisonRecovery includes the time for which a suspect job has a worker to itself.
	poisonRecovery = workerRecovery + 30*time.Second
)

// A crew is the workers of a run, each under a supervisor that replaces it when it ends.
type crew struct {
	current     []atomic.Pointer[process]
	orphans     chan struct{}
	supervisors sync.WaitGroup
}

// A process is one worker from its start to its end.
type process struct {
	run  *run
	name string
	wire *wire
	// drain stops the worker in an orderly way.
	drain  context.CancelFunc
	worker *worker.Worker
	died   atomic.Int64
}

// hire starts the workers, which run until the context ends.
func (r *run) hire(ctx context.Context) *crew {
	c := &crew{
		current: make([]atomic.Pointer[process],
			len(r.plan.workers)+1), orphans: make(chan struct{}),
	}
	supervise := func(i, slots int, operations []string) {
		for generation := 1; ctx.Err() == nil; generation++ {
			shift := ledger.Shift{
				Worker: fmt.Sprintf("worker-%d.%d", i+1,
					generation), Slots: slots, Operations: operations,
			}
			r.work(ctx, shift, &c.current[i])
			sleep(ctx, pollEvery/2)
		}
	}
	for i, slots := range r.plan.workers {
		c.supervisors.Go(func() {
			supervise(i, slots, slices.Concat(ordinaryOperations(), []string{opPing, opTick},
				r.plan.prefixes))
		})
	}
	c.supervisors.Go(func() {
		select {
		case <-c.orphans:
			supervise(len(r.plan.workers), 1, []string{opOrphan})
		case <-ctx.Done():
		}
	})

	// The cells learn of the workers within a few seconds.
	r.disturb(ledger.Disturbance{What: "the workers start", Graceful: true})(2 * time.Second)
	return c
}

// adoptOrphans starts a worker for the operation that had none.
func (c *crew) adoptOrphans() { close(c.orphans) }

func (c *crew) wait() { c.supervisors.Wait() }

// work runs one worker until it ends.
func (r *run) work(ctx context.Context, shift ledger.Shift, current *atomic.Pointer[process]) {
	p := &process{run: r, name: shift.Worker, wire: &wire{}}
	defer p.wire.cut()
	running, drain := context.WithCancel(ctx)
	defer drain()
	p.drain = drain

	// Run abandons a handler that ignores its context, but the ledger needs its record.
	var handlers sync.WaitGroup
	defer handlers.Wait()
	registry := worker.NewRegistry()
	for _, operation := range shift.Operations {
		must(registry.Add(operation,
			func(ctx context.Context, task *worker.Task) (client.Payload, error) {
				handlers.Add(1)
				defer handlers.Done()
				return r.handle(ctx, p, task)
			}))
	}

	var err error
	p.worker, err = worker.New(worker.Config{
		Client: p.wire.attach(r.config(r.keys[keyWorker])), Name: p.name, Slots: shift.Slots,
		LeaseDuration: leaseDuration, DrainTimeout: drainTimeout,
		Logger: slog.New(slog.DiscardHandler),
	}, registry)
	must(err)
	current.Store(p)

	shift.Begin = r.Now()
	if err := p.worker.Run(running); err != nil && ctx.Err() == nil {
		p.kill(workerRecovery) // it may have left outcomes unreported
	}
	shift.End = r.Now()
	r.Update(func(h *ledger.History) { h.Shifts = append(h.Shifts, shift) })
}

// must panics on a mistake in this package's own constants.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// kill ends the worker without a word to the cells.
func (p *process) kill(recovery time.Duration) {
	if !p.died.CompareAndSwap(0, int64(p.run.Now())) {
		return
	}
	p.wire.cut()
	p.worker.Halt()
	death := ledger.Disturbance{What: p.name + " dies", Worker: p.name, LosesLeases: true}
	p.run.disturb(death)(recovery)
}

// deploy stops the worker in an orderly way, and its supervisor starts the next.
func (p *process) deploy() {
	d := ledger.Disturbance{What: p.name + " is replaced", Worker: p.name, Graceful: true}
	p.run.disturb(d)(drainTimeout + machineRecovery)
	p.drain()
}

// cutOff takes the worker's network away until wait returns. The worker goes on with its jobs,
// while other workers get them too.
func (p *process) cutOff(wait func()) {
	d := ledger.Disturbance{What: p.name + " is cut off", Worker: p.name, LosesLeases: true}
	defer p.run.disturb(d)(machineRecovery)

	p.wire.cut()
	wait()
	if p.diedAt() == 0 {
		p.wire.restore()
	}
}

// diedAt returns 0 while the worker lives.
func (p *process) diedAt() time.Duration { return time.Duration(p.died.Load()) }
