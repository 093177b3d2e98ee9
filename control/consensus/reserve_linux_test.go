package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// smallDisk mounts a file system of the given size.
func smallDisk(t *testing.T, size int) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a small disk is a mounted tmpfs, which only root can mount")
	}
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+strconv.Itoa(size)); err != nil {
		t.Skipf("a tmpfs cannot be mounted here: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// store is a state machine that keeps each entry's data. An empty entry drops the oldest.
type store struct {
	mu   sync.Mutex
	held [][]byte
}

func (s *store) Apply(_ uint64, data []byte) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(data) > 1 {
		s.held = append(s.held, bytes.Clone(data))
	} else if len(s.held) > 0 {
		s.held = s.held[1:]
	}
	return len(s.held)
}

func (s *store) Snapshot() (Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var state []byte
	for _, data := range s.held {
		state = append(binary.BigEndian.AppendUint32(state, uint32(len(data))), data...)
	}
	return &fakeSnapshot{state: state}, nil
}

func (s *store) Restore(r io.Reader) error {
	state, err := io.ReadAll(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.held = nil; len(state) > 0; {
		size := binary.BigEndian.Uint32(state)
		s.held = append(s.held, state[4:4+size])
		state = state[4+size:]
	}
	return err
}

func (s *store) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held)
}

func missing(t *testing.T, g *Group) int64 {
	t.Helper()
	space, err := g.Disk()
	if err != nil {
		t.Fatal(err)
	}
	return space.Missing
}

// takeFreeSpace writes a file that takes all free space.
func takeFreeSpace(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "other-process")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for size := 1 << 20; size >= 512; {
		if _, err := file.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return path
}

// fillDisk adds jobs of 16 KiB until the reserve is short, and returns their number. The first
// shortage depends on timing: until a snapshot is complete, the disk also holds the previous one
// and the log, including the jobs of the previous round. So it continues after a snapshot.
func fillDisk(t *testing.T, g *Group) (accepted int) {
	t.Helper()
	work := bytes.Repeat([]byte("work"), 4<<10)
	const passes = 3
	for pass := range passes {
		if pass > 0 {
			if err := g.SnapshotNow(t.Context()); err != nil && !errors.Is(err, ErrNothingNew) {
				t.Fatal(err)
			}
			awaitStats(t, g, "the old files are deleted", func(Stats) bool {
				return !g.files.reserve.discards.busy()
			})
			g.files.reserve.releasing.Wait()
			g.files.reserve.fill(g.snapshots.next(g.machine.applied.Load()))
		}
		for ; missing(t, g) == 0; accepted++ {
			propose(t, g, work)
		}
	}
	return accepted
}

// TestFullDiskEmptiesItself fills the disk with jobs, and lets another process take the rest during
// a restart. The log must still record that the jobs finished, and then accept new ones.
func TestFullDiskEmptiesItself(t *testing.T) {
	t.Parallel()
	t.Run("preallocated", func(t *testing.T) { testFullDiskEmptiesItself(t, true) })
	t.Run("not preallocated", func(t *testing.T) { testFullDiskEmptiesItself(t, false) })
}

func testFullDiskEmptiesItself(t *testing.T, preallocates bool) {
	t.Parallel()
	disk := smallDisk(t, 48<<20)
	cfg := quietConfig(filepath.Join(disk, "log"))
	if !preallocates {
		cfg.allocate = failingAllocator(errors.ErrUnsupported)
	}
	cfg.SegmentBytes, cfg.SnapshotBytes, cfg.SnapshotPause = 1<<20, 4<<20, 50*time.Millisecond
	failed := make(chan error, 1)
	cfg.OnFatal = func(err error) { failed <- err }
	for round := range testenv.Size(1, 3) {
		s := &store{}
		g := openGroup(t, cfg, s)
		accepted := fillDisk(t, g)
		if accepted < 500 {
			t.Errorf("round %d: a 48 MiB disk accepted %d jobs of 16 KiB, want at least 500",
				round, accepted)
		}
		closeGroup(t, g)
		var other string
		if preallocates { // otherwise nothing protects the reserve from another process
			other = takeFreeSpace(t, disk)
		}
		s = &store{}
		g = openGroup(t, cfg, s)
		if s.count() != accepted {
			t.Fatalf("round %d: %d jobs after a restart, of %d", round, s.count(), accepted)
		}
		for range accepted {
			propose(t, g, []byte{1})
		}
		if s.count() != 0 {
			t.Errorf("round %d: %d jobs are left", round, s.count())
		}
		awaitStats(t, g, "the log has its reserve back", func(Stats) bool {
			return missing(t, g) == 0
		})
		if err := os.RemoveAll(other); err != nil {
			t.Fatal(err)
		}
		closeGroup(t, g)
	}
	select {
	case err := <-failed:
		t.Error(err)
	default:
	}
}

// The directory shrinks automatically once a backlog has finished.
func TestDiskSpaceIsReclaimed(t *testing.T) {
	testenv.NeedFull(t, "it writes 50 MiB to disk")
	t.Parallel()
	cfg := quietConfig(t.TempDir())
	cfg.SegmentBytes, cfg.SnapshotBytes, cfg.SnapshotPause = 1<<20, 16<<20, 20*time.Millisecond
	g := openGroup(t, cfg, &store{})
	defer closeGroup(t, g)
	const jobs = 50
	for range jobs {
		propose(t, g, make([]byte, 1<<20))
	}
	for range jobs {
		propose(t, g, []byte{1})
	}
	awaitStats(t, g, "the directory shrinks to 5 MiB", func(Stats) bool {
		return diskUsage(t, cfg.Dir) <= 5<<20
	})
}

// diskUsage returns the disk usage of the files in dir.
func diskUsage(t *testing.T, dir string) (size int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		var s syscall.Stat_t
		if err == nil {
			err = syscall.Stat(path, &s)
		}
		if errors.Is(err, os.ErrNotExist) { // it was just removed
			return nil
		}
		size += s.Blocks * 512
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}
