package bench

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// load is a call that each caller repeats in a closed loop.
type load struct {
	callers int
	each    float64 // operations that one call counts for
	do      func(caller int) error
	cpu     func() time.Duration // CPU time of all processes; nil if unknown
}

// loadResult holds the results of a load.
type loadResult struct {
	operations float64
	took, cpu  time.Duration
}

func (t loadResult) rate() float64 { return t.operations / t.took.Seconds() }

// cpuEach is the CPU time of one operation.
func (t loadResult) cpuEach() time.Duration {
	if t.operations == 0 {
		return 0
	}
	return time.Duration(float64(t.cpu) / t.operations)
}

func (t *loadResult) add(u loadResult) {
	t.operations += u.operations
	t.took += u.took
	t.cpu += u.cpu
}

// run runs the callers for d. Calls in flight at the end are awaited and counted, with their time.
func (l load) run(tb testing.TB, d time.Duration) loadResult {
	tb.Helper()
	var calls atomic.Int64
	var over atomic.Bool
	errs := make([]error, l.callers)
	var running sync.WaitGroup
	cpu := l.used()
	began := time.Now()
	for i := range l.callers {
		running.Go(func() {
			for !over.Load() && errs[i] == nil {
				errs[i] = l.do(i)
				if errs[i] == nil {
					calls.Add(1)
				}
			}
		})
	}
	timer := time.AfterFunc(d, func() { over.Store(true) })
	defer timer.Stop()
	running.Wait()
	took := time.Since(began)
	if err := errors.Join(errs...); err != nil {
		tb.Fatal(err)
	}
	return loadResult{operations: float64(calls.Load()) * l.each, took: took, cpu: l.used() - cpu}
}

func (l load) used() time.Duration {
	if l.cpu == nil {
		return 0
	}
	return l.cpu()
}

// sliceTime is the length of one side's turn in a comparison. It is short compared with changes in
// background load, and long compared with starting 64 callers.
const sliceTime = 250 * time.Millisecond

// compare alternates two loads until each has run for d, after a warm-up turn.
func compare(tb testing.TB, a, b load, d time.Duration) (of, to loadResult) {
	tb.Helper()
	slice := min(sliceTime, d)
	a.run(tb, slice)
	b.run(tb, slice)
	for range max(1, int(d/slice)) {
		of.add(a.run(tb, slice))
		to.add(b.run(tb, slice))
	}
	return of, to
}
