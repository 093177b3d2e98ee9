package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// OverloadLimits configure load shedding. All but the last are the fields of [shed.Config].
type OverloadLimits struct {
	// Shedding is the load shedding mode. The value observe only counts the jobs that would be
	// rejected, and off disables shedding.
	Shedding string `mapstructure:"shedding" role:"cell" cell:"Leader.Shed.Mode"`
	// ShedAfter is how long an overload must last before shedding starts. The level then rises
	// after each half of this time.
	ShedAfter time.Duration `mapstructure:"shed-after" role:"cell" cell:"Leader.Shed.After"`
	// ShedLogWait is the log write latency that counts as overload. 0 disables this signal.
	ShedLogWait time.Duration `mapstructure:"shed-log-wait" role:"cell" range:"0s..1m" cell:"Leader.Shed.LogWait"`
	// ShedDiskMargin is the free space above disk-free-min below which the cell is overloaded. 0
	// disables this signal.
	ShedDiskMargin setting.Size `mapstructure:"shed-disk-margin" role:"cell" range:"0..1024TiB" cell:"Leader.Shed.DiskMargin"`
	// ShedMemoryPercent is the percentage of the memory or backlog limit that counts as overload. 0
	// disables this signal.
	ShedMemoryPercent int64 `mapstructure:"shed-memory-percent" role:"cell" range:"0..100" cell:"Leader.Shed.MemoryPercent"`
	// ShedQueueAge is the wait for slots that counts as overload when most tenants reach it. 0
	// disables this signal.
	ShedQueueAge time.Duration `mapstructure:"shed-queue-age" role:"cell" range:"0s..30d" cell:"Leader.Shed.QueueAge"`
	// CriticalRate limits the jobs per second that a tenant may mark as critical, unless it has its
	// own limit. The burst is ten seconds' worth. Further jobs get the rank of their class.
	CriticalRate int64 `mapstructure:"critical-rate" role:"cell" range:"0..1000000000" cell:"Leader.Shed.CriticalRate"`
	// CriticalRoomPercent is the percentage of the backlog limit that is reserved for critical
	// jobs.
	CriticalRoomPercent int64 `mapstructure:"critical-room-percent" role:"cell" cell:"Leader.Shed.CriticalPercent"`
	// SidelineJobsMax limits a lane's overflow queue, unless the tenant has its own limit. Further
	// jobs get 429.
	SidelineJobsMax int64 `mapstructure:"sideline-jobs-max" role:"cell" range:"1..1000000000" cell:"Leader.SidelineJobsMax"`
}

func (o OverloadLimits) check(c *setting.Checker) {
	modes := []string{string(shed.Enforce), string(shed.Observe), string(shed.Off)}
	c.OneOf("shedding", o.Shedding, modes)
	setting.Within(c, "shed-after", o.ShedAfter, shed.Interval, time.Hour,
		"give a duration such as 10s")
	setting.Within(c, "critical-room-percent", o.CriticalRoomPercent, 0, shed.CriticalPercentMax,
		"give a number such as 1")
}
