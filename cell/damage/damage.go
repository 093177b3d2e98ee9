// Package damage confines the damage to a stored payload to that payload.
//
// Log entries and snapshots are verified as a whole, by CRC32C. A damaged payload is replaced by a
// marker that has the original's size and CRC32C. A CRC depends on a part of its input only through
// those two, so every enclosing checksum holds again if, and only if, nothing else is damaged. The
// marker then passes through snapshots, backups and migrations like any payload, and is recognized
// when its job is about to run.
package damage

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
)

// markerPrefix is part of the stored format.
const markerPrefix = "\x00\xffFairlead: this payload was damaged on disk\xff\x00"

// MarkerBytesMin is the size of the smallest payload that a marker can replace.
const MarkerBytesMin = len(markerPrefix) + crc32.Size

// Span is the place and the CRC32C of a payload.
type Span struct {
	Offset         int64
	Size, Checksum uint32
}

// Checksum returns the CRC32C of data.
func Checksum(data []byte) uint32 {
	return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
}

// Mark overwrites a payload of at least MarkerBytesMin with a marker that has the given checksum.
func Mark(payload []byte, checksum uint32) {
	clear(payload)
	copy(payload, markerPrefix)

	// Run the CRC's register backwards over the last four bytes, to find what they must be.
	const topBit = 1 << 31
	register := ^checksum
	for range 8 * crc32.Size {
		if register&topBit != 0 {
			register = (register^crc32.Castagnoli)<<1 | 1
		} else {
			register <<= 1
		}
	}

	end := len(payload) - crc32.Size
	binary.LittleEndian.PutUint32(payload[end:], register^^Checksum(payload[:end]))
}

// Marked reports whether a payload is exactly what Mark writes. A caller's payload for which that
// is true must be escaped before it is stored.
func Marked(payload []byte) bool {
	if len(payload) < MarkerBytesMin || !bytes.HasPrefix(payload, []byte(markerPrefix)) {
		return false
	}
	filler := payload[len(markerPrefix) : len(payload)-crc32.Size]
	return len(bytes.TrimLeft(filler, "\x00")) == 0
}
