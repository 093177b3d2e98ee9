package agentconfig

import "github.com/fairlead/fairlead/cmd/fairlead/config/setting"

// DiskLimits keep room on the disk of a log.
type DiskLimits struct {
	// DiskFreeMin is how much must be free on the disk of a cell's log for new jobs to be taken, beside
	// what the log sets aside for its own next files. Below it submissions are refused with 503, and
	// outcomes are taken. Default 128 MiB: for what else grows on that disk.
	DiskFreeMin setting.Size `mapstructure:"disk-free-min" role:"cell"`
}

// diskFreeMinMax is more than any disk is asked to keep.
const diskFreeMinMax = 1 << 50

// DefaultDiskLimits returns the defaults.
func DefaultDiskLimits() DiskLimits { return DiskLimits{DiskFreeMin: 128 << 20} }

func (d DiskLimits) check(c *limitCheck) {
	within(c, "disk-free-min", d.DiskFreeMin, 0, diskFreeMinMax, "give a size such as 1GiB")
}
