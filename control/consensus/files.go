package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/fairlead/fairlead/cell/damage"
	"github.com/fairlead/fairlead/cell/lib/atomicfile"
)

const lockName = "lock"

// files holds the contents of a group's directory:
//
//	lock        held while the group is open
//	mark        a lower bound on the progress of the log and the votes
//	votes.db    terms, votes, the list of log segments and the owner's ID (raft-boltdb)
//	log/        entries (raft-wal)
//	snapshots/  Raft's file snapshots
//	reserve     disk space preallocated for the log
//	diverged    exists only if the replica was stopped for its log hash
//
// A sole voter also has payload-sums/: see payloadsums.go.
type files struct {
	lock        *os.File
	votes       *raftboltdb.BoltStore
	log         *segmentLog
	mark        *mark
	guard       *guard
	presence    presence
	reserve     *reserve
	snapshots   *snapshotStore
	owner       raft.ServerID // set by identify
	end         uint64        // the last index in the log or the snapshot when they were opened
	fresh       bool          // nothing was ever logged
	identified  bool          // the directory recorded its owner before this start
	replayBytes int64         // bytes of entries after the newest snapshot
	marked      []damage.Span // the payloads that open has salvaged
	salvaging   bool          // the entries that the snapshot covers are deleted unread
}

// open takes the lock, verifies everything in the directory and opens it. It salvages the files of
// a sole voter if necessary. On error nothing stays open.
func (f *files) open(cfg Config, onFatal func(error)) error {
	openErr := f.openVerified(cfg, onFatal)
	if !maySalvage(openErr) {
		return openErr
	}

	marked, err := salvage(cfg.Dir)
	if err != nil {
		return errors.Join(openErr, unlessMissing(err))
	}
	if len(marked) > 0 {
		cfg.Logger.Warn("discarded damaged payloads", "payloads", len(marked), "cause", openErr)
	}
	*f = files{marked: marked, salvaging: true}
	return f.openVerified(cfg, onFatal)
}

func (f *files) openVerified(cfg Config, onFatal func(error)) (err error) {
	if err := atomicfile.MakeDir(cfg.Dir); err != nil {
		return err
	}
	if f.lock, err = lockDir(cfg.Dir); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.close())
		}
	}()

	if err := checkNotDiverged(cfg.Dir); err != nil {
		return err
	}

	f.reserve = openReserve(cfg)
	f.reserve.entry = int64(cfg.EntryBytesMax)

	// Remove the leftovers of a restore that was interrupted by a crash.
	for _, name := range []string{restoreName, amendName} {
		if err := os.Remove(filepath.Join(cfg.Dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}

	at, err := f.prepare(cfg.Dir)
	if err != nil {
		return err
	}

	f.snapshots, err = openSnapshotStore(cfg.Dir, f.reserve, newRaftLogger(cfg.Logger, "snapshot"))
	if err != nil {
		return err
	}

	newest, err := f.snapshots.newest()
	if err != nil {
		return err
	}

	found, err := f.openLog(cfg, newest, at)
	if err != nil {
		return err
	}
	if err := atomicfile.SyncDir(cfg.Dir); err != nil { // the names of log and snapshots, if they are new
		return err
	}
	if f.mark, err = openMark(cfg.Dir); err != nil {
		return err
	}
	if err := f.presence.watch(cfg.Dir); err != nil {
		return err
	}

	f.guard = newGuard(f.log, f.votes, f.mark, &f.presence, f.reserve, cfg.WriteDeadline, onFatal)
	f.guard.alone = func() bool { return len(cfg.Voters) <= 1 }
	f.guard.sizes = newEntrySizes(cfg.TrailingLogs)
	if found, err = f.dropOverruled(found); err != nil {
		return err
	}
	if f.salvaging && found.lastIndex > 0 {
		if err := f.guard.DeleteRange(1, found.snapshotIndex); err != nil {
			return err
		}
	}

	f.end = max(found.lastIndex, found.snapshotIndex)
	f.fresh = found.lastIndex == 0 && found.snapshotIndex == 0
	f.replayBytes = found.replayBytes
	f.guard.keep(found.firstIndex, found.replay)
	return nil
}

// prepare opens the vote store and reads the mark, creating both in a new directory.
func (f *files) prepare(dir string) (progress, error) {
	at, err := readMark(dir)
	fresh := errors.Is(err, os.ErrNotExist)
	if err != nil && !fresh {
		return progress{}, err
	}

	_, err = os.Stat(filepath.Join(dir, votesName))
	switch missing := errors.Is(err, os.ErrNotExist); {
	case missing && fresh:
		err = createVotes(dir)
	case missing:
		err = fmt.Errorf("%w: file %q is missing", ErrCorrupt, votesName)
	}

	if err != nil {
		return progress{}, err
	}
	if f.votes, err = openVotes(dir); err != nil || !fresh {
		return at, err
	}

	// The vote store exists without a mark. Either the first start crashed in between, and then the
	// store is empty, or the mark was deleted.
	for _, name := range []string{keyCurrentTerm, keySegments} {
		if value, err := readValue(f.votes, name); err != nil || value != nil {
			return progress{}, errors.Join(err,
				fmt.Errorf("%w: file %q is missing beside a log that was in use", ErrCorrupt, markName))
		}
	}
	return progress{}, createMark(dir)
}

// openLog opens and verifies the log. Corruption that the checks miss may make the library panic.
func (f *files) openLog(cfg Config, newest *raft.SnapshotMeta, at progress) (found contents, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: the log cannot be read: %v", ErrCorrupt, cause)
		}
	}()
	if f.log, err = openSegments(cfg.Dir, cfg.SegmentBytes, f.votes, at, &f.presence, f.reserve,
		newRaftLogger(cfg.Logger, "log")); err != nil {
		return contents{}, err
	}

	var needed raft.LogStore = f.log
	if cfg.wrapReads != nil {
		needed = cfg.wrapReads(needed)
	}
	if f.salvaging && newest != nil {
		needed = logAfter{needed, newest.Index}
	}
	if found, err = verifyStore(needed, f.votes, newest); err != nil {
		return contents{}, err
	}
	return found, found.reaches(at)
}

// dropOverruled empties a log that ends before the newest snapshot or conflicts with it. Raft does
// so after installing a snapshot, but a crash can intervene. Nothing is lost, because a snapshot
// holds only committed entries, so conflicting ones were never acknowledged.
func (f *files) dropOverruled(found contents) (contents, error) {
	// The first index exceeds the last if a damaged tail was the only entry after a compaction.
	emptied := found.firstIndex > found.lastIndex && found.lastIndex > 0
	if !found.overruled() && !emptied {
		return found, nil
	}

	first, err := f.guard.FirstIndex() // found omits the entries that a salvage has skipped
	if err != nil {
		return found, err
	}
	low, high := min(first, found.lastIndex), max(first, found.lastIndex)
	if err := f.guard.DeleteRange(low, high); err != nil {
		return found, err
	}
	found.firstIndex, found.lastIndex, found.lastTerm = 0, 0, 0
	found.replay, found.replayBytes = nil, 0
	return found, nil
}

// identify records the directory's owner, or returns ErrForeign if it has another.
func (f *files) identify(id string) error {
	owner, err := readValue(f.votes, keyReplica)
	if err != nil {
		return err
	}

	f.owner = cmp.Or(raft.ServerID(owner), raft.ServerID(id))
	switch {
	case owner == nil && f.fresh:
		return f.guard.Set([]byte(keyReplica), []byte(id))
	case nameOf(f.owner) != id:
		return fmt.Errorf("%w: it belongs to %q, not %q", ErrForeign, owner, id)
	}

	f.identified = owner != nil
	return nil
}

// bootstrap writes the first entry, which lists the voters. Unlike the library's bootstrap, it can
// be repeated after a crash between writing the term and the entry.
func (f *files) bootstrap(configuration raft.Configuration) error {
	if !f.fresh || len(configuration.Servers) == 0 {
		return nil
	}

	// A replica that was waiting to be added may have seen a later term, and terms never decrease.
	term, err := readNumber(f.votes, keyCurrentTerm)
	if err != nil {
		return err
	}
	if term == 0 {
		if err := f.guard.SetUint64([]byte(keyCurrentTerm), 1); err != nil {
			return err
		}
	}

	return f.guard.StoreLog(&raft.Log{
		Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configuration),
	})
}

// close closes what is open, the lock last.
func (f *files) close() error {
	var errs []error
	if f.guard != nil {
		f.guard.close()
	}
	if f.snapshots != nil {
		errs = append(errs, f.snapshots.close())
	}
	if f.log != nil {
		errs = append(errs, f.log.Close())
	}
	if f.votes != nil {
		errs = append(errs, f.votes.Close())
	}
	if f.mark != nil {
		errs = append(errs, f.mark.close())
	}
	if f.reserve != nil {
		errs = append(errs, f.reserve.close())
	}
	if f.lock != nil {
		errs = append(errs, f.lock.Close())
	}
	return errors.Join(errs...)
}
