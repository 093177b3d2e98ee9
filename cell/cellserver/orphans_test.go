package cellserver

import (
	"encoding/binary"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// No more strays are kept than there may be, and the latest are.
func TestOrphanedLeasesAreBounded(t *testing.T) {
	s := newOrphanedLeases()
	lane := cell.Lane{Tenant: "acme", Class: cell.ClassBatch}
	id := func(i int) (id cell.JobID) {
		binary.BigEndian.PutUint64(id[:], uint64(i)) //nolint:gosec // above 0
		return id
	}
	const all = 2*orphanedLeasesMax + 7
	for i := range all {
		s.add(id(i), lane)
		s.add(id(i), lane)
	}
	if len(s.of) != orphanedLeasesMax || len(s.order) != orphanedLeasesMax {
		t.Errorf("%d and %d strays", len(s.of), len(s.order))
	}
	for i := range all {
		if _, known := s.of[id(i)]; known != (i >= all-orphanedLeasesMax) {
			t.Fatalf("stray %d: %v", i, known)
		}
	}
}
