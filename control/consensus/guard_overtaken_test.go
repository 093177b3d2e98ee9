package consensus

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Raft reads the log from several goroutines, so a write or Close may overtake a read at any point.
// None of that is a failure of the store.

// overtakenRead is a guard over real segments, which fails the test if it stops the replica.
type overtakenRead struct {
	*segmentLog
	t     *testing.T
	guard *guard
	close func()

	calls  int
	before int // the call of the log that is overtaken, from 1
	event  func(*overtakenRead)
}

// newOvertakenRead stores the entries 10 to 12.
func newOvertakenRead(t *testing.T) *overtakenRead {
	t.Helper()
	log, closeLog := mustOpenSegments(t, memoryDir(t))
	g := newTestGuard(t, newFakeStore(), time.Minute, func(err error) {
		t.Errorf("the replica stopped: %v", err)
	})
	g.log = log

	r := &overtakenRead{segmentLog: log, t: t, guard: g}
	r.close = sync.OnceFunc(func() {
		g.close()
		closeLog()
	})
	t.Cleanup(r.close)

	for index := uint64(10); index <= 12; index++ {
		r.store(index, 100)
	}
	return r
}

func (r *overtakenRead) store(index uint64, size int) {
	r.t.Helper()
	if err := r.StoreLog(sealEntry(sizedEntry(index, size))); err != nil {
		r.t.Fatal(err)
	}
}

func (r *overtakenRead) remove(low, high uint64) {
	r.t.Helper()
	if err := r.DeleteRange(low, high); err != nil {
		r.t.Fatal(err)
	}
}

func (r *overtakenRead) enter() {
	r.calls++
	if r.calls == r.before {
		r.event(r)
	}
}

func (r *overtakenRead) GetLog(index uint64, entry *raft.Log) error {
	r.enter()
	return r.segmentLog.GetLog(index, entry)
}

func (r *overtakenRead) FirstIndex() (uint64, error) {
	r.enter()
	return r.segmentLog.FirstIndex()
}

func (r *overtakenRead) LastIndex() (uint64, error) {
	r.enter()
	return r.segmentLog.LastIndex()
}

// An event happens before one of the three calls with which the guard reads an absent entry.
func TestOvertakenReadIsNoFailure(t *testing.T) {
	events := map[string]struct {
		happen func(*overtakenRead)
		want   error
	}{
		"close":  {func(r *overtakenRead) { r.close() }, errStoreClosed},
		"append": {func(r *overtakenRead) { r.store(13, 100) }, nil},
		"snapshot": {func(r *overtakenRead) {
			r.remove(10, 12)
			r.store(50, 100)
		}, raft.ErrLogNotFound},
	}

	for name, event := range events {
		for before := 1; before <= 3; before++ {
			t.Run(fmt.Sprintf("%s before call %d", name, before), func(t *testing.T) {
				r := newOvertakenRead(t)
				r.guard.log, r.before, r.event = r, before, event.happen

				if err := r.guard.GetLog(13, new(raft.Log)); !errors.Is(err, event.want) {
					t.Errorf("the read returned %v, want %v", err, event.want)
				}
			})
		}
	}
}

// overtakenFrames runs an event once, after the library has chosen the segment of a read.
type overtakenFrames struct {
	frameIndex
	event func()
}

func (f overtakenFrames) OffsetForFrame(index uint64) (uint32, error) {
	defer f.event()
	return f.frameIndex.OffsetForFrame(index)
}

// A rotation and a deletion close the file of a read in progress. An append may then overtake the
// next read too, as after a snapshot or when a new leader overrules entries.
func TestReadOvertakenByDeletionIsNoFailure(t *testing.T) {
	for before := 2; before <= 5; before++ {
		t.Run(fmt.Sprint("append before call ", before), func(t *testing.T) {
			r := newOvertakenRead(t)
			segment := r.readers.find(10)
			segment.frames = overtakenFrames{segment.frames, sync.OnceFunc(func() {
				r.store(13, 64<<10) // fills the segment
				r.remove(10, 13)
			})}
			r.guard.log, r.before = r, before
			r.event = func(r *overtakenRead) { r.store(50, 100) }

			if err := r.guard.GetLog(10, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
				t.Errorf("the read returned %v, want %v", err, raft.ErrLogNotFound)
			}
		})
	}
}

func TestIndexOvertakenByCloseIsNoFailure(t *testing.T) {
	for _, call := range []string{"FirstIndex", "LastIndex"} {
		r := newOvertakenRead(t)
		r.guard.log, r.before, r.event = r, 1, func(r *overtakenRead) { r.close() }

		if err := everyCall(r.guard)[call](); !errors.Is(err, errStoreClosed) {
			t.Errorf("%s returned %v, want %v", call, err, errStoreClosed)
		}
	}
}

// A file that stays unreadable is still a failure.
func TestUnreadableSegmentIsFatal(t *testing.T) {
	r := newOvertakenRead(t)
	var fatal error
	r.guard.onFatal = func(err error) { fatal = err }
	if err := r.readers.find(10).file.Close(); err != nil {
		t.Fatal(err)
	}

	err := r.guard.GetLog(10, new(raft.Log))
	if !errors.Is(err, ErrStore) || !errors.Is(fatal, ErrStore) {
		t.Errorf("the read returned %v, and OnFatal got %v", err, fatal)
	}
}

// Raft's shutdown does not wait for the goroutine that measures the age of the oldest entry.
func TestCloseDuringReadsIsNoFailure(t *testing.T) {
	for range 20 {
		r := newOvertakenRead(t)
		reads := map[string]func() error{
			"GetLog":     func() error { return r.guard.GetLog(10, new(raft.Log)) },
			"FirstIndex": func() error { _, err := r.guard.FirstIndex(); return err },
			"LastIndex":  func() error { _, err := r.guard.LastIndex(); return err },
		}

		var started, ended sync.WaitGroup
		for call, read := range reads {
			started.Add(1)
			ended.Go(func() {
				err := read()
				started.Done()
				for err == nil {
					err = read()
				}
				if !errors.Is(err, errStoreClosed) {
					t.Errorf("%s returned %v, want %v", call, err, errStoreClosed)
				}
			})
		}

		started.Wait()
		r.close()
		ended.Wait()
	}
}
