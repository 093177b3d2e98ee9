package engine_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/engine/enginetest"
)

// The snapshot check takes time in proportion to the state, so long scenarios get it only for their
// beginning.
const (
	checkedEntriesMax = 300
	checkedBytesMax   = 64 << 10
)

// applyChecked applies an entry, and checks that a snapshot in progress would not show it.
func applyChecked(t testing.TB, s *engine.State, index uint64, e *engine.Entry) engine.Applied {
	t.Helper()
	if index > checkedEntriesMax || s.Footprint().Disk > checkedBytesMax || s.InSnapshot() {
		return s.Apply(index, e)
	}

	var applied engine.Applied
	var err error
	if s.LetsGoEarly() { // a restored state would not, so the entry cannot be replayed
		_, err = enginetest.During(s, func() { applied = s.Apply(index, e) })
	} else {
		applied, err = enginetest.Apply(s, index, e, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return applied
}
