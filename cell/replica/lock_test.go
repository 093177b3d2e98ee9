package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A tenant's search uses at most about half of a CPU core.
func TestSearchYieldsCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps, stepTime = 400, searchSlice / 4
		var lock cellLock
		began, left := time.Now(), steps
		err := lock.search(t.Context(), func() (bool, error) {
			time.Sleep(stepTime)
			left--
			return left > 0, nil
		})
		if err != nil || left != 0 {
			t.Fatalf("%d steps are left: %v", left, err)
		}
		busy := float64(steps*stepTime) / float64(time.Since(began))
		if busy < 0.45 || busy > 0.55 {
			t.Errorf("the busy fraction is %.2f, want about 0.5", busy)
		}
	})
}

// A long hold is attributed to the caller of View, Query or Scan, and not to those functions.
func TestLongHoldsNameTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := New(DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		slow := func(View) (bool, error) {
			time.Sleep(2 * LongHold)
			return false, nil
		}
		r.View(func(v View) { _, _ = slow(v) })
		_, _ = Query2(r, slow)
		_ = r.Scan(t.Context(), slow)
		got := r.Stats().LongHolders()
		if len(got) != 1 || got[0].Times != 3 || !strings.Contains(got[0].Name, t.Name()) {
			t.Errorf("the holders are %v", got)
		}
	})
}
