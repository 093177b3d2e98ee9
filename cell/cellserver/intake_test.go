package cellserver

import (
	"testing"

	"github.com/google/uuid"

	"github.com/fairlead/fairlead/cell"
)

func TestJobIDs(t *testing.T) {
	const at = cell.Instant(1_800_000_000_123_456_789)
	seen := map[cell.JobID]bool{}
	for range 1000 {
		id := newJobID(at)
		u := uuid.UUID(id)
		sec, nsec := u.Time().UnixTime()
		if u.Version() != 7 || u.Variant() != uuid.RFC4122 || sec != 1_800_000_000 ||
			nsec/1e6 != 123 {
			t.Fatalf("%v: version %d, variant %v, time %d.%09d",
				id, u.Version(), u.Variant(), sec, nsec)
		}
		if seen[id] {
			t.Fatalf("%v twice", id)
		}
		seen[id] = true
	}
}
