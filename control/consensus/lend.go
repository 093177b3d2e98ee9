package consensus

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// readDeadline is how long a borrower's read may last before the store counts as failed.
const readDeadline = 30 * time.Second

const opReadBack = "read stored data"

// File is the output of Snapshot.WriteTo on disk. It stays readable until it or the group is
// closed, even after a newer snapshot has replaced it.
type File = interface {
	io.ReaderAt
	io.Closer
}

// Borrower is optionally implemented by a [StateMachine] that reads parts of its state back from
// the group's files. It must verify the bytes itself. Its snapshots must implement
// [BorrowerSnapshot].
type Borrower interface {
	// UseLog is called first. openEntry returns the data of an applied entry, which is readable
	// until Committed returns for a snapshot that covers it, or RestoreFile returns. fail stops the
	// replica after a failed read.
	UseLog(openEntry func(index uint64) (io.ReaderAt, error), fail func(error))
	// RestoreFile is called instead of Restore. It takes ownership of file unless it fails.
	RestoreFile(r io.Reader, file File) error
	// StoredBytes estimates the size of the next snapshot. It may be called at any time.
	StoredBytes() int64
}

// BorrowerSnapshot is a snapshot of a [Borrower].
type BorrowerSnapshot interface {
	// Committed is called once the snapshot is durable, and before the log is compacted. It takes
	// ownership of file, and returns how many of its bytes the state does not keep in memory.
	Committed(file File) (borrowed int64)
}

// lendTo lets a state machine read the files. Entries come straight from their segments, because
// the guard's floor hides some that still exist.
func (f *files) lendTo(b Borrower) {
	fail := func(err error) {
		if f.guard.usable() == nil { // otherwise the files may simply be closed
			_ = f.guard.fail(opReadBack, classify(err))
		}
	}
	f.snapshots.failRead = fail
	b.UseLog(func(index uint64) (io.ReaderAt, error) {
		if err := f.guard.awaitDurable(index, nil); err != nil {
			return nil, err
		}
		return f.log.readers.openEntry(index, fail)
	}, fail)
}

// watchedFile reports a read that hangs, which cannot be interrupted.
type watchedFile struct {
	file *os.File
	fail func(error)
}

// ReadAt implements io.ReaderAt.
func (f watchedFile) ReadAt(into []byte, offset int64) (int, error) {
	w := watch(readDeadline, func(time.Duration) bool {
		f.fail(&os.PathError{Op: "read", Path: f.file.Name(), Err: os.ErrDeadlineExceeded})
		return false
	})
	defer w.stop()
	return f.file.ReadAt(into, offset)
}

// lentSnapshot implements File.
type lentSnapshot struct {
	io.ReaderAt

	file  *os.File
	store *snapshotStore
}

// lends reports whether the state machine is a Borrower.
func (s *snapshotStore) lends() bool { return s.failRead != nil }

// lend opens a snapshot whose state begins at an offset.
func (s *snapshotStore) lend(id string, offset int64) (File, error) {
	// Freeing the file gradually needs write access.
	file, err := os.OpenFile(filepath.Join(s.dir, id, snapshotStateFile), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	s.lentMu.Lock()
	defer s.lentMu.Unlock()
	s.lent = append(s.lent, file)
	state := io.NewSectionReader(watchedFile{file, s.failRead}, offset, math.MaxInt64-offset)
	return lentSnapshot{state, file, s}, nil
}

// Close frees the space of a deleted snapshot, gradually if nothing else needs the file or the
// space.
func (ls lentSnapshot) Close() error {
	s := ls.store
	s.lentMu.Lock()
	defer s.lentMu.Unlock()

	i := slices.Index(s.lent, ls.file)
	if i < 0 {
		return os.ErrClosed
	}

	s.lent = slices.Delete(s.lent, i, i+1)
	if s.readers.Load() > 0 || s.reserve.short.Load() {
		return ls.file.Close()
	}

	s.reserve.release(ls.file)
	return nil
}

// closeLent closes the files that the borrower still has.
func (s *snapshotStore) closeLent() {
	s.lentMu.Lock()
	defer s.lentMu.Unlock()
	for _, file := range s.lent {
		_ = file.Close() // nothing was written
	}
	s.lent = nil
}

// handOver gives a durable snapshot to the borrower that wrote it. An error keeps Raft from
// compacting the log, so the borrower can go on reading its old files.
func (s *snapshotSink) handOver() error {
	b := s.borrower
	if b == nil {
		return nil
	}
	s.borrower = nil // Close may be called twice
	file, err := s.store.lend(s.ID(), s.stateAt)
	if err != nil {
		return err
	}
	s.store.setSlack(b.Committed(file))

	if snapshot, ok := b.(SalvagerSnapshot); ok && s.store.sums.active() {
		dir := filepath.Join(s.store.dir, s.ID())
		whole := regionHead{Size: s.size, Checksum: s.checksum}
		s.store.sums.recordSnapshot(dir, whole, s.stateAt, snapshot.Payloads())
	}
	return nil
}

// restoreBorrower restores the state that follows hashBytes in the snapshot that Raft has opened.
func restoreBorrower(b Borrower, source, state io.Reader, hashBytes int) error {
	if wrapper, ok := source.(raft.ReadCloserWrapper); ok {
		source = wrapper.WrappedReadCloser()
	}

	opened, ok := source.(snapshotReader)
	if !ok {
		return fmt.Errorf("a snapshot of type %T is not of this package's store", source)
	}

	file, err := opened.lend(int64(hashBytes))
	if err != nil {
		return err
	}
	if err := b.RestoreFile(state, file); err != nil {
		return errors.Join(err, file.Close())
	}

	opened.restored(int64(hashBytes))
	return nil
}
