package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// errKeyNotFound must have this text, because Raft compares the message.
var errKeyNotFound = errors.New("not found")

// errStoreClosed is returned to late calls from Raft after Close. It is not a store failure.
var errStoreClosed = errors.New("store is closed")

// errMissingEntry reports an absent entry between the log's first and last.
var errMissingEntry = errors.New("an entry is missing")

// readAttempts limits the reads of an entry that writes may have overtaken. A deletion can spoil
// the first read, and the append that follows it the second.
const readAttempts = 3

// guard wraps Raft's log store and stable store. It makes them fail-stop, adds and verifies
// checksums, and maintains the mark.
//
// Writes run under a [watchdog] timer, because a hung write cannot be interrupted. They run on
// Raft's own goroutine, except for those of overlap.go.
type guard struct {
	// floor hides the entries below it, which a snapshot holds: see
	// snapshotter.forceSnapshotInstall.
	floor atomic.Uint64
	// unseen is the last index at which the files may hold something that the state machine has not
	// applied since Open: an entry of an earlier run, an overruled one, or one that a snapshot has
	// replaced. See [Eraser].
	unseen atomic.Uint64

	log      raft.LogStore
	stable   raft.StableStore
	presence *presence
	reserve  *reserve
	deadline time.Duration
	alone    func() bool // whether no replica could take over: see slowwrite.go
	onFatal  func(error)

	sizes    *entrySizes     // nil in tests of the guard alone
	recent   *recentEntries  // likewise, and for a single voter, which reads no recent entries
	voters   func() int      // nil where recent is
	snapshot func() position // the end of the newest snapshot; nil where recent is

	deletable func(high uint64) uint64 // see catchup.go; nil where recent is
	postponed atomic.Uint64            // the last entry that is retained only for followers, or 0

	background atomic.Pointer[backgroundWrite] // the latest one
	writing    openWrites

	stored    atomic.Int64  // bytes of entries written since the process started
	lastWrite atomic.Int64  // nanoseconds that the last StoreLogs took, fsync included
	installs  atomic.Uint64 // snapshots received since an entry was last stored
	closed    atomic.Bool
	failed    atomic.Pointer[error]
	failOnce  sync.Once

	mu struct { // serialises what changes the mark
		sync.Mutex
		mark *mark
	}

	kept atomic.Pointer[entryCache]
}

// entryCache caches the entries that were verified when the directory was opened. Raft reads them
// twice more, for the membership and for replay.
type entryCache struct {
	first   uint64
	entries []raft.Log
}

var (
	_ raft.LogStore          = (*guard)(nil)
	_ raft.MonotonicLogStore = (*guard)(nil)
	_ raft.StableStore       = (*guard)(nil)
)

func newGuard(
	log raft.LogStore, stable raft.StableStore, m *mark, p *presence, r *reserve,
	deadline time.Duration, onFatal func(error),
) *guard {
	g := &guard{log: log, stable: stable, presence: p, reserve: r, deadline: deadline, onFatal: onFatal}
	g.alone = func() bool { return false }
	g.mu.mark = m
	return g
}

// keep serves entries from memory until release is called or the log is truncated.
func (g *guard) keep(first uint64, entries []raft.Log) {
	g.kept.Store(&entryCache{first: first, entries: entries})
}

// release frees the cached entries.
func (g *guard) release() { g.kept.Store(nil) }

// applied frees the cached entries once the last one has been applied.
func (g *guard) applied(index uint64) {
	if kept := g.kept.Load(); kept != nil && index >= kept.first+uint64(len(kept.entries)) {
		g.release()
	}
}

// usable returns an error if the store has failed or is closed.
func (g *guard) usable() error {
	if err := g.failed.Load(); err != nil {
		return *err
	}
	if g.closed.Load() {
		return errStoreClosed
	}
	return nil
}

// fail marks the store as permanently failed. The first failure is passed to OnFatal and returned
// by every later call.
func (g *guard) fail(op string, cause error) error {
	g.failOnce.Do(func() {
		err := fmt.Errorf("%w: %s: %w", ErrStore, op, cause)
		g.failed.Store(&err)
		g.onFatal(err)
	})
	return *g.failed.Load()
}

// write runs one write after any that is in the background.
func (g *guard) write(op string, do func() error) error {
	if err := g.awaitWrite(); err != nil {
		return err
	}
	return g.writeNow(op, do)
}

// writeNow runs one write under the deadline. A write that succeeds after the deadline still fails,
// because the fatal error has already been reported.
func (g *guard) writeNow(op string, do func() error) error {
	if err := g.usable(); err != nil {
		return err
	}

	start := g.writing.begin()
	defer g.writing.end(start)

	w := g.watchWrite(op)
	err := do()
	if err == nil {
		err = g.presence.check() // never acknowledge data that a restart would not find
	}

	w.stop()
	if err != nil {
		return g.fail(op, err)
	}
	return g.usable()
}

// moveMark updates the mark. The data that it describes must already be durable.
func (g *guard) moveMark(change func(*progress)) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.mu.mark.at
	change(&at)
	return g.mu.mark.set(at)
}

func (g *guard) syncMark() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.mark.sync()
}

// StoreLog implements raft.LogStore.
func (g *guard) StoreLog(entry *raft.Log) error { return g.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (g *guard) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	sealed := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		sealed[i] = sealEntry(entry)
	}
	if g.mayOverlap(entries) {
		return g.storeInBackground(sealed)
	}
	return g.write(opStoreEntries, func() error { return g.store(sealed) })
}

const opStoreEntries = "store entries"

// store makes sealed entries durable.
func (g *guard) store(sealed []*raft.Log) error {
	start := time.Now()
	if err := g.log.StoreLogs(sealed); err != nil {
		return err
	}

	g.lastWrite.Store(int64(time.Since(start)))
	for _, entry := range sealed {
		g.recent.put(entry)
		stored := g.stored.Add(entryBytes(entry))
		if g.sizes != nil {
			g.sizes.note(entry.Index, stored)
		}
	}

	g.installs.Store(0)
	return g.moveMark(func(at *progress) { at.LastIndex = sealed[len(sealed)-1].Index })
}

// entryBytes returns an entry's size for Config.SnapshotBytes: its data plus the store's
// approximate overhead.
func entryBytes(entry *raft.Log) int64 {
	const overhead = 64
	return int64(len(entry.Data)) + overhead
}

func entriesBytes(entries []*raft.Log) (total int64) {
	for _, entry := range entries {
		total += entryBytes(entry)
	}
	return total
}

// GetLog implements raft.LogStore.
func (g *guard) GetLog(index uint64, entry *raft.Log) error {
	if err := g.usable(); err != nil {
		return err
	}
	if index < g.floor.Load() {
		return raft.ErrLogNotFound
	}

	if kept := g.kept.Load(); kept != nil && index >= kept.first && index-kept.first < uint64(len(kept.entries)) {
		*entry = kept.entries[index-kept.first]
		return nil
	}

	// The state machine shares a cached entry's bytes, so they are verified too.
	if g.recent.get(index, entry) && unsealEntry(index, entry) == nil {
		return nil
	}
	if err := g.awaitDurable(index, nil); err != nil {
		return err
	}

	// A concurrent append can make an absent entry look like a hole, and a concurrent deletion can
	// close the entry's file. Real damage persists, so the entry is read again.
	var err error
	for range readAttempts {
		err = g.readStored(index, entry)
		mayBeOvertaken := errors.Is(err, errMissingEntry) || errors.Is(err, os.ErrClosed)
		if !mayBeOvertaken {
			break
		}
	}

	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	return g.failRead("read entry", err)
}

// readStored reads an entry from the files, and verifies it.
func (g *guard) readStored(index uint64, entry *raft.Log) error {
	err := g.log.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return g.missing(index, entry)
	}
	if err != nil {
		return err
	}
	return unsealEntry(index, entry)
}

// failRead is like fail, but ignores a read that Close has overtaken. Raft's shutdown does not wait
// for the goroutine that measures the age of the oldest entry.
func (g *guard) failRead(op string, cause error) error {
	if err := g.usable(); err != nil {
		return err
	}
	return g.fail(op, cause)
}

// missing distinguishes an index outside the log, which Raft may request, from a hole in the log.
func (g *guard) missing(index uint64, entry *raft.Log) error {
	first, err := g.log.FirstIndex()
	if err != nil {
		return fmt.Errorf("first index: %w", err)
	}

	last, err := g.log.LastIndex()
	if err != nil {
		return fmt.Errorf("last index: %w", err)
	}
	if first <= index && index <= last {
		return fmt.Errorf("%w: %w: number %d, in a log that has %d to %d",
			ErrCorrupt, errMissingEntry, index, first, last)
	}

	// Raft empties the log after installing a snapshot, but remembers where it ended, and rejects
	// entries up to there unless it finds a conflict (hashicorp/raft#697). Term 0 is one.
	if last == 0 && index > 1 && g.snapshot != nil && index == g.snapshot().index+1 {
		*entry = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return raft.ErrLogNotFound
}

// FirstIndex implements raft.LogStore.
func (g *guard) FirstIndex() (uint64, error) { return g.index("read first index", g.log.FirstIndex) }

// LastIndex implements raft.LogStore.
func (g *guard) LastIndex() (uint64, error) { return g.index("read last index", g.log.LastIndex) }

func (g *guard) index(op string, read func() (uint64, error)) (uint64, error) {
	if err := g.awaitWrite(); err != nil {
		return 0, err
	}
	index, err := read()
	if err != nil {
		return 0, g.failRead(op, err)
	}
	return index, nil
}

// IsMonotonic implements raft.MonotonicLogStore. It reports whether the store accepts only
// consecutive entries. If so, Raft empties the log after a snapshot that ends beyond it, so that
// the log can continue after the gap.
func (g *guard) IsMonotonic() bool {
	log, ok := g.log.(raft.MonotonicLogStore)
	return ok && log.IsMonotonic()
}

// DeleteRange implements raft.LogStore. Raft deletes a prefix (compaction) or a suffix (entries
// that another leader overruled).
func (g *guard) DeleteRange(low, high uint64) error {
	g.release()
	g.recent.clear()
	last, err := g.LastIndex()
	if err != nil {
		return err
	}
	if high >= last {
		return g.deleteSuffix(low, high)
	}
	return g.compact(high)
}

func (g *guard) deleteSuffix(low, high uint64) error {
	raise(&g.unseen, high)
	return g.write("delete entries", func() error {
		if err := g.moveMark(func(at *progress) { at.LastIndex = min(at.LastIndex, low-1) }); err != nil {
			return err
		}
		if err := g.syncMark(); err != nil {
			return err
		}
		return g.log.DeleteRange(low, high)
	})
}

// Set implements raft.StableStore.
func (g *guard) Set(key, value []byte) error {
	return g.write("store vote", func() error {
		defer g.reserve.claim(voteStoreBytes).done()
		return g.stable.Set(key, sealValue(key, value))
	})
}

// SetUint64 implements raft.StableStore.
func (g *guard) SetUint64(key []byte, value uint64) error {
	if err := g.Set(key, binary.BigEndian.AppendUint64(nil, value)); err != nil {
		return err
	}

	return g.write("store vote", func() error {
		return g.moveMark(func(at *progress) {
			switch string(key) {
			case keyCurrentTerm:
				at.Term = value
			case keyLastVoteTerm:
				at.VoteTerm = value
			}
		})
	})
}

// Get implements raft.StableStore.
func (g *guard) Get(key []byte) ([]byte, error) {
	if err := g.usable(); err != nil {
		return nil, err
	}

	sealed, err := g.stable.Get(key)
	if isNotFound(err) {
		return nil, errKeyNotFound
	}

	var value []byte
	if err == nil {
		value, err = unsealValue(key, sealed)
	}
	if err != nil {
		return nil, g.fail("read vote", err)
	}
	return value, nil
}

// GetUint64 implements raft.StableStore.
func (g *guard) GetUint64(key []byte) (uint64, error) {
	value, err := g.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, g.fail("read vote", fmt.Errorf("%w: the stored value of %q is %d bytes, not 8",
			ErrCorrupt, key, len(value)))
	}
	return binary.BigEndian.Uint64(value), nil
}

// close waits for a background write, and rejects any late calls from Raft.
func (g *guard) close() {
	_ = g.awaitWrite() // OnFatal has reported it
	g.closed.Store(true)
}
