package agentconfig

import (
	"os"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/control/backup/target"
)

// Backup configures the control plane's scheduled backups.
type Backup struct {
	// Target is the directory or bucket (s3://BUCKET/PREFIX?endpoint=URL) that receives backups. If
	// unset, none are scheduled. All control plane agents need the same one.
	Target string `mapstructure:"target"`
	// Interval is the time between backups.
	Interval time.Duration `mapstructure:"interval"`
	// KeepAll is how long every backup is kept, up to retention.
	KeepAll time.Duration `mapstructure:"keep-all"`
	// Retention is how long manual backups and the first complete one of each day are kept.
	Retention time.Duration `mapstructure:"retention"`
	// Rate limits the bytes per second that a backup reads from the cells.
	Rate setting.Size `mapstructure:"rate"`
}

// These are the limits of the backup settings.
const (
	backupIntervalMin  = time.Second
	backupRetentionMax = 10 * 365 * 24 * time.Hour
	backupRateMin      = setting.Size(1 << 20)
)

// DefaultBackup returns the defaults, which have no target.
func DefaultBackup() Backup {
	return Backup{
		Interval: 15 * time.Minute, KeepAll: 6 * time.Hour, Retention: 7 * 24 * time.Hour,
		Rate: 32 << 20,
	}
}

// validate returns the faults. elsewhere is true for an agent outside the control plane.
func (b Backup) validate(section string, elsewhere bool) []setting.Fault {
	var faults []setting.Fault
	section += "backup."
	if b.Target != "" && elsewhere {
		faults = append(faults, setting.Faultf(section+"target",
			"leave it out, or use the role control", "is set outside the control plane"))
	} else if _, err := target.Open(section+"target", b.Target, os.Getenv); b.Target != "" && err != nil {
		faults = append(faults, setting.FieldFault(err))
	}
	for _, d := range []struct {
		key          string
		value, least time.Duration
	}{
		{"interval", b.Interval, backupIntervalMin},
		{"keep-all", b.KeepAll, 0},
		{"retention", b.Retention, b.Interval},
	} {
		if d.value < d.least || d.value > backupRetentionMax {
			faults = append(faults, setting.Faultf(section+d.key, "give a duration in that range",
				"is %v, outside %v to ten years", d.value, d.least))
		}
	}
	if b.Rate < backupRateMin {
		faults = append(faults, setting.Faultf(section+"rate", "give a size such as 32MiB",
			"is %v, below %v", b.Rate, backupRateMin))
	}
	return faults
}
