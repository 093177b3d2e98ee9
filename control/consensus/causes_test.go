package consensus

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"
)

// A link to itself is a file that even root cannot open.
func TestUnreadableFileIsNotCorrupt(t *testing.T) {
	t.Parallel()
	sample := logDir(t)
	want := writeSample(t, sample)
	for _, name := range listFiles(t, sample) {
		dir := filepath.Join(logDir(t), "copy")
		copyDir(t, dir, sample)
		path, aside := filepath.Join(dir, name), dir+".aside"
		if err := errors.Join(os.Rename(path, aside), os.Symlink(path, path)); err != nil {
			t.Fatal(err)
		}

		err := openOutcome(t, dir, want)
		if err != nil && (errors.Is(err, ErrCorrupt) || !errors.Is(err, syscall.ELOOP)) {
			t.Errorf("without access to %s: %v", name, err)
		}
		if err := errors.Join(os.Rename(aside, path), openOutcome(t, dir, want)); err != nil {
			t.Errorf("with access to %s again: %v", name, err)
		}
	}
}

// badSector is a log in which one entry cannot be read.
type badSector struct {
	raft.LogStore

	index uint64
}

func (b badSector) GetLog(index uint64, entry *raft.Log) error {
	if index == b.index {
		return &os.PathError{Op: opRead, Path: "segment", Err: syscall.EIO}
	}
	return b.LogStore.GetLog(index, entry)
}

// A sole voter starts without an entry that its snapshot covers. It never skips another entry.
func TestBadSector(t *testing.T) {
	t.Parallel()
	cfg := crashConfig(logDir(t)).withDefaults()
	want := writeSample(t, cfg.Dir)
	var intact files
	if err := intact.open(cfg, cfg.OnFatal); err != nil {
		t.Fatal(err)
	}
	covered := intact.snapshots.lastEntry().index

	// The directory of checksums permits a salvage.
	err := errors.Join(intact.close(), os.Mkdir(filepath.Join(cfg.Dir, sumsName), 0o700))
	if err != nil {
		t.Fatal(err)
	}
	openWithout := func(index uint64) error {
		cfg.wrapReads = func(log raft.LogStore) raft.LogStore { return badSector{log, index} }
		var f files
		if err := f.open(cfg, cfg.OnFatal); err != nil {
			return err
		}
		return f.close()
	}

	if err := openWithout(covered + 1); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrCorrupt) {
		t.Errorf("without an entry after the snapshot: %v", err)
	}
	if err := openWithout(covered); err != nil {
		t.Errorf("without an entry that the snapshot covers: %v", err)
	}
	if err := openOutcome(t, cfg.Dir, want); err != nil {
		t.Errorf("at the next start: %v", err)
	}
}

func TestHiddenFilesAreIgnored(t *testing.T) {
	t.Parallel()
	dir := logDir(t)
	want := writeSample(t, dir)
	for _, name := range listFiles(t, dir) {
		parent, base := filepath.Split(filepath.Join(dir, name))
		writeFile(t, parent+"._"+base, []byte("attributes"))
	}
	if err := os.Mkdir(filepath.Join(dir, snapshotDirName, ".snapshot"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := openOutcome(t, dir, want); err != nil {
		t.Error(err)
	}
}

// Raft panics if it cannot store its term at the start.
func TestFailedWriteAtStartIsNotCorrupt(t *testing.T) {
	t.Parallel()
	cfg := crashConfig(logDir(t)).withDefaults()
	cfg.OnFatal = func(error) {}
	closeGroup(t, openGroup(t, cfg, newLedger()))

	g := newGroup(cfg)
	if err := g.files.open(cfg, g.fatal); err != nil {
		t.Fatal(err)
	}
	g.files.guard.stable = &fakeStore{InmemStore: raft.NewInmemStore(), err: ErrWriteDeadline}
	err := errors.Join(g.start(newLedger()), g.files.close())
	if !errors.Is(err, ErrWriteDeadline) || errors.Is(err, ErrCorrupt) || Remedy(err) == "" {
		t.Errorf("got %v", err)
	}
}

// Raft reads the snapshot's metadata again after it has been verified.
func TestStartNeverSkipsTheSnapshot(t *testing.T) {
	t.Parallel()
	cfg := crashConfig(logDir(t)).withDefaults()
	writeSample(t, cfg.Dir)
	g := newGroup(cfg)
	if err := g.files.open(cfg, g.fatal); err != nil {
		t.Fatal(err)
	}

	s := g.files.snapshots
	meta := filepath.Join(s.dir, s.verified.Load().meta.ID, snapshotMetaFile)
	if err := errors.Join(os.Remove(meta), os.Symlink(meta, meta)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(g.start(newLedger()), g.files.close()); !errors.Is(err, errUnlisted) {
		t.Errorf("got %v", err)
	}
}

func TestInterruptedTransferIsNotCorrupt(t *testing.T) {
	reset := &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	_, err := ReadSaved(io.Discard, iotest.ErrReader(reset))
	if !errors.Is(err, reset) || errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}
