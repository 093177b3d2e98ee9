package consensus

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	reserveName = "reserve"

	// voteStoreBytes is the space that a vote store write may need. That much is left free outside
	// the reserve for startup.
	voteStoreBytes = 1 << 20
	// snapshotStep is the space released at a time for a snapshot being written, so other processes
	// cannot take more than that.
	snapshotStep = 1 << 20
	// resizeStep is the most by which the reserve changes in one hold of its lock, for which the
	// log's writes wait.
	resizeStep = 32 << 20
	// upkeepEvery is the interval at which the reserve is checked and refilled.
	upkeepEvery = time.Second
)

// reserve preallocates disk space for the log's next files and its next snapshot, which the log
// needs before it can delete old files. Even if another process fills the disk, the log can then
// record the outcomes of all accepted work and restart.
//
// The space belongs to a file that is truncated when the log needs space and none is free. Its size
// follows the state's: a snapshot is at most the last one plus the entries since.
//
// Where space cannot be preallocated, as on macOS, the reserve is a part of the free space that the
// log does not report as free. The log's own growth then stops in time, but another process can
// take that space.
type reserve struct {
	dir    string
	logger *slog.Logger
	// freeBytes is Config.FreeBytes.
	freeBytes func(dir string) (int64, error)
	allocate  allocator
	min       int64 // the log's next files
	// entry is kept free in addition to claims, because a file's last entry can overrun its
	// allocation.
	entry int64
	wake  chan struct{}

	covers atomic.Int64 // the largest next snapshot that the reserve covers
	short  atomic.Bool  // the reserve is below its target
	// snapshotted is the size so far of the snapshots that are being written.
	snapshotted atomic.Int64

	releasing sync.WaitGroup // see release
	discards  discards

	mu          sync.Mutex
	file        *os.File // nil if it cannot be opened
	size        int64    // bytes reserved
	allocated   int64    // the part of size that the file holds
	missed      int64    // bytes that could not be reserved
	claimed     int64    // bytes that the log is about to write
	allocateErr error    // of the last allocation
}

// allocator preallocates bytes at offset, extending the file.
type allocator func(file *os.File, offset, bytes int64) error

// openReserve opens a directory's reserve and releases enough of it for startup.
func openReserve(cfg Config) *reserve {
	r := &reserve{
		dir: cfg.Dir, logger: cfg.Logger, freeBytes: cfg.FreeBytes, allocate: cfg.allocate,
		min: 2 * int64(cfg.SegmentBytes), wake: make(chan struct{}, 1),
	}
	file, err := os.OpenFile(filepath.Join(r.dir, reserveName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		r.logger.Warn("cannot open the file that reserves disk space", "error", err)
		return r
	}

	info, err := file.Stat()
	if err != nil {
		_ = file.Close()
		return r
	}

	r.file, r.size, r.allocated = file, info.Size(), info.Size()
	r.claim(voteStoreBytes).done()
	return r
}

// claim is disk space that the log is about to fill. It is not safe for concurrent use.
type claim struct {
	reserve *reserve
	left    int64
}

// claim makes bytes available, from the reserve if too little is free. It never fails: if the
// reserve is too small, the following write reports the error.
func (r *reserve) claim(bytes int64) *claim {
	c := &claim{reserve: r}
	c.more(bytes)
	return c
}

// more claims further bytes.
func (c *claim) more(bytes int64) {
	r := c.reserve
	r.mu.Lock()
	defer r.mu.Unlock()
	r.claimed += bytes
	c.left += bytes

	free, err := r.freeBytes(r.dir)
	for err == nil && r.unreservedLocked(free) < r.claimed+r.entry && r.discards.removeNext() {
		free, err = r.freeBytes(r.dir)
	}
	if r.size == 0 {
		return
	}
	if missing := r.claimed + r.entry - r.unreservedLocked(free); err == nil && missing > 0 {
		missing = min(missing, r.size)
		r.cutLocked(r.size - missing)
		r.missed += missing
		r.short.Store(true)
	}
}

// use records that bytes of the claim were written.
func (c *claim) use(bytes int64) {
	c.reserve.mu.Lock()
	defer c.reserve.mu.Unlock()
	bytes = min(bytes, c.left)
	c.left -= bytes
	c.reserve.claimed -= bytes
}

// done releases the unused part of the claim. It is idempotent.
func (c *claim) done() { c.use(c.left) }

// unreservedLocked returns the part of the disk's free space that is outside the reserve. It is
// negative if something else has taken some of the reserve's unallocated part.
func (r *reserve) unreservedLocked(free int64) int64 {
	if isFull(r.allocateErr) {
		return 0 // the file system's figure ignores quotas
	}
	return free - (r.size - r.allocated)
}

// isFull reports whether an operation failed for lack of disk space.
func isFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// cutLocked shrinks the reserve, its unallocated part first.
func (r *reserve) cutLocked(size int64) {
	if r.file != nil && size <= r.allocated {
		if err := r.file.Truncate(size); err != nil {
			r.logger.Warn("cannot release reserved disk space", "error", err)
			return
		}
		r.allocated = size
	}
	r.size = size
}

// want returns the target reserve for a next snapshot of that size. The extra eighth covers entries
// written between two snapshots while the disk is full.
func (r *reserve) want(snapshot int64) int64 { return r.min + snapshot + snapshot/8 }

// fill grows or shrinks the reserve to suit a next snapshot of that size.
func (r *reserve) fill(snapshot int64) {
	for more := true; more; {
		more = r.resize(snapshot)
	}
}

// resize takes one step of fill, and reports whether another is needed.
func (r *reserve) resize(snapshot int64) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.snapshotted.Load() > 0 { // the space is being used for its purpose
		return false
	}

	free, err := r.freeBytes(r.dir)
	if err != nil { // an unknown amount of space is no shortage
		r.covers.Store(math.MaxInt64)
		r.setMissedLocked(0)
		return false
	}

	want := r.want(snapshot)
	unit := r.min / 8 // avoids frequent resizing
	whole := (want + unit - 1) / unit * unit
	before := r.allocated
	switch {
	case r.size > whole+unit:
		r.cutLocked(max(whole, r.allocated-resizeStep))
	case r.size < want:
		r.size = whole
	}

	spare := max(0, free-r.claimed-voteStoreBytes)
	r.size = min(r.size, r.allocated+spare)
	r.allocateLocked()
	if r.allocated == before+resizeStep || r.allocated == before-resizeStep {
		return true
	}

	r.covers.Store((r.size - r.min) / 9 * 8)
	r.setMissedLocked(max(0, want-r.size))
	return false
}

func (r *reserve) setMissedLocked(bytes int64) {
	r.missed = bytes
	r.short.Store(bytes > 0)
}

// allocateLocked moves one step of the reserve into its file. Systems without preallocation fail
// with many different errors, so only a lack of space shrinks the reserve.
func (r *reserve) allocateLocked() {
	bytes := min(r.size-r.allocated, resizeStep)
	if bytes == 0 || r.file == nil {
		r.allocateErr = nil
		return
	}

	err := r.allocate(r.file, r.allocated, bytes)
	switch {
	case err == nil:
		r.allocated += bytes
	case isFull(err):
		r.cutLocked(r.allocated) // this also undoes a partial allocation
		if !isFull(r.allocateErr) {
			r.logger.Warn("cannot reserve disk space; free some space or raise the quota",
				"error", err)
		}
	case r.allocateErr == nil:
		r.logger.Info("cannot preallocate disk space; other programs can take the log's reserve",
			"cause", err)
	}
	r.allocateErr = err
}

// consider triggers a refill if the next snapshot may exceed the reserve.
func (r *reserve) consider(snapshot int64) {
	if snapshot > r.covers.Load() && !r.short.Load() {
		signal(r.wake)
	}
}

// space returns the free and the reserved space.
func (r *reserve) space() (DiskSpace, error) {
	free, err := r.freeBytes(r.dir)
	r.mu.Lock()
	defer r.mu.Unlock()

	free = r.unreservedLocked(free)
	taken := max(0, -free)
	free = max(0, free-r.claimed) // claimed space is not really free
	return DiskSpace{Free: free, Reserved: r.size - taken, Missing: r.missed + taken}, err
}

func (r *reserve) close() error {
	r.discards.worker.Wait()
	r.releasing.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return nil
	}
	return r.file.Close()
}
