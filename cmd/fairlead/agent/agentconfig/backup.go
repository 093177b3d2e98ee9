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
	Interval time.Duration `mapstructure:"interval" range:"1s..3650d"`
	// KeepAll is how long every backup is kept, up to retention.
	KeepAll time.Duration `mapstructure:"keep-all" range:"0s..3650d"`
	// Retention is how long manual backups and the first complete one of each day are kept.
	Retention time.Duration `mapstructure:"retention"`
	// Rate limits the bytes per second that a backup reads from the cells.
	Rate setting.Size `mapstructure:"rate"`
}

// These are the limits of the backup settings.
const (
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
	c := &setting.Checker{Section: section + "backup."}
	if b.Target != "" && elsewhere {
		c.Reject("target", "leave it out, or use the role control",
			"is set outside the control plane")
	} else if b.Target != "" {
		c.Parsed(target.Open("target", b.Target, os.Getenv))
	}
	setting.Within(c, "retention", b.Retention, b.Interval, backupRetentionMax,
		"give at least the interval")
	c.RejectIf(b.Rate < backupRateMin, "rate", "give a size such as 32MiB",
		"is %v, below %v", b.Rate, backupRateMin)
	return c.Faults
}
