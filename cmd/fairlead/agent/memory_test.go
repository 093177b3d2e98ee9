package agent

import (
	"math"
	"runtime/debug"
	"testing"
)

// The configuration takes precedence over GOMEMLIMIT, and GOMEMLIMIT over the available memory.
func TestMemoryBudget(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	if m := findMemory(0); m.bytes < 64<<20 || m.source == "GOMEMLIMIT" {
		t.Errorf("this machine gives %+v", m)
	}
	t.Setenv("GOMEMLIMIT", "3GiB")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(3 << 30)) // as the runtime does at its start
	if m := findMemory(0); m != (memoryBudget{3 << 30, "GOMEMLIMIT"}) {
		t.Errorf("GOMEMLIMIT gives %+v", m)
	}
	if m := findMemory(1 << 30); m != (memoryBudget{1 << 30, "limits.memory"}) {
		t.Errorf("the configuration gives %+v", m)
	}
}

// TestMemoryLimit checks that the runtime has the budget while the process runs, and not after, and
// that GOMEMLIMIT stays as it is.
func TestMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	for env, want := range map[string]int64{"": 7 << 30, "5GiB": math.MaxInt64} {
		t.Setenv("GOMEMLIMIT", env)
		undo := memoryBudget{bytes: 7 << 30}.limit()
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("with GOMEMLIMIT=%q the limit is %d, want %d", env, got, want)
		}
		undo()
		if debug.SetMemoryLimit(-1) != math.MaxInt64 {
			t.Errorf("with GOMEMLIMIT=%q the limit stays", env)
		}
	}
}
