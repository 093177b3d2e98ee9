package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// borrowingLedger checks the guarantees of Borrower in every test of a cluster. It reads each entry
// and snapshot back at the first and at the last moment that it may.
type borrowingLedger struct {
	*ledger

	t         testing.TB
	openEntry func(uint64) (io.ReaderAt, error)

	filesMu  sync.Mutex
	restores int
	entries  map[uint64][]byte
	file     File
	saved    []byte
}

func (b *borrowingLedger) UseLog(openEntry func(uint64) (io.ReaderAt, error), _ func(error)) {
	b.openEntry, b.entries = openEntry, map[uint64][]byte{}
}

func readsAs(from io.ReaderAt, want []byte) error {
	got, err := io.ReadAll(io.NewSectionReader(from, 0, 1<<40))
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("read %d bytes that differ from the %d stored", len(got), len(want))
	}
	return err
}

func (b *borrowingLedger) checkEntryLocked(index uint64) {
	entry, err := b.openEntry(index)
	if err == nil {
		err = readsAs(entry, b.entries[index])
	}
	if err != nil && !errors.Is(err, ErrStore) {
		b.t.Errorf("entry %d: %v", index, err)
	}
}

func (b *borrowingLedger) Apply(index uint64, data []byte) any {
	b.filesMu.Lock()
	b.entries[index] = bytes.Clone(data)
	b.checkEntryLocked(index)
	b.filesMu.Unlock()
	return b.ledger.Apply(index, data)
}

func (b *borrowingLedger) switchLocked(file File, saved []byte, mark uint64) {
	for index := range b.entries {
		b.checkEntryLocked(index)
	}
	maps.DeleteFunc(b.entries, func(index uint64, _ []byte) bool { return index <= mark })
	if b.file != nil {
		if err := errors.Join(readsAs(b.file, b.saved), b.file.Close()); err != nil {
			b.t.Errorf("the replaced snapshot: %v", err)
		}
	}
	b.file, b.saved = file, saved
	if err := readsAs(file, saved); err != nil {
		b.t.Errorf("the new snapshot: %v", err)
	}
}

func (b *borrowingLedger) RestoreFile(r io.Reader, file File) error {
	var saved bytes.Buffer
	if err := b.Restore(io.TeeReader(r, &saved)); err != nil {
		return err
	}
	b.filesMu.Lock()
	defer b.filesMu.Unlock()
	b.restores++
	b.switchLocked(file, saved.Bytes(), ^uint64(0))
	return nil
}

type borrowingSnapshot struct {
	Snapshot

	of       *borrowingLedger
	restores int
	mark     uint64
	written  bytes.Buffer
}

func (b *borrowingLedger) Snapshot() (Snapshot, error) {
	inner, err := b.ledger.Snapshot()
	return &borrowingSnapshot{Snapshot: inner, of: b, restores: b.restores, mark: b.lastIndex()}, err
}

func (s *borrowingSnapshot) WriteTo(w io.Writer) (int64, error) {
	return s.Snapshot.WriteTo(io.MultiWriter(w, &s.written))
}

func (s *borrowingSnapshot) Committed(file File) int64 {
	s.of.filesMu.Lock()
	defer s.of.filesMu.Unlock()
	if s.restores == s.of.restores {
		s.of.switchLocked(file, s.written.Bytes(), s.mark)
	}
	return 0
}

func TestReplayReadsLittleAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entries, batch, size = 200, 4, 1 << 20
		stored, data := make([]raft.Log, entries), make([]byte, size)
		for i := range stored {
			stored[i].Data = data
		}
		var applied atomic.Uint64
		applied.Store(1)
		log := &pacedLog{guard: &guard{}, batch: batch, lastIndex: &applied}
		log.keep(1, stored)
		readAll := func(each func(index uint64)) {
			for index := uint64(1); index <= entries; index++ {
				if err := log.GetLog(index, new(raft.Log)); err != nil {
					t.Fatal(err)
				}
				each(index)
			}
		}

		began := time.Now()
		readAll(func(uint64) {})
		if waited := time.Since(began); waited > readAheadPolls*readAheadPoll {
			t.Errorf("reads waited %v for a state machine that is idle", waited)
		}

		applied.Add(1)
		var machine sync.WaitGroup
		defer machine.Wait()
		machine.Go(func() {
			for applied.Add(1) < entries {
				time.Sleep(5 * time.Millisecond)
			}
		})
		readAll(func(index uint64) {
			if index > applied.Load()+readAheadBytes/size {
				t.Fatalf("entry %d was read when %d was applied", index, applied.Load())
			}
		})
	})
}

func (b *borrowingLedger) StoredBytes() int64 { return 0 }

// sizedBorrower reports a fixed size.
type sizedBorrower struct {
	Borrower

	bytes int64
}

func (b sizedBorrower) StoredBytes() int64 { return b.bytes }

func TestBacklogIsNotCopiedToFreeLittle(t *testing.T) {
	const logged = 1000
	for name, c := range map[string]struct {
		stored      int64
		rested      time.Duration
		short, want bool
	}{
		"a backlog":         {stored: 900, rested: time.Minute},
		"a drained backlog": {stored: 100, rested: time.Minute, want: true},
		"a full disk":       {stored: 900, rested: time.Minute, short: true, want: true},
		"an hour later":     {stored: 900, rested: time.Hour, want: true},
	} {
		s := &snapshotter{borrower: sizedBorrower{bytes: c.stored}}
		s.init(Config{SnapshotPause: time.Minute}, &snapshotStore{reserve: &reserve{}}, 0)
		s.store.reserve.short.Store(c.short)
		s.rested.Store(new(time.Now().Add(-c.rested)))
		if got := s.untidy(logged); got != c.want {
			t.Errorf("%s: a snapshot is due: %v, want %v", name, got, c.want)
		}
	}
}
