package engine_test

import (
	"encoding/binary"
	"strconv"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestKeysAtFullRate submits 20,000 jobs a second, which have retry-only idempotency keys and
// finish immediately. The cell must keep only one window of keys, in no more memory than it
// accounts for. Time is virtual, and the window is a 60th of the real one.
func TestKeysAtFullRate(t *testing.T) { keysAtFullRate(t, 3*time.Second, testenv.Size(2, 5)) }

// BenchmarkKeysAtFullRate is TestKeysAtFullRate with the real window. With -benchtime 1x it runs
// for over two windows.
func BenchmarkKeysAtFullRate(b *testing.B) { keysAtFullRate(b, 3*time.Minute, 1+b.N) }

func keysAtFullRate(t testing.TB, window time.Duration, windows int) {
	const (
		perSecond = 20_000
		step      = 10 * time.Millisecond
	)
	s, err := engine.New(currentLimits())
	if err != nil {
		t.Fatal(err)
	}
	now, index := cell.Instant(1_800_000_000e9), uint64(1)
	s.Apply(index, &engine.Entry{Time: now, Facts: []engine.Fact{
		&engine.PolicyFact{Policy: tenancy.TenantPolicy{Tenant: "a", Weight: 1000, Epoch: 1}},
	}})
	before := testenv.LiveHeap()
	n := uint64(0)
	second := func() {
		for range time.Second / step {
			now, index = now.Add(step), index+1
			e := &engine.Entry{Time: now}
			for range perSecond / int(time.Second/step) {
				n++
				var id cell.JobID
				binary.BigEndian.PutUint64(id[:], n)
				e.Facts = append(e.Facts, &engine.SubmitFact{
					ID: id, Tenant: "a", Class: cell.ClassBatch,
					Spec: engine.Spec{
						Operation: "op", Key: strconv.FormatUint(n, 10), KeyWindow: window,
						Retention: step,
					},
				}, &engine.CancelFact{ID: id, Tenant: "a"})
			}
			for i, r := range s.Apply(index, e).Results {
				if r.Err != nil {
					t.Fatalf("job %d: %v", i, r.Err)
				}
			}
		}
	}
	standing := perSecond * int64(window/time.Second)
	for i := range windows {
		for range window / time.Second {
			second()
			if keys := s.Keys(); keys > standing*11/10 {
				t.Fatalf("%d idempotency keys are kept, but a window has only %d", keys, standing)
			}
		}
		each := (testenv.LiveHeap() - before) / s.Keys()
		t.Logf("after window %d: %d keys are kept, at %d bytes each", i+1, s.Keys(), each)
		if each > engine.KeyBytes*5/4 {
			t.Errorf("an idempotency key uses %d bytes, but is accounted as %d",
				each, engine.KeyBytes)
		}
	}
	if err := s.Check(); err != nil {
		t.Error(err)
	}
}
