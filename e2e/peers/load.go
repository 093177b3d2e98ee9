package main

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/dataplane/client"
)

// parallel calls f n times at once, and returns the first error.
func parallel(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for i := range n {
		group.Go(func() error { return f(ctx, i) })
	}
	return group.Wait()
}

// load is a number of callers that each submit as fast as they can, for a number of tenants in
// turn.
type load struct {
	callers, tenants int
	// server, if set, adds its CPU time per job to the figures.
	server *server
}

// submit measures submissions of size jobs at a time, with no worker.
func (l load) submit(ctx context.Context, o options, q queue, size int) (figures, error) {
	var accepted atomic.Int64
	return l.rate(ctx, o.time, &accepted, func(ctx context.Context, from sender) error {
		defer accepted.Add(int64(size))
		return q.submit(ctx, from, o.payloads(size)...)
	})
}

// run counts the jobs that a worker runs while the callers submit. A limit on the backlog keeps
// both in step.
func (l load) run(ctx context.Context, o options, q queue) (figures, error) {
	var handled atomic.Int64
	backlog := make(chan struct{}, 8*l.callers)
	ctx, stop := startWorker(ctx, q, workerSlots, func([]byte) {
		select {
		case <-backlog:
			handled.Add(1)
		default: // delivered twice
		}
	})
	defer stop()
	got, err := l.rate(ctx, o.time, &handled, func(ctx context.Context, from sender) error {
		select {
		case backlog <- struct{}{}:
			return q.submit(ctx, from, o.payload(0))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	// The next measurement on this server must not find these jobs.
	for err == nil && len(backlog) > 0 {
		err = client.Pause(ctx, time.Millisecond)
	}
	return got, err
}

// rate repeats call for a warm-up and then for d, and returns how fast count grows.
func (l load) rate(ctx context.Context, d time.Duration, count *atomic.Int64,
	call func(context.Context, sender) error,
) (figures, error) {
	var calls atomic.Int64
	repeat := func(end time.Time, callsMin int) error {
		return parallel(ctx, l.callers, func(ctx context.Context, i int) (err error) {
			from := sender{caller: i, tenant: i % l.tenants}
			for err == nil && (time.Now().Before(end) || calls.Load() < int64(callsMin)) {
				if l.tenants > l.callers {
					from.tenant = int(calls.Add(1)) % l.tenants
				}
				err = call(ctx, from)
			}
			return err
		})
	}
	warmUpCalls := 0
	if l.tenants > l.callers {
		warmUpCalls = l.tenants // so that every tenant is active
	}
	if err := repeat(time.Now().Add(d/4), warmUpCalls); err != nil {
		return nil, err
	}
	cpu := cmp.Or(l.server, &server{}).cpu
	cpuBefore, err := cpu()
	if err != nil {
		return nil, err
	}
	began, before := time.Now(), count.Load()
	if err := repeat(began.Add(d), 0); err != nil {
		return nil, err
	}
	jobs := float64(count.Load() - before)
	got := figures{"rate": jobs / time.Since(began).Seconds()}
	cpuAfter, err := cpu()
	if l.server != nil {
		got["cpu"] = (cpuAfter - cpuBefore).Seconds() / jobs
	}
	return got, err
}

// fill submits n jobs for the busy tenant.
func fill(ctx context.Context, o options, q queue, n int) error {
	const fillers, size = 4, 500
	return parallel(ctx, fillers, func(ctx context.Context, i int) (err error) {
		for at := i * size; at < n && err == nil; at += fillers * size {
			err = q.submit(ctx, sender{caller: i}, o.payloads(min(size, n-at))...)
		}
		return err
	})
}

// startWorker runs a worker until stop is called. If it fails, the context returned ends with its
// error as the cause.
func startWorker(
	ctx context.Context, q queue, slots int, handle func([]byte),
) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cancel(q.work(ctx, slots, handle))
	}()
	return ctx, func() {
		cancel(nil)
		<-ended
	}
}

// probe measures how long the jobs of quiet tenants wait for their start.
type probe chan time.Duration

// handle is the worker's part.
func (p probe) handle(payload []byte) {
	if d, ok := waited(payload); ok {
		p <- d
	}
}

// newProbe returns a probe for runs of up to d. Its handle never blocks a slot.
func newProbe(d time.Duration) probe { return make(probe, d/probeEvery) }

// run submits at an even pace for d, however slow the answers are, and returns waits in seconds.
func (p probe) run(ctx context.Context, o options, q queue, d time.Duration) (figures, error) {
	waits, began := make([]float64, d/probeEvery), time.Now()
	err := parallel(ctx, len(waits), func(ctx context.Context, i int) error {
		select {
		case <-time.After(time.Until(began.Add(time.Duration(i) * probeEvery))):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		return q.submit(ctx, sender{tenant: 1 + i%quietTenants}, o.payload(time.Now().UnixNano()))
	})
	if err != nil {
		return nil, err
	}
	for i := range waits {
		select {
		case wait := <-p:
			waits[i] = wait.Seconds()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return figures{
		"p50": percentile(waits, 50), "p95": percentile(waits, 95),
		"p99": percentile(waits, 99), "max": percentile(waits, 100),
	}, nil
}

// percentile is by nearest rank.
func percentile(values []float64, percent int) float64 {
	return slices.Sorted(slices.Values(values))[(len(values)*percent+99)/100-1]
}
