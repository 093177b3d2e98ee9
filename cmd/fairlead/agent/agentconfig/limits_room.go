package agentconfig

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// RoomLimits bound what a cell keeps. Every replica of a cell needs the same: whoever leads writes its own into the log.
type RoomLimits struct {
	// Memory is what the process may use, such as 2GiB. What a cell keeps follows from it. Default 0:
	// GOMEMLIMIT where it is set, or else 90 % of the cgroup's limit, or else half of the machine.
	Memory setting.Size `mapstructure:"memory" role:"cell,gateway,control"`
	// BacklogJobsMax bounds the jobs of a cell that have not ended. Tenants share the room: each may
	// hold a multiple of what is free. Default 2,000,000.
	BacklogJobsMax int64 `mapstructure:"backlog-jobs-max" role:"cell"`
	// BacklogBytesMax bounds what they take in memory: payloads, and about 1.5 KiB for each job.
	// Default 0: about 40 % of the memory.
	BacklogBytesMax setting.Size `mapstructure:"backlog-bytes-max" role:"cell"`
	// EndedJobsMax and EndedBytesMax bound the ended jobs that are kept of one lane; the oldest is dropped. Defaults 100,000 and 64 MiB.
	EndedJobsMax  int64        `mapstructure:"ended-jobs-max" role:"cell"`
	EndedBytesMax setting.Size `mapstructure:"ended-bytes-max" role:"cell"`
	// CellEndedBytesMax bounds those of all lanes together; the lane that keeps most loses its oldest.
	// Default 0: about 10 % of the memory.
	CellEndedBytesMax setting.Size `mapstructure:"cell-ended-bytes-max" role:"cell"`
	// KeyRecordsMax bounds the idempotency keys of a cell, at about 128 bytes each. Tenants share the
	// room as that of jobs. Default 0: as many as fit in about 8 % of the memory.
	KeyRecordsMax int64 `mapstructure:"key-records-max" role:"cell"`
	// KeyWindow is how long an idempotency key outlives its job's end. Default 24 h.
	KeyWindow time.Duration `mapstructure:"key-window" role:"cell"`
	// RetryKeyWindow is the same of keys that clients make themselves, only for repeating a submission
	// whose answer was lost. Default 3 min, which is also the least: the SDK repeats one for 2.5 min.
	RetryKeyWindow time.Duration `mapstructure:"retry-key-window" role:"cell"`
}

// keyWindowMax bounds how long a key can be kept after its job.
const keyWindowMax = 30 * 24 * time.Hour

// retryKeyWindowMin is what the SDK relies on.
const retryKeyWindowMin = 3 * time.Minute

// DefaultRoomLimits returns the defaults, which are those of the cell's engine where they do not follow from the memory.
func DefaultRoomLimits() RoomLimits {
	e := engine.DefaultLimits()
	return RoomLimits{
		BacklogJobsMax: e.LiveJobsMax, EndedJobsMax: e.FinishedJobsMax, EndedBytesMax: setting.Size(e.FinishedBytesMax), KeyWindow: e.KeyWindow,
		RetryKeyWindow: retryKeyWindowMin,
	}
}

// memoryMin is the least that a process can do its work in.
const memoryMin = 256 << 20

func (r RoomLimits) check(c *limitCheck) {
	const jobsMax, bytesMin, bytesMax = math.MaxInt32, 1 << 20, 1 << 40
	if r.Memory != 0 {
		within(c, "memory", r.Memory, memoryMin, bytesMax, "give a size such as 2GiB, or 0 for the machine's")
	}
	within(c, "backlog-jobs-max", r.BacklogJobsMax, 1, jobsMax, "give a number in that range")
	if r.BacklogBytesMax != 0 {
		within(c, "backlog-bytes-max", r.BacklogBytesMax, bytesMin, bytesMax, "give a size such as 4GiB, or 0 for a part of the memory")
	}
	within(c, "ended-jobs-max", r.EndedJobsMax, 1, jobsMax, "give a number in that range")
	within(c, "ended-bytes-max", r.EndedBytesMax, 1, bytesMax, "give a size such as 64MiB")
	if r.CellEndedBytesMax != 0 {
		within(c, "cell-ended-bytes-max", r.CellEndedBytesMax, bytesMin, bytesMax, "give a size such as 2GiB, or 0 for a part of the memory")
	}
	if r.KeyRecordsMax != 0 {
		within(c, "key-records-max", r.KeyRecordsMax, 1, jobsMax, "give a number in that range, or 0 for a part of the memory")
	}
	within(c, "retry-key-window", r.RetryKeyWindow, retryKeyWindowMin, keyWindowMax, "give a duration such as 3m")
	within(c, "key-window", r.KeyWindow, time.Minute, keyWindowMax, "give a duration such as 24h")
}
