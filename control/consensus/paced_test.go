package consensus

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestSnapshotWritesArePaced(t *testing.T) {
	const steps, syncTakes = 40, time.Millisecond
	for name, c := range map[string]struct {
		logs  int64 // bytes for each step
		syncs int
		took  time.Duration
	}{
		"busy log":                  {100, steps, steps * syncTakes * (1 + pacedPauseFactor)},
		"idle log":                  {0, steps, steps * syncTakes},
		"log outgrows the snapshot": {2 * pacedStepBytes, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var logged int64
			syncs, began := 0, time.Now()
			w := &pacedWriter{
				to: io.Discard, began: began, logged: func() int64 { return logged },
				sync: func() error { syncs++; time.Sleep(syncTakes); return nil },
			}
			for range 2 * steps {
				logged += c.logs / 2
				if _, err := w.Write(make([]byte, pacedStepBytes/2)); err != nil {
					t.Fatal(err)
				}
			}
			if took := time.Since(began); syncs != c.syncs || took != c.took {
				t.Errorf("%s: %d syncs in %v, want %d in %v", name, syncs, took, c.syncs, c.took)
			}
		})
	}
}

func TestFailedStepEndsTheSnapshot(t *testing.T) {
	failed := errors.New("the disk failed")
	w := &pacedWriter{
		to: io.Discard, logged: func() int64 { return 0 }, sync: func() error { return failed },
	}
	if _, err := w.Write(make([]byte, pacedStepBytes)); !errors.Is(err, failed) {
		t.Errorf("the write ended with %v", err)
	}
}
