package flight

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/fairlead/fairlead/cell"
)

// ErrDamaged is returned for bytes that are not a whole block.
var ErrDamaged = errors.New("flight recorder block is damaged or from a later version")

// A block's header has Magic, the checksum of all that follows, the block's size, and two
// positions. Numbers in it are little-endian.
const (
	// Magic begins every block, and has the format's version.
	Magic = "\xf1FR1"
	// HeaderBytes is the size of the header.
	HeaderBytes = 44

	checksumOffset, sizeOffset, fromOffset, toOffset = 4, 8, 12, 28

	// blockBytesMax keeps a damaged size from taking all memory. One log entry yields far less.
	blockBytesMax = 8 << 20
)

// Block has the events of the log entries after From, up to and including To.
type Block struct {
	From, To Position
	Bytes    []byte // the stored form, with the header

	sources []Source // in the order of their first use; nil in a block that was parsed
}

// Size returns the size that a block's header states, or 0 when b does not begin with a header.
func Size(b []byte) int {
	if len(b) < HeaderBytes || string(b[:len(Magic)]) != Magic {
		return 0
	}
	size := binary.LittleEndian.Uint32(b[sizeOffset:])
	if size < HeaderBytes || size > blockBytesMax {
		return 0
	}
	return int(size)
}

// Parse returns the block whose stored form is b, or ErrDamaged. The block refers to b.
func Parse(b []byte) (Block, error) {
	if len(b) == 0 || Size(b) != len(b) ||
		binary.LittleEndian.Uint32(b[checksumOffset:]) != crc32.ChecksumIEEE(b[sizeOffset:]) {
		return Block{}, ErrDamaged
	}
	return Block{From: position(b[fromOffset:]), To: position(b[toOffset:]), Bytes: b}, nil
}

func (b Block) writeHeader() {
	copy(b.Bytes, Magic)
	binary.LittleEndian.PutUint32(b.Bytes[sizeOffset:], uint32(len(b.Bytes)))
	putPosition(b.Bytes[fromOffset:], b.From)
	putPosition(b.Bytes[toOffset:], b.To)
	binary.LittleEndian.PutUint32(b.Bytes[checksumOffset:], crc32.ChecksumIEEE(b.Bytes[sizeOffset:]))
}

func position(b []byte) Position {
	return Position{binary.LittleEndian.Uint64(b), cell.Instant(binary.LittleEndian.Uint64(b[8:]))}
}

func putPosition(b []byte, p Position) {
	binary.LittleEndian.PutUint64(b, p.Index)
	binary.LittleEndian.PutUint64(b[8:], uint64(p.At))
}
