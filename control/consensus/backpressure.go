package consensus

import (
	"errors"
	"math"
	"time"
)

// Only a snapshot frees the log's files, so the log must never take the space that the next one
// needs. On a nearly full disk, entries therefore wait for the snapshot.

const (
	// spacePoll is the interval at which a waiting proposal checks the disk.
	spacePoll = 5 * time.Millisecond
	// snapshotStallMax is how long a proposal waits for a snapshot that writes nothing. It then
	// goes ahead, so that the write deadline finds a disk that hangs.
	snapshotStallMax = 30 * time.Second
)

// errNoSpace is a follower's response to entries that it cannot store yet.
var errNoSpace = errors.New("the replica's disk is nearly full, and it waits for space")

// awaitSpace delays a proposal while the log must yield to a snapshot.
func (g *Group) awaitSpace() {
	written := int64(-1)
	var progressed time.Time
	for g.yieldToSnapshot() && g.failure.Load() == nil {
		if now := g.files.reserve.snapshotted.Load(); now != written {
			written, progressed = now, time.Now()
		}
		if time.Since(progressed) > snapshotStallMax || !g.awaitTime(time.After(spacePoll)) {
			return
		}
	}
}

// checkSpace returns errNoSpace if a follower must decline that many bytes of entries. It then lags
// instead of exiting, and its leader sends them again.
func (g *Group) checkSpace(bytes int64) error {
	if g.yieldToSnapshot() {
		return errNoSpace
	}
	if !g.files.reserve.short.Load() || bytes < g.files.log.room.Load() {
		return nil
	}
	space, err := g.Disk()
	if err == nil && space.Free+space.Reserved < bytes+int64(g.cfg.SegmentBytes)+voteStoreBytes {
		return errNoSpace
	}
	return nil
}

// yieldToSnapshot reports whether more entries would take the space of a snapshot that can free
// some. If so, it starts that snapshot.
func (g *Group) yieldToSnapshot() bool {
	r, s := g.files.reserve, &g.snapshots
	if !r.short.Load() {
		return false
	}

	// After a failed snapshot, only further entries can shrink the state until it fits.
	applied, written := g.machine.applied.Load(), r.snapshotted.Load()
	hasFullSegment := g.files.log.readers.bytesBetween(0, math.MaxUint64) > 0
	hasGrown := applied-s.base.Load() >= int64(g.cfg.SegmentBytes)/2
	worthwhile := hasFullSegment && hasGrown && !s.paused.Load()
	if written == 0 && !worthwhile {
		return false
	}

	size := s.next(applied)
	if s.borrower != nil {
		size = min(size, s.borrower.StoredBytes())
	}
	space, err := r.space()
	if err != nil || space.Free+space.Reserved >= max(0, size-written)+r.min {
		return false
	}

	s.urgent.Store(true)
	s.hurry()
	return true
}
