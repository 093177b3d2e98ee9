package agent

import (
	"math"
	"runtime/debug"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
)

// The configuration takes precedence over GOMEMLIMIT, and GOMEMLIMIT over the available memory.
func TestMemoryBudget(t *testing.T) {
	var limits agentconfig.CapacityLimits
	t.Setenv("GOMEMLIMIT", "")
	if m := findMemory(limits); m.bytes < 64<<20 || m.source == "GOMEMLIMIT" {
		t.Errorf("this machine gives %+v", m)
	}
	t.Setenv("GOMEMLIMIT", "3GiB")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(3 << 30)) // as the runtime does at its start
	if m := findMemory(limits); m != (memoryBudget{3 << 30, "GOMEMLIMIT"}) {
		t.Errorf("GOMEMLIMIT gives %+v", m)
	}
	limits.Memory = 1 << 30
	if m := findMemory(limits); m != (memoryBudget{1 << 30, "limits.memory"}) {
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

func TestMachineShare(t *testing.T) {
	const machine = 10_000 << 20
	for percent, want := range map[int64]int64{0: 5000 << 20, 16: 1600 << 20, 1: 256 << 20} {
		if got := machineShare(machine, percent); got != want {
			t.Errorf("a memory-percent of %d gives %d bytes, want %d", percent, got, want)
		}
	}
}
