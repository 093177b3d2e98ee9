package consensus

import (
	"math"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// Stats holds a group's gauges and counters. Counters start at Open.
type Stats struct {
	ID     string
	Leader bool
	Serves bool // see [Group.Serves]
	Voters int  // in the membership as this replica knows it
	// Since a follower last heard from its leader; 0 on a leader or if never
	LastContact   time.Duration
	Term          uint64
	LastIndex     uint64 // last entry in the log
	LastTerm      uint64 // of that entry
	CommitIndex   uint64
	AppliedIndex  uint64 // last entry that Raft dispatched, including its internal entries
	SnapshotIndex uint64 // last entry in the newest snapshot, 0 without one
	Proposals     int    // unfinished now
	LogBytes      int64  // bytes of entries since the last snapshot
	SnapshotAt    int64  // LogBytes at which the next snapshot is taken
	LastWrite     time.Duration
	Snapshots     uint64
	SnapshotFails uint64
	SnapshotBytes int64 // size of the last snapshot

	// InstallsWithoutProgress counts the snapshots installed by a leader since this replica last
	// stored an entry. One or two are normal when catching up with an idle group. From
	// installsAlarm (3) on, each is logged as an error, because the replica is stuck in a loop.
	// Restart it, and if that does not help, replace it with an empty replica under a new ID.
	InstallsWithoutProgress uint64

	// HashMismatches counts the reports of peers whose log hash contradicted this replica's.
	HashMismatches uint64
}

// Stats reads the gauges.
func (g *Group) Stats() Stats {
	s := Stats{
		ID:           g.cfg.ID,
		Leader:       g.raft.State() == raft.Leader,
		Serves:       g.Serves(),
		Term:         g.raft.CurrentTerm(),
		LastIndex:    g.raft.LastIndex(),
		CommitIndex:  g.raft.CommitIndex(),
		AppliedIndex: g.raft.AppliedIndex(),
		Proposals:    g.proposals.size(),
		Voters:       countVoters(g.raft.GetConfiguration().Configuration()),
		LastWrite:    time.Duration(g.files.guard.lastWrite.Load()),
	}

	// Raft exposes these only as strings. They are always numbers, and 0 without a snapshot.
	texts := g.raft.Stats()
	s.SnapshotIndex, _ = strconv.ParseUint(texts["last_snapshot_index"], 10, 64)
	lastTerm := texts["last_log_term"]
	if s.SnapshotIndex >= s.LastIndex { // the log may be empty after installing a snapshot
		lastTerm = texts["last_snapshot_term"]
	}

	s.LastTerm, _ = strconv.ParseUint(lastTerm, 10, 64)
	s.HashMismatches = g.mismatches.Load()
	s.InstallsWithoutProgress = g.files.guard.installs.Load()
	if heard := g.raft.LastContact(); !s.Leader && !heard.IsZero() {
		s.LastContact = time.Since(heard)
	}

	g.snapshots.stats(&s, g.machine.applied.Load())
	return s
}

// DiskSpace describes the disk space available to a group's directory. It is part of a report, so
// its field names must not change.
type DiskSpace struct {
	Free     int64 // outside the reserve
	Reserved int64 // set aside for the log's next files and snapshot
	Missing  int64 // could not be reserved; accept no new work while nonzero
	Used     int64 // by the log and the newest snapshot
}

// Disk returns the available disk space. Its error wraps [errors.ErrUnsupported] on platforms that
// do not report it.
func (g *Group) Disk() (DiskSpace, error) {
	space, err := g.files.reserve.space()
	space.Used = g.files.log.readers.bytesBetween(0, math.MaxUint64) +
		g.files.snapshots.lastSize.Load()
	return space, err
}

// LeaderSilence returns how long ago this replica last heard from another leader or stopped leading,
// even if it leads now. It returns false if neither has happened since the start.
func (g *Group) LeaderSilence() (time.Duration, bool) {
	heard := g.raft.LastContact()
	return time.Since(heard), !heard.IsZero()
}
