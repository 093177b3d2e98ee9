package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// submitPlain submits jobs as the SDK does, with 200 bytes of payload, from the entry's bytes.
func (c *largeState) submitPlain(from, to uint64) {
	payload := engine.Payload{Kind: engine.PayloadJSON, Data: make([]byte, 200)}
	content := engine.Parts{Payload: payload}.Pack()
	var encoded []byte
	for from < to {
		e := engine.Entry{Time: c.now}
		for ; from < to && len(e.Facts) < 500; from++ {
			e.Facts = append(e.Facts, &engine.SubmitFact{
				ID: largeStateJobID(from), Tenant: "acme", Class: cell.ClassBatch, Packed: true,
				Spec: engine.Spec{
					Operation: "report.render", Key: fmt.Sprintf("%026d", from),
					KeyWindow: time.Minute, Content: content, Retry: engine.Retry{AttemptsMax: 3},
					Retention: time.Minute,
				},
			})
		}
		encoded = engine.AppendEntry(encoded[:0], &e)
		c.decoded(encoded, len(e.Facts))
	}
}

// TestMemoryIsReleased ends a backlog but for one job in a thousand, which must keep no more than
// their own memory.
func TestMemoryIsReleased(t *testing.T) {
	testenv.NeedFull(t, "it measures the heap of 50,000 jobs")
	const jobs, spared = 50_000, 1000
	c := newLargeState(t, 0)
	before := testenv.LiveHeap()
	c.submitPlain(0, jobs)
	each := (testenv.LiveHeap() - before) / jobs
	t.Logf("a waiting job takes %d bytes", each)
	if each > 480 {
		t.Error("want at most 480 bytes each")
	}
	for i := range uint64(jobs) {
		if i%spared != 0 {
			c.apply(&engine.CancelFact{ID: largeStateJobID(i), Tenant: "acme"})
		}
	}
	c.now += cell.Instant(time.Hour)
	for c.s.NextTimer() != 0 {
		c.apply()
	}
	each = (testenv.LiveHeap() - before) / (jobs / spared)
	t.Logf("each remaining job keeps %d bytes", each)
	if each > 1500 {
		t.Error("want at most 1,500 bytes each")
	}
	if err := c.s.Check(); err != nil || c.s.Keys() != jobs/spared {
		t.Errorf("%d idempotency keys are kept; Check: %v", c.s.Keys(), err)
	}
}

func restoreParallel(in io.Reader, parallel func(...func())) (*engine.State, error) {
	return engine.RestoreWith(engine.DefaultLimits(), in, engine.RestoreOptions{Parallel: parallel})
}

func runConcurrently(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}

// TestRestoreParallel restores a snapshot of many blocks, one of whose records is larger than any.
func TestRestoreParallel(t *testing.T) {
	testenv.NeedFull(t, "it needs a large state")
	c := newLargeState(t, 20_000)
	large := c.submission(c.size)
	large.Spec.Content = engine.Parts{Traceparent: strings.Repeat("x", 9<<20)}.Pack()
	c.apply(large)
	for round := range uint64(200) {
		c.churn(1 + round)
	}
	whole := snapshotOf(t, c.s)
	backwards := func(tasks ...func()) {
		for _, task := range slices.Backward(tasks) {
			task()
		}
	}
	for name, parallel := range map[string]func(...func()){
		"at once": runConcurrently, "backwards": backwards,
	} {
		in := iotest.HalfReader(bytes.NewReader(whole))
		s, err := restoreParallel(in, parallel)
		if err != nil {
			t.Fatal(name, err)
		}
		if err := s.Check(); err != nil || s.Hash() != c.s.Hash() {
			t.Errorf("%s: another state: %v", name, err)
		}
	}
	broken := io.MultiReader(bytes.NewReader(whole[:len(whole)/8]),
		iotest.ErrReader(io.ErrClosedPipe))
	_, err := restoreParallel(broken, runConcurrently)
	if !errors.Is(err, engine.ErrSnapshot) || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a reader that fails: %v", err)
	}
}

// An idempotency key must map to one job, even in a snapshot with a valid checksum.
func TestRestoreRejectsAKeyOfTwoJobs(t *testing.T) {
	for _, ended := range []bool{false, true} {
		a, b := newLargeState(t, 0), newLargeState(t, 0)
		first, second := a.submission(4), a.submission(8)
		a.apply(first, second)
		if ended {
			a.apply(&engine.CancelFact{ID: first.ID, Tenant: first.Tenant})
		}
		other := *second
		other.Spec.Key = first.Spec.Key
		b.apply(b.submission(16), &other)
		isSecond := func(r record) bool { return bytes.HasPrefix(r.body, second.ID[:]) }
		records, theirs := splitSnapshot(snapshotOf(t, a.s)), splitSnapshot(snapshotOf(t, b.s))
		records[slices.IndexFunc(records, isSecond)] = theirs[slices.IndexFunc(theirs, isSecond)]
		_, err := engine.Restore(engine.DefaultLimits(), bytes.NewReader(sealSnapshot(records)))
		if !errors.Is(err, engine.ErrSnapshot) ||
			!strings.Contains(err.Error(), "stands for another job") {
			t.Errorf("ended %v: %v", ended, err)
		}
	}
}

// BenchmarkBacklog measures the startup cost of a waiting job, from the log and from a snapshot.
// Run it with -benchtime 1000000x.
func BenchmarkBacklog(b *testing.B) {
	b.Run("submit", func(b *testing.B) {
		b.ReportAllocs()
		newLargeState(b, 0).submitPlain(0, uint64(b.N))
	})
	b.Run("restore", func(b *testing.B) {
		b.ReportAllocs()
		c := newLargeState(b, 0)
		c.submitPlain(0, uint64(b.N))
		snapshot := snapshotOf(b, c.s)
		testenv.LiveHeap()
		b.ResetTimer()
		_, err := restoreParallel(bytes.NewReader(snapshot), runConcurrently)
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(len(snapshot))/float64(b.N), "bytes/job")
	})
}
