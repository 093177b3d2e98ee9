package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// payload returns a JSON string that begins with a Unix time in nanoseconds, or 0 for none.
func (o options) payload(sent int64) []byte {
	return fmt.Appendf(nil, `"%-*d"`, o.payloadBytes-2, sent)
}

// waited returns how long ago a payload was made, and false if it carries no time.
func waited(payload []byte) (time.Duration, bool) {
	sent, err := strconv.ParseInt(string(bytes.Trim(payload, `" `)), 10, 64)
	return time.Since(time.Unix(0, sent)), err == nil && sent != 0
}

// parallel calls f n times at once, and returns the first error.
func parallel(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for i := range n {
		group.Go(func() error { return f(ctx, i) })
	}
	return group.Wait()
}

// rate has n callers repeat call for a warm-up and then for d, and returns how fast count grows.
func rate(ctx context.Context, n int, d time.Duration, count *atomic.Int64,
	call func(ctx context.Context, caller int) error,
) (figures, error) {
	repeat := func(end time.Time) error {
		return parallel(ctx, n, func(ctx context.Context, i int) (err error) {
			for err == nil && time.Now().Before(end) {
				err = call(ctx, i)
			}
			return err
		})
	}
	if err := repeat(time.Now().Add(d / 4)); err != nil {
		return nil, err
	}
	began, before := time.Now(), count.Load()
	if err := repeat(began.Add(d)); err != nil {
		return nil, err
	}
	return figures{"rate": float64(count.Load()-before) / time.Since(began).Seconds()}, nil
}

// fill submits n jobs for the busy tenant.
func fill(ctx context.Context, o options, q queue, n int) error {
	const fillers, size = 4, 500
	batch := slices.Repeat([][]byte{o.payload(0)}, size)
	return parallel(ctx, fillers, func(ctx context.Context, i int) (err error) {
		for at := i * size; at < n && err == nil; at += fillers * size {
			err = q.submit(ctx, sender{caller: i}, batch[:min(size, n-at)]...)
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
