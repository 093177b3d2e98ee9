package cellserver

import (
	"encoding/binary"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestJobIDs(t *testing.T) {
	const at = cell.Instant(1_800_000_000_123_456_789)
	seen := map[cell.JobID]bool{}
	for range 1000 {
		id := newJobID(at)
		// The fields of RFC 9562, section 5.7.
		millis, version, variant := binary.BigEndian.Uint64(id[:])>>16, id[6]>>4, id[8]>>6
		if version != 7 || variant != 0b10 || millis != 1_800_000_000_123 {
			t.Fatalf("%v: version %d, variant %b, time %d ms", id, version, variant, millis)
		}
		if seen[id] {
			t.Fatalf("%v twice", id)
		}
		seen[id] = true
	}
}
