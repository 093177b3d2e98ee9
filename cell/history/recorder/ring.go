package recorder

import (
	"bytes"
	"errors"
	"os"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/flight"
)

// The ring is deleted a segment at a time, so segments are small in bytes and in time.
const (
	segmentsMin     = 16
	segmentBytesMax = 4 << 20
	segmentSpanMax  = time.Hour
)

// ring writes blocks to segment files. It never appends to the file of an earlier process or after
// a failed write, so a torn block needs no repair.
type ring struct {
	dir      string
	bound    Bound
	segments []file
	current  *os.File // the last segment, while it is appended to
	unsynced bool
	now      cell.Instant // of the last block offered; 0 before the first
}

// load finds the segments, and returns where their last whole block ends.
func (g *ring) load() (end flight.Position, err error) {
	g.segments, err = list(g.dir, eventsSuffix)
	for i := len(g.segments) - 1; i >= 0 && end == (flight.Position{}); i-- {
		scan(g.dir, g.segments[i], 0, func(b flight.Block) bool {
			end = b.To
			return true
		})
	}
	return end, err
}

// append stores a block, unless the disk is too full.
func (g *ring) append(b flight.Block, spare int64) error {
	size := int64(len(b.Bytes))
	g.now = b.To.At
	if err := g.trim(size, spare); err != nil || size > g.bound.BytesMax {
		return err
	}
	if err := g.rotate(); err != nil {
		return err
	}
	n, err := g.current.Write(b.Bytes)
	g.segments[len(g.segments)-1].bytes += int64(n)
	g.unsynced = true
	if err != nil {
		return errors.Join(err, g.close())
	}
	return nil
}

// rotate begins a segment when it is time. No earlier segment has events after its name's instant.
func (g *ring) rotate() (err error) {
	next := file{begins: g.now}
	if n := len(g.segments); n > 0 {
		last := g.segments[n-1]
		if g.current != nil && last.bytes < min(g.bound.BytesMax/segmentsMin, segmentBytesMax) &&
			g.now.Sub(last.begins) < segmentSpanMax {
			return nil
		}
		next.begins = max(next.begins, last.begins+1)
	}
	if err := g.close(); err != nil {
		return err
	}
	if g.current, err = create(pathOf(g.dir, next.begins, eventsSuffix)); err != nil {
		return err
	}
	g.segments = append(g.segments, next)
	syncDir(g.dir)
	return nil
}

// trim deletes the oldest segments until need more bytes fit in the bound and on the disk.
func (g *ring) trim(need, spare int64) error {
	if g.now == 0 {
		return nil // the directory may be another process's
	}
	held := totalBytes(g.segments)
	allowed := min(g.bound.BytesMax, held+spare)
	for len(g.segments) > 0 {
		expired := len(g.segments) > 1 && g.now.Sub(g.segments[1].begins) > g.bound.Retention
		if !expired && held+need <= allowed {
			return nil
		}
		if len(g.segments) == 1 {
			_ = g.close() // its content is given up
		}
		if err := remove(pathOf(g.dir, g.segments[0].begins, eventsSuffix)); err != nil {
			return err
		}
		held -= g.segments[0].bytes
		g.segments = g.segments[1:]
	}
	if need > allowed && g.bound.BytesMax > 0 {
		return errDiskFull
	}
	return nil
}

func (g *ring) sync() error {
	if !g.unsynced {
		return nil
	}
	g.unsynced = false
	return g.current.Sync()
}

func (g *ring) close() error {
	if g.current == nil {
		return nil
	}
	err := errors.Join(g.sync(), g.current.Close())
	g.current = nil
	return err
}

// scan calls visit for a segment's blocks from an offset on, until it returns false, and returns
// the offset after them. It skips damaged or unreadable data; the other blocks' positions reveal
// the gap.
func scan(dir string, segment file, offset int64, visit func(flight.Block) bool) int64 {
	f, err := os.Open(pathOf(dir, segment.begins, eventsSuffix))
	if err != nil {
		return segment.bytes
	}
	defer f.Close() //nolint:errcheck // only read
	window := make([]byte, 4096)
	for segment.bytes-offset >= flight.HeaderBytes {
		n, _ := f.ReadAt(window, offset) // short at the file's end
		if n < flight.HeaderBytes {
			break
		}
		if size := int64(flight.Size(window[:n])); size <= segment.bytes-offset {
			data := make([]byte, size)
			_, _ = f.ReadAt(data, offset) // the checksum decides
			if b, err := flight.Parse(data); err == nil {
				offset += size
				if !visit(b) {
					return offset
				}
				continue
			}
		}
		skip := bytes.Index(window[1:n], []byte(flight.Magic))
		if skip < 0 {
			skip = n - len(flight.Magic)
		}
		offset += int64(1 + skip)
	}
	return segment.bytes
}
