package agent

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// memoryBudget is the memory that the process may use, and the source of that figure.
type memoryBudget struct {
	bytes  int64
	source string
}

const (
	// cgroupPercent is the share of a cgroup's limit that is used. The rest is for memory that
	// counts toward the limit but that the Go runtime does not track, such as mapped files and
	// kernel buffers.
	cgroupPercent = 90
	// memoryFallback is the budget if the available memory cannot be determined.
	memoryFallback = 2 << 30
)

// These are the sources of a budget that was not set explicitly.
const (
	sourceMachine = "the machine"
	sourceCgroup  = "the cgroup"
)

// findMemory returns the configured budget, or else GOMEMLIMIT, or else the smaller of a share of
// the cgroup's limit and a share of the machine's memory.
func findMemory(l agentconfig.CapacityLimits) memoryBudget {
	if l.Memory > 0 {
		return memoryBudget{int64(l.Memory), "limits.memory"}
	}
	if os.Getenv("GOMEMLIMIT") != "" {
		if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
			return memoryBudget{limit, "GOMEMLIMIT"}
		}
	}

	found := memoryBudget{memoryFallback, "no limit found"}
	if machine, err := memlimit.FromSystem(); err == nil && machine > 0 {
		found = memoryBudget{machineShare(machine, l.MemoryPercent), sourceMachine}
	}
	if group, err := memlimit.FromCgroup(); err == nil && group > 0 {
		if b := percentOf(group, cgroupPercent); b < found.bytes || found.source != sourceMachine {
			return memoryBudget{b, sourceCgroup}
		}
	}
	return found
}

// machineShare returns a process's part of the machine's memory. percent is 0 if it is not set.
func machineShare(machine uint64, percent int64) int64 {
	if percent == 0 {
		return percentOf(machine, agentconfig.MemoryPercentDefault)
	}
	return max(agentconfig.MemoryMin, percentOf(machine, percent))
}

func percentOf(bytes uint64, percent int64) int64 {
	return int64(min(bytes, math.MaxInt64)/100) * percent
}

// tune manages the garbage collector until ctx ends, and then restores its settings. It collects as
// often as the budget requires, and otherwise as rarely as is efficient. The user's GOMEMLIMIT and
// GOGC are respected.
func (m memoryBudget) tune(ctx context.Context) {
	defer m.limit()()
	var releasing sync.WaitGroup
	releasing.Go(func() { releaseWhenIdle(ctx) })
	tuneGC(ctx)
	releasing.Wait()
}

// limit sets the runtime's memory limit unless GOMEMLIMIT is set. It returns a function that
// restores the previous limit.
func (m memoryBudget) limit() func() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	before := debug.SetMemoryLimit(m.bytes)
	return func() { debug.SetMemoryLimit(before) }
}

// status returns the use of the budget. Used is the memory that the runtime has obtained from the
// system and not released, which is the figure that it keeps below the limit.
func (m memoryBudget) status() replica.Memory {
	found := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(found)
	return replica.Memory{
		Used: int64(found[0].Value.Uint64() - found[1].Value.Uint64()), Budget: m.bytes, Source: m.source, //nolint:gosec // below 2^63
		Live: int64(found[2].Value.Uint64()),
	}
}

const (
	// decodingPercent of the whole budget is for requests that are being decoded.
	decodingPercent = 8
	// capacityMin is a cell's memory in the smallest process.
	capacityMin = 32 << 20
)

// cell returns the part of the budget from which a cell derives its limits.
func (m memoryBudget) cell() int64 { return max(capacityMin, m.bytes-m.decoding()) }

// DerivedLimit is an unset limit whose value is derived from the machine.
type DerivedLimit struct {
	Key    string // relative to agent.limits or dev.limits
	Bytes  int64  // either Bytes or Number is set
	Number int64
	From   string
}

// DerivedLimits returns the values on this machine of the limits that l leaves unset.
func DerivedLimits(l agentconfig.Limits) []DerivedLimit {
	m := findMemory(l.Capacity)
	part := func(percent int64) string { return fmt.Sprintf("%d%% of limits.memory", percent) }
	var all []DerivedLimit
	add := func(set setting.Size, d DerivedLimit) {
		if set == 0 {
			all = append(all, d)
		}
	}
	add(l.Capacity.Memory, DerivedLimit{Key: "memory", Bytes: m.bytes, From: m.origin(l.Capacity)})
	const shared = "the shared memory allowance; large payloads use the disk"
	capacity := leader.Capacity{MemoryBytes: m.cell()}
	limits := capacity.Allowances()
	add(l.Capacity.BacklogBytesMax, DerivedLimit{
		Key: "backlog-bytes-max", Bytes: limits.MemoryBytesMax, From: shared,
	})
	add(l.Capacity.CellEndedBytesMax, DerivedLimit{
		Key: "cell-ended-bytes-max", Bytes: limits.MemoryBytesMax, From: shared,
	})
	add(setting.Size(l.Capacity.KeyRecordsMax), DerivedLimit{
		Key: "key-records-max", Number: limits.LastingKeysMax(), From: "from the memory allowance",
	})
	add(l.Gateway.DecodingBytesMax, DerivedLimit{
		Key: "decoding-bytes-max", Bytes: m.decoding(), From: part(decodingPercent),
	})
	add(l.Gateway.LightRate, DerivedLimit{
		Key: "light-rate", Bytes: gateway.LightRateDefault(),
		From: "based on this machine's CPU cores; setting it turns light-latency off",
	})
	return all
}

// origin describes how the budget was derived from its source.
func (m memoryBudget) origin(l agentconfig.CapacityLimits) string {
	switch m.source {
	case sourceMachine:
		if m.bytes == agentconfig.MemoryMin {
			return "the minimum"
		}
		percent := cmp.Or(l.MemoryPercent, agentconfig.MemoryPercentDefault)
		return fmt.Sprintf("%d%% of this machine's", percent)
	case sourceCgroup:
		return fmt.Sprintf("%d%% of the cgroup's limit", cgroupPercent)
	default:
		return "from " + m.source
	}
}

// decoding returns the memory limit for requests that are being decoded.
func (m memoryBudget) decoding() int64 {
	return max(gateway.DecodingBytesMin, m.bytes/100*decodingPercent)
}
