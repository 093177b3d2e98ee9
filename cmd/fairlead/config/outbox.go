package config

import (
	"regexp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// Outbox says how fairlead outbox turns the rows of a table into jobs.
type Outbox struct {
	// Database is PostgreSQL's connection string. Required.
	Database setting.Secret `mapstructure:"database"`
	// Table is NAME or SCHEMA.NAME. Default fairlead_outbox.
	Table string `mapstructure:"table"`
	// BatchSize is how many rows a tenant may send in its turn. Default 200.
	BatchSize int `mapstructure:"batch-size"`
	// Concurrency is how many tenants may have a batch in flight. Default 128.
	Concurrency int `mapstructure:"concurrency"`
	// PollInterval is how often an idle relay looks for rows. Default 100 ms.
	PollInterval time.Duration `mapstructure:"poll-interval"`
	// ClaimTimeout is how long the rows of a relay that died wait for another. Default 10 s: sending
	// a row twice does no harm.
	ClaimTimeout time.Duration `mapstructure:"claim-timeout"`
	// KeyWindow is the shortest time for which any tenant's keys are kept. Default 24 h.
	KeyWindow time.Duration `mapstructure:"key-window"`
	// Retention is how long submitted rows are kept; 0 for ever. Default 24 h.
	Retention time.Duration `mapstructure:"retention"`
	// LogLevel is the least level that is logged. Default info.
	LogLevel string `mapstructure:"log-level"`
	// LogFormat is text or json. Default text.
	LogFormat string `mapstructure:"log-format"`
}

// DefaultOutbox returns the defaults.
func DefaultOutbox() Outbox {
	return Outbox{
		Table: "fairlead_outbox", BatchSize: 200, Concurrency: 128,
		PollInterval: 100 * time.Millisecond, ClaimTimeout: 10 * time.Second,
		KeyWindow: 24 * time.Hour, Retention: 24 * time.Hour,
		LogLevel: setting.DefaultLogLevel, LogFormat: setting.DefaultLogFormat,
	}
}

// Validate returns every fault of what is set.
func (o Outbox) Validate() []setting.Fault {
	const year = 365 * 24 * time.Hour
	faults := slices.Concat(
		outside("outbox.batch-size", o.BatchSize, 1, 500),
		outside("outbox.concurrency", o.Concurrency, 2, 1000),
		outside("outbox.poll-interval", o.PollInterval, 10*time.Millisecond, time.Hour),
		outside("outbox.claim-timeout", o.ClaimTimeout, 100*time.Millisecond, time.Minute),
		outside("outbox.key-window", o.KeyWindow, 5*time.Minute, year),
		outside("outbox.retention", o.Retention, 0, year),
		setting.ValidateLog("outbox", o.LogLevel, o.LogFormat),
	)
	// PostgreSQL cuts names at 63 bytes, and those of the indexes add to the table's.
	if !regexp.MustCompile(`^(\w{1,63}\.)?\w{1,50}$`).MatchString(o.Table) {
		faults = append(faults, setting.Faultf("outbox.table",
			"write NAME or SCHEMA.NAME, with at most 50 letters, digits and _ in the name",
			"is %.70q", o.Table))
	}
	return faults
}

func outside[T int | time.Duration](key string, value, least, most T) []setting.Fault {
	if value >= least && value <= most {
		return nil
	}
	return []setting.Fault{setting.Faultf(key, "leave it out for the default",
		"is %v, outside %v to %v", value, least, most)}
}
