package consensus

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fairlead/fairlead/cell/atomicfile"
)

// purgeRest is the delay before a snapshot that only a purge needs, as a multiple of the last
// snapshot's duration. Repeated deletions thus spend at most a fifth of the time on snapshots.
const purgeRest = 4

// Purge takes the next step towards deleting every file that has an entry up to index or the state
// from before it, and reports whether that is done. Call it on every replica until each reports
// true. It is safe across restarts.
//
// Compaction deletes only whole segments, and never the last one. So Purge seals the entry's
// segment early and takes a snapshot once the next segment has an entry. Each call on the leader
// adds an entry, since an idle log would get none.
func (g *Group) Purge(index uint64) (purged bool, err error) {
	if err := g.files.guard.usable(); err != nil {
		return false, err
	}
	if g.raft.State() == raft.Leader {
		if err := g.barrier(); err != nil {
			return false, err
		}
	}
	if g.raft.AppliedIndex() < index {
		return false, nil
	}
	first, next, err := g.files.log.around(index)
	if err != nil {
		return false, err
	}
	oldest, err := g.files.snapshots.oldest()
	switch {
	case err != nil:
		return false, err
	case first > index && oldest >= index:
		// The deletion receipt must remain true after a power failure.
		err := errors.Join(atomicfile.SyncDir(g.files.log.dir), atomicfile.SyncDir(g.files.snapshots.dir))
		return err == nil, err
	case next == 0:
		raise(&g.files.log.rotation.cut, index)
	case oldest >= index && (g.files.reserve.discards.busy() || g.files.guard.postponed.Load() >= next-1):
		// The compaction is still in progress, and another snapshot would not hasten it.
	case g.raft.AppliedIndex() >= next:
		raise(&g.snapshots.purge, next)
		g.snapshots.hurry()
	}
	return false, nil
}

func raise(n *atomic.Uint64, to uint64) {
	for was := n.Load(); was < to && !n.CompareAndSwap(was, to); was = n.Load() {
	}
}

// around returns the first index of the oldest segment file, and that of the oldest one starting
// after index, or 0. It lists the directory, because a compacted file remains until its last reader
// closes.
func (l *segmentLog) around(index uint64) (first, next uint64, err error) {
	bases, err := l.meta.files.List()
	for _, base := range bases {
		if first == 0 || base < first {
			first = base
		}
		if base > index && (next == 0 || base < next) {
			next = base
		}
	}
	return first, next, err
}

// oldest returns the last entry of the oldest snapshot, finished or not, and 0 without one.
func (s *snapshotStore) oldest() (uint64, error) {
	entries, err := os.ReadDir(s.dir)
	var oldest uint64
	for _, entry := range entries {
		var term, index uint64
		_, malformed := fmt.Sscanf(entry.Name(), "%d-%d-", &term, &index)
		if malformed == nil && (oldest == 0 || index < oldest) {
			oldest = index
		}
	}
	return oldest, err
}

// purging reports whether a pending purge may take its snapshot now.
func (s *snapshotter) purging() bool {
	rest := purgeRest * time.Duration(s.took.Load())
	return s.purge.Load() != 0 && !s.paused.Load() && time.Since(*s.rested.Load()) >= rest
}

// trailing returns how many entries to retain after the next snapshot of a log that ends at last.
func (s *snapshotter) trailing(last uint64) uint64 {
	bytes := s.trailingBytes
	if s.store.reserve.short.Load() {
		bytes /= 4 // so that they seldom keep a whole segment from being deleted
	}
	usual := s.sizes.within(bytes)
	if keep := s.purge.Swap(0); keep != 0 && keep <= last {
		return min(usual, last-keep+1)
	}
	return usual
}
