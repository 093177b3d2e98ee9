package consensus

import (
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// A follower that receives faster than its leader writes must catch up, however large the state is.
// Raft compacts the log after every snapshot, so a follower whose transfer outlasts the interval
// between snapshots would start again forever. The leader therefore postpones the deletion of the
// entries that a responding follower lacks.

const (
	// A leader retains up to retainedSnapshots times its snapshot's size, or retainedBytesMin if
	// that is more. A follower that lags further is slower than the log, and gets a new snapshot.
	retainedSnapshots = 4
	retainedBytesMin  = 256 << 20

	// sentBytesMax limits the entries in one request, which must be sent and synced within fixed
	// deadlines. A larger entry travels alone.
	sentBytesMax = 4 << 20
)

// compact deletes the entries up to high, which a snapshot covers. It leaves those that followers
// need to resumeCompaction.
func (g *guard) compact(high uint64) error {
	now := high
	if g.deletable != nil {
		// Raft reads the term of a snapshot's last entry from the log once a newer snapshot exists.
		high = min(high, max(g.snapshot().index, 1)-1)
		now = g.deletable(high)
	}
	if now < high {
		raise(&g.postponed, high)
	} else if postponed := g.postponed.Load(); postponed <= high {
		g.postponed.CompareAndSwap(postponed, 0)
	}
	return g.write("delete entries", func() error { return g.log.DeleteRange(1, now) })
}

// resumeCompaction deletes the retained entries that are no longer needed.
func (g *guard) resumeCompaction() {
	if high := g.postponed.Load(); high > 0 {
		_ = g.compact(high) // OnFatal has reported it
	}
}

// deletable returns the last of the entries up to high that may be deleted now.
func (g *Group) deletable(high uint64) uint64 {
	retaining := g.files.guard.postponed.Load() > 0
	needed := g.network.oldestNeeded(retaining)
	if needed > high {
		return high
	}

	space, err := g.Disk()
	if err != nil {
		space.Free = math.MaxInt64
	}
	retained := g.files.log.readers.bytesBetween(needed, high)
	if limit := retainedBytesMax(g.files.snapshots.lastSize.Load(), space); retained > limit {
		g.logger.Warn("cannot retain the log for a slow replica; it will get a new snapshot",
			"bytes", retained, "bytes_max", limit)
		return high
	}
	return needed - 1
}

// retainedBytesMax returns the limit on the entries that are retained only for followers. They
// leave as much space free as they take, so that a slow follower cannot fill its leader's disk.
func retainedBytesMax(snapshotBytes int64, space DiskSpace) int64 {
	if space.Missing > 0 {
		return 0
	}
	return min(max(retainedSnapshots*snapshotBytes, retainedBytesMin), space.Free)
}

// oldestNeeded returns the first entry that a responding follower needs from this leader. A follower
// that is installing a snapshot has matched no entry of the log, and so needs all of them. While
// entries are being retained, one failed request does not forfeit them.
func (n *network) oldestNeeded(retaining bool) uint64 {
	oldest := uint64(math.MaxUint64)
	if node := n.node.Load(); node == nil || node.State() != raft.Leader {
		return oldest
	}

	// A follower that has just returned may get its snapshot before its first heartbeat.
	for _, value := range n.installs.Range {
		if began, ok := value.(time.Time); ok && time.Since(began) <= ioTimeouts*n.electionTimeout {
			return 1
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.contacts {
		recent := time.Since(c.at) <= ioTimeouts*n.electionTimeout
		if recent && (retaining || !c.failed) {
			oldest = min(oldest, max(c.matched, 1))
		}
	}
	return oldest
}

// sendEntries sends a request in parts of at most sentBytesMax, until the follower rejects one.
func (n *network) sendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
) error {
	part, rest := *args, args.Entries
	for {
		count := entriesWithin(rest, sentBytesMax)
		part.Entries, rest = rest[:count], rest[count:]
		err := n.NetworkTransport.AppendEntries(id, peerAddress(id, target), &part, resp)
		if err != nil {
			n.noteFailure(id)
			return err
		}
		if !resp.Success || len(rest) == 0 {
			return nil
		}

		last := part.Entries[count-1]
		part.PrevLogEntry, part.PrevLogTerm = last.Index, last.Term
	}
}

// entriesWithin returns how many of the first entries fit in limit bytes. The first always fits.
func entriesWithin(entries []*raft.Log, limit int64) int {
	for i, entry := range entries {
		limit -= entryBytes(entry)
		if limit < 0 {
			return max(i, 1)
		}
	}
	return len(entries)
}

func (n *network) noteFailure(id raft.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c, ok := n.contacts[id]; ok {
		c.failed = true
		n.contacts[id] = c
	}
}
