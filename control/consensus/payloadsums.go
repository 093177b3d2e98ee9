package consensus

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell/damage"
	"github.com/fairlead/fairlead/cell/lib/atomicfile"
)

// sumsName names the directory with the payload checksums of each segment, and the file with those
// of a snapshot. The directory exists only while the replica may salvage its files.
const sumsName = "payload-sums"

// region is an entry's data or a whole snapshot, with the payloads in it. All offsets are those of
// the file, and the payloads are in order.
type region struct {
	regionHead

	payloads []damage.Span
}

type regionHead struct {
	Offset, Size    int64
	Checksum, Count uint32
}

// add appends payloads whose offsets are relative to base.
func (r *region) add(base int64, payloads []damage.Span) {
	for _, span := range payloads {
		span.Offset += base
		r.payloads = append(r.payloads, span)
		r.Count++
	}
}

// encode returns the head, the payloads and a checksum of both.
func (r *region) encode() []byte {
	raw, _ := binary.Append(nil, binary.LittleEndian, r.regionHead) // the sizes are fixed
	raw, _ = binary.Append(raw, binary.LittleEndian, r.payloads)
	return binary.LittleEndian.AppendUint32(raw, damage.Checksum(raw))
}

// decodeRegions returns the regions before the first torn or damaged one, and their encoded size.
func decodeRegions(raw []byte) (regions []region, size int64) {
	for {
		var r region
		rest := raw[size:]
		headBytes, err := binary.Decode(rest, binary.LittleEndian, &r.regionHead)
		end := int64(headBytes) + int64(r.Count)*int64(binary.Size(damage.Span{}))
		if err != nil || end+crc32.Size > int64(len(rest)) ||
			binary.LittleEndian.Uint32(rest[end:]) != damage.Checksum(rest[:end]) {
			return regions, size
		}

		r.payloads = make([]damage.Span, r.Count)
		_, _ = binary.Decode(rest[headBytes:], binary.LittleEndian, r.payloads) // they fit
		regions = append(regions, r)
		size += end + crc32.Size
	}
}

// payloadSums records the payloads of a sole voter's files for salvage.go. The records are hints: a
// missing one only leaves damage fatal, and the next start writes it again. So those of entries are
// not synced, and no error stops the replica.
type payloadSums struct {
	dir      string
	logger   *slog.Logger
	state    Salvager
	segments *segmentReaders
	failRead func(error)
	enabled  atomic.Bool
	warned   atomic.Bool

	mu       sync.Mutex
	segment  *segmentReader // that file belongs to
	file     *os.File
	recorded int64 // the offset of the file's last region
}

// active reports whether payloads are being recorded. s may be nil.
func (s *payloadSums) active() bool { return s != nil && s.enabled.Load() }

// setEnabled starts recording, or stops it and deletes the records of the log.
func (s *payloadSums) setEnabled(enabled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if enabled == s.enabled.Load() {
		return
	}

	s.enabled.Store(enabled)
	if enabled {
		s.warn(atomicfile.MakeDir(s.dir))
		return
	}
	s.closeLocked()
	s.warn(os.RemoveAll(s.dir))
}

// warn logs the first of a series of errors.
func (s *payloadSums) warn(err error) {
	if repeated := s.warned.Swap(err != nil); err != nil && !repeated {
		s.logger.Warn("cannot update the checksums of payloads", "error", err)
	}
}

// recordEntry records the payloads of the entry that is being applied.
func (s *payloadSums) recordEntry(index uint64, data []byte, payloads []damage.Span) {
	if !s.active() || len(payloads) == 0 {
		return
	}
	stored, err := s.segments.openEntry(index, s.failRead)
	if err != nil {
		s.warn(err)
		return
	}

	var r region
	_, r.Offset, r.Size = stored.Outer()
	r.Checksum = damage.Checksum(data)
	r.add(r.Offset, payloads)
	s.warn(s.appendRegion(s.segments.find(index), &r))
}

func (s *payloadSums) appendRegion(segment *segmentReader, r *region) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if segment == nil || !s.enabled.Load() {
		return nil
	}

	if segment != s.segment {
		err = s.openLocked(segment)
	}
	if err == nil && r.Offset > s.recorded { // otherwise the entry is being replayed
		s.recorded = r.Offset
		_, err = s.file.Write(r.encode())
	}
	if err != nil {
		s.closeLocked()
	}
	return err
}

// openLocked opens a segment's records, and removes a torn one from their end.
func (s *payloadSums) openLocked(segment *segmentReader) (err error) {
	s.closeLocked()
	path := filepath.Join(s.dir, filepath.Base(segment.file.Name()))
	if s.file, err = os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600); err != nil {
		return err
	}
	raw, err := io.ReadAll(s.file)
	if err != nil {
		return err
	}

	regions, size := decodeRegions(raw)
	if len(regions) > 0 {
		s.recorded = regions[len(regions)-1].Offset
	}
	s.segment = segment
	return s.file.Truncate(size)
}

func (s *payloadSums) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked()
}

func (s *payloadSums) closeLocked() {
	if s.file != nil {
		_ = s.file.Close() // the records are hints
	}
	s.segment, s.file, s.recorded = nil, nil, 0
}

// recordSnapshot records the payloads of the snapshot in dir, whose state begins at stateAt.
func (s *payloadSums) recordSnapshot(
	dir string, whole regionHead, stateAt int64, payloads []damage.Span,
) {
	r := region{regionHead: whole}
	r.add(stateAt, payloads)
	s.warn(atomicfile.Write(filepath.Join(dir, sumsName), r.encode()))
}

// recordRestored is recordSnapshot for a snapshot that was just restored. It has no record yet if
// it came from a backup or another replica, or was written while salvage was off.
func (s *payloadSums) recordRestored(dir string, stateAt int64) {
	if !s.active() {
		return
	}
	if _, err := os.Stat(filepath.Join(dir, sumsName)); !errors.Is(err, os.ErrNotExist) {
		return
	}

	sum := crc32.New(castagnoli())
	size, err := copyFile(sum, filepath.Join(dir, snapshotStateFile))
	if err != nil {
		s.warn(err)
		return
	}
	whole := regionHead{Size: size, Checksum: sum.Sum32()}
	s.recordSnapshot(dir, whole, stateAt, s.state.RestoredPayloads())
}

func copyFile(to io.Writer, path string) (int64, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(to, file)
	return size, errors.Join(err, file.Close())
}
