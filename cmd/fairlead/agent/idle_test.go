package agent

import "testing"

// Memory is released once after a burst: not during it, and not again while the process is idle.
func TestMemoryIsReleasedOnceIdle(t *testing.T) {
	var i idleness
	var total uint64
	for n, step := range []struct {
		allocated uint64
		want      bool
	}{
		{0, false},
		{releaseBytes, false},
		{idleBytes, false},
		{idleBytes - 1, true},
		{0, false},
		{releaseBytes / 2, false},
		{0, false},
		{releaseBytes / 2, false},
		{0, true},
	} {
		total += step.allocated
		if i.due(total) != step.want {
			t.Errorf("step %d: released is %v", n, !step.want)
		}
	}
}
