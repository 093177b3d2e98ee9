package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// RecorderLimits bound the history on a cell's disk. At each bound the oldest records are deleted.
type RecorderLimits struct {
	// RecorderBytesMax bounds the flight recorder; 0 switches it off. Default 256 MiB: some
	// millions of jobs.
	RecorderBytesMax setting.Size `mapstructure:"recorder-bytes-max" role:"cell"`
	// RecorderRetention is how long it keeps events. Default 24 h.
	RecorderRetention time.Duration `mapstructure:"recorder-retention" role:"cell"`
	// CostBytesMax bounds the hourly sums behind cost reports; 0 switches them off. Default 1 GiB:
	// the whole retention for some 10,000 tenants that are active in every hour.
	CostBytesMax setting.Size `mapstructure:"cost-bytes-max" role:"cell"`
	// CostRetention is how many hours of them are kept. Default 62 days: last month stays whole
	// until this one ends.
	CostRetention time.Duration `mapstructure:"cost-retention" role:"cell"`
}

// DefaultRecorderLimits returns the defaults.
func DefaultRecorderLimits() RecorderLimits {
	return RecorderLimits{
		RecorderBytesMax: 256 << 20, RecorderRetention: 24 * time.Hour,
		CostBytesMax: 1 << 30, CostRetention: 62 * 24 * time.Hour,
	}
}

func (r RecorderLimits) check(c *limitCheck) {
	size := func(key string, v setting.Size) {
		if v != 0 {
			within(c, key, v, 4<<20, 64<<30, "give a size such as 256MiB, or 0 to switch it off")
		}
	}
	size("recorder-bytes-max", r.RecorderBytesMax)
	size("cost-bytes-max", r.CostBytesMax)
	const longest, remedy = 400 * 24 * time.Hour, "give a duration such as 7d"
	within(c, "recorder-retention", r.RecorderRetention, time.Hour, longest, remedy)
	within(c, "cost-retention", r.CostRetention, time.Hour, longest, remedy)
}
