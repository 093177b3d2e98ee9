package consensus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/fairlead/fairlead/cell/lib/atomicfile"
)

const segmentsDirName = "log"

// segmentLog stores entries in raft-wal segment files and works around these gaps in version 0.4.0:
//
//   - Its metadata has no checksum, and it deletes unlisted segment files on open. Here the
//     metadata is checksummed in the vote store, and a file newer than all listed ones is an error.
//   - It recreates a missing last segment. Here that is an error if the mark shows that the segment
//     had entries.
//   - A segment whose end was truncated is unreadable after a restart (hashicorp/raft-wal#31). Here
//     it is scanned, since it has no index.
//   - After a crash between filling a segment and listing the next, it rejects every write. Here
//     the rotation is completed before the library loads the metadata.
//   - It rotates in the background, ignores errors, and mishandles a concurrent truncation. Here a
//     write waits for the rotation that it triggered and returns its error.
//   - It syncs a new segment's directory at the first write of the process that created the file,
//     and so never if that process exits first. Here every open syncs the directory.
//   - It reads at least 64 KiB for any entry. Here only the entry is read: see framereader.go.
//   - A read panics if the log is closed meanwhile. Here Close waits for reads.
type segmentLog struct {
	*wal.WAL
	dir      string
	meta     *segmentMeta
	rotation *rotation
	filer    *segmentFiler
	readers  *segmentReaders
	mu       sync.Mutex   // serializes StoreLogs and DeleteRange
	closing  sync.RWMutex // shared by reads, and exclusive to Close
	// room is a lower bound on the unused bytes of the last segment.
	room atomic.Int64
}

// openSegments opens the log in dir.
func openSegments(
	dir string, segmentBytes int, votes raft.StableStore, at progress, p *presence, r *reserve,
	logger raftLogger,
) (*segmentLog, error) {
	path := filepath.Join(dir, segmentsDirName)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	rotated := &rotation{done: make(chan error, 1)}
	files := segment.NewFiler(path, segmentFS{walfs.New()})
	meta := &segmentMeta{
		votes: votes, files: files, segmentBytes: segmentBytes, at: at, rotation: rotated, reserve: r,
	}
	filer := &segmentFiler{
		SegmentFiler: files, dir: path, meta: meta, at: at, rotation: rotated, presence: p, reserve: r,
	}
	log, err := wal.Open(path, wal.WithMetaStore(meta), wal.WithSegmentFiler(filer),
		wal.WithSegmentSize(segmentBytes),
		wal.WithLogger(logger))
	if err != nil {
		filer.readers.close()
		return nil, classify(err)
	}

	opened := &segmentLog{
		WAL: log, dir: path, meta: meta, rotation: rotated, filer: filer, readers: &filer.readers,
	}
	if err := atomicfile.SyncDir(path); err != nil {
		return nil, errors.Join(err, opened.Close())
	}
	return opened, nil
}

// Close implements io.Closer.
func (l *segmentLog) Close() error {
	defer l.filer.reserve.discards.worker.Wait()
	l.closing.Lock()
	defer l.closing.Unlock()

	defer l.readers.close()
	return l.WAL.Close()
}

// StoreLogs implements raft.LogStore.
func (l *segmentLog) StoreLogs(entries []*raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	// The write that fills a segment runs past the file's allocation.
	if size := entriesBytes(entries); l.room.Add(-size) < 0 {
		defer l.filer.reserve.claim(size).done()
	}
	if err := l.WAL.StoreLogs(entries); err != nil {
		return err
	}
	if !l.rotation.pending {
		return nil
	}
	l.rotation.pending = false
	l.room.Store(int64(l.meta.segmentBytes))
	return <-l.rotation.done
}

// StoreLog implements raft.LogStore.
func (l *segmentLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// DeleteRange implements raft.LogStore.
func (l *segmentLog) DeleteRange(low, high uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.WAL.DeleteRange(low, high)
}

// GetLog implements raft.LogStore.
func (l *segmentLog) GetLog(index uint64, entry *raft.Log) error {
	l.closing.RLock()
	defer l.closing.RUnlock()

	err := l.WAL.GetLog(index, entry)
	if errors.Is(err, wal.ErrNotFound) {
		return raft.ErrLogNotFound
	}
	return err
}

// FirstIndex implements raft.LogStore.
func (l *segmentLog) FirstIndex() (uint64, error) {
	l.closing.RLock()
	defer l.closing.RUnlock()
	return l.WAL.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (l *segmentLog) LastIndex() (uint64, error) {
	l.closing.RLock()
	defer l.closing.RUnlock()
	return l.WAL.LastIndex()
}

// rotation notifies the write that filled a segment once the next segment exists.
type rotation struct {
	pending bool       // guarded by segmentLog.mu: the library asks inside StoreLogs whether the segment is full
	done    chan error // capacity one
	// cut is an entry whose segment is sealed by the next write, even if not full. See
	// [Group.Purge].
	cut atomic.Uint64
}

// begin is called inside the write that filled a segment, before the library starts to rotate.
func (r *rotation) begin() {
	r.pending = true
	select {
	case <-r.done: //nolint:errcheck // what an earlier segment came to: segments are made at other occasions too
	default:
	}
}

func (r *rotation) end(err error) {
	select {
	case r.done <- err:
	default:
	}
}

// segmentMeta stores the list of segments in the vote store.
type segmentMeta struct {
	votes        raft.StableStore
	files        types.SegmentFiler
	segmentBytes int
	at           progress
	rotation     *rotation
	reserve      *reserve
	loaded       types.PersistentState
}

var _ types.MetaStore = (*segmentMeta)(nil)

// Load implements types.MetaStore.
func (m *segmentMeta) Load(string) (types.PersistentState, error) {
	value, err := readValue(m.votes, keySegments)
	if err != nil || value == nil {
		return types.PersistentState{}, err
	}
	if err := json.Unmarshal(value, &m.loaded); err != nil {
		return types.PersistentState{}, fmt.Errorf("%w: list of segments: %w", ErrCorrupt, err)
	}
	return m.loaded, m.completeRotation()
}

// completeRotation adds the next segment to the metadata if the last one is full.
func (m *segmentMeta) completeRotation() error {
	count := len(m.loaded.Segments)
	if count == 0 || !m.loaded.Segments[count-1].SealTime.IsZero() {
		return nil
	}

	last := &m.loaded.Segments[count-1]
	tail, err := m.files.RecoverTail(*last)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the filer's RecoverTail decides whether this is an error
	}
	if err != nil {
		return err
	}

	end := tail.LastIndex()
	full, indexStart, err := tail.Sealed()
	if err == nil && full && end >= last.BaseIndex && !m.indexHolds(*last, indexStart, tail) {
		indexStart = 0 // the filer's Open scans it instead
	}
	if err := errors.Join(err, tail.Close()); err != nil || !full {
		return err
	}
	if end < last.BaseIndex {
		return m.dropTorn(*last)
	}

	now := time.Now()
	last.SealTime, last.MaxIndex, last.IndexStart = now, end, indexStart
	m.loaded.Segments = append(m.loaded.Segments, types.SegmentInfo{
		ID: m.loaded.NextSegmentID, BaseIndex: end + 1, MinIndex: end + 1, SizeLimit: uint32(m.segmentBytes),
		Codec: last.Codec, CreateTime: now,
	})
	m.loaded.NextSegmentID++
	return m.CommitState(m.loaded)
}

// indexHolds reports whether a full segment's index reaches every entry. The library treats a
// segment as full once it finds an index header, which a torn final write can also leave behind.
func (m *segmentMeta) indexHolds(info types.SegmentInfo, indexStart uint64, tail types.SegmentWriter) bool {
	info.SealTime, info.IndexStart = time.Now(), indexStart
	sealed, err := m.files.Open(info)
	if err != nil {
		return false
	}
	holds := true
	for index := info.BaseIndex; holds && index <= tail.LastIndex(); index++ {
		holds = sameEntry(index, sealed, tail)
	}
	return sealed.Close() == nil && holds
}

func sameEntry(index uint64, a, b types.SegmentReader) bool {
	x, err := a.GetLog(index)
	if err != nil {
		return false
	}
	defer x.Close() //nolint:errcheck // gives memory back
	y, err := b.GetLog(index)
	if err != nil {
		return false
	}
	defer y.Close() //nolint:errcheck // gives memory back
	return bytes.Equal(x.Bs, y.Bs)
}

// dropTorn deletes a last segment whose first write would have filled it but was torn, because the
// library would see it as both empty and full. The segment is then recreated.
func (m *segmentMeta) dropTorn(info types.SegmentInfo) error {
	if m.at.LastIndex >= info.BaseIndex {
		return fmt.Errorf("%w: the segment from entry %d holds none, entry %d was stored",
			ErrCorrupt, info.BaseIndex, m.at.LastIndex)
	}
	return m.files.Delete(info.BaseIndex, info.ID)
}

// CommitState implements types.MetaStore.
func (m *segmentMeta) CommitState(state types.PersistentState) error {
	defer m.reserve.claim(voteStoreBytes).done()
	value, err := json.Marshal(state)
	if err == nil {
		err = m.votes.Set([]byte(keySegments), sealValue([]byte(keySegments), value))
	}
	if err != nil {
		// The vote store hides the types of some errors, which must not count as damage.
		err = &os.PathError{Op: "write", Path: votesName, Err: err}
		m.rotation.end(err)
	}
	return err
}

// GetStable implements types.MetaStore. Votes are not kept through the log.
func (m *segmentMeta) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }

// SetStable implements types.MetaStore.
func (m *segmentMeta) SetStable([]byte, []byte) error { return errors.ErrUnsupported }

// Close implements io.Closer. The votes are closed by their owner.
func (m *segmentMeta) Close() error { return nil }

// segmentFiler validates the library's assumptions about the files that it finds.
type segmentFiler struct {
	types.SegmentFiler
	dir      string
	meta     *segmentMeta
	at       progress
	rotation *rotation
	presence *presence
	reserve  *reserve
	readers  segmentReaders
}

// List implements types.SegmentFiler. The library deletes listed files that its metadata does not
// name. A crash between the two steps of a compaction leaves such files, but a file is never
// created before its number is durable.
func (f *segmentFiler) List() (map[uint64]uint64, error) {
	listed, err := f.SegmentFiler.List()
	if err != nil {
		return nil, err
	}
	for id, base := range listed {
		if id >= f.meta.loaded.NextSegmentID {
			return nil, fmt.Errorf("%w: segment %d, from entry %d, is newer than the list of segments",
				ErrCorrupt, id, base)
		}
	}
	return listed, nil
}

// RecoverTail implements types.SegmentFiler.
func (f *segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	tail, err := f.SegmentFiler.RecoverTail(info)
	if errors.Is(err, os.ErrNotExist) && f.at.LastIndex >= info.BaseIndex {
		return nil, fmt.Errorf("%w: the segment from entry %d is missing, entry %d was stored",
			ErrCorrupt, info.BaseIndex, f.at.LastIndex)
	}
	if err != nil {
		return nil, err
	}
	return f.watchTail(info, tail)
}

// watchTail registers the segment that receives new entries.
func (f *segmentFiler) watchTail(
	info types.SegmentInfo, tail types.SegmentWriter,
) (types.SegmentWriter, error) {
	reader, err := f.readers.add(f.path(info), info, tail)
	if err := errors.Join(err, f.presence.follow(f.path(info))); err != nil {
		return nil, err
	}
	return sealWatcher{SegmentWriter: tail, reader: reader, rotation: f.rotation}, nil
}

func (f *segmentFiler) path(info types.SegmentInfo) string {
	return filepath.Join(f.dir, segment.FileName(info))
}

// Create implements types.SegmentFiler. It is the last step of a rotation.
func (f *segmentFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	defer f.reserve.claim(int64(info.SizeLimit) + voteStoreBytes).done()
	tail, err := f.SegmentFiler.Create(info)
	if err == nil {
		tail, err = f.watchTail(info, tail)
	}
	f.rotation.end(err)
	return tail, err
}

// Open implements types.SegmentFiler.
func (f *segmentFiler) Open(info types.SegmentInfo) (opened types.SegmentReader, err error) {
	if info.IndexStart == 0 {
		// The segment was truncated before it filled, so it has no index and must be scanned.
		opened, err = f.SegmentFiler.RecoverTail(info)
	} else {
		opened, err = f.SegmentFiler.Open(info)
	}
	if err != nil {
		return nil, err
	}
	reader, err := f.readers.add(f.path(info), info, opened)
	return sealedSegment{SegmentReader: opened, reader: reader}, err
}

// Delete implements types.SegmentFiler. The file is deleted in the background.
func (f *segmentFiler) Delete(baseIndex, id uint64) error {
	f.readers.remove(id)
	f.reserve.discards.add(func() {
		name := segment.FileName(types.SegmentInfo{BaseIndex: baseIndex, ID: id})
		sumsErr := unlessMissing(os.Remove(filepath.Join(filepath.Dir(f.dir), sumsName, name)))
		if err := errors.Join(sumsErr, f.SegmentFiler.Delete(baseIndex, id)); err != nil {
			f.reserve.logger.Error("cannot delete a compacted log file; the next start retries",
				"error", err)
		}
	})
	return nil
}

// sealWatcher detects when the library finds the segment full and is about to rotate.
type sealWatcher struct {
	types.SegmentWriter
	reader   *segmentReader
	rotation *rotation
}

// GetLog implements types.SegmentReader.
func (w sealWatcher) GetLog(index uint64) (*types.PooledBuffer, error) {
	return w.reader.readFrame(index)
}

// Sealed implements types.SegmentWriter.
func (w sealWatcher) Sealed() (bool, uint64, error) {
	sealed, indexStart, err := w.SegmentWriter.Sealed()
	if cut := w.rotation.cut.Load(); w.reader.info.BaseIndex <= cut && cut <= w.LastIndex() {
		sealed = true // unless full, it has no index, like a truncated segment
	}
	if sealed {
		w.rotation.begin()
	}
	return sealed, indexStart, err
}
