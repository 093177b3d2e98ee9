package config

import (
	"regexp"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// Outbox configures the relay that fairlead outbox runs.
type Outbox struct {
	// Database is the PostgreSQL connection string. Required. Its pool_max_conns parameter limits
	// the relay's connections.
	Database setting.Secret `mapstructure:"database"`
	// Table is the outbox table, as NAME or SCHEMA.NAME.
	Table string `mapstructure:"table"`
	// BatchSize limits the rows sent in one tenant's turn. A batch also ends at 512 KiB.
	BatchSize int `mapstructure:"batch-size" range:"1..500"`
	// Concurrency limits the tenants with a batch in flight. Others wait for their turn.
	Concurrency int `mapstructure:"concurrency" range:"2..1000"`
	// PollInterval is how often an idle relay looks for rows.
	PollInterval time.Duration `mapstructure:"poll-interval" range:"10ms..1h"`
	// PollIntervalMax limits how far the interval grows while polls are expensive for the database.
	PollIntervalMax time.Duration `mapstructure:"poll-interval-max" range:"0s..1h"`
	// GiveUpAfter is the age at which a row fails if a batch or job that it names is still missing.
	// 0 retries it forever.
	GiveUpAfter time.Duration `mapstructure:"give-up-after" range:"0s..365d"`
	// MetricsListen is the address that serves /metrics and /-/health, or off.
	MetricsListen string `mapstructure:"metrics-listen"`
	// ClaimTimeout is how long a dead relay's rows wait before another relay takes them. It can be
	// short, because sending a row twice is harmless.
	ClaimTimeout time.Duration `mapstructure:"claim-timeout" range:"100ms..1m"`
	// KeyWindow must not exceed the shortest idempotency window of any tenant. A row that has had
	// no response for 90% of this time becomes unknown.
	KeyWindow time.Duration `mapstructure:"key-window" range:"5m..365d"`
	// Retention is how long submitted rows are kept. 0 keeps them forever.
	Retention time.Duration `mapstructure:"retention" range:"0s..365d"`
	// LogLevel is the minimum log level: debug, info, warn or error.
	LogLevel string `mapstructure:"log-level"`
	// LogFormat is the log format: text or json.
	LogFormat string `mapstructure:"log-format"`
}

// DefaultOutbox returns the defaults.
func DefaultOutbox() Outbox {
	return Outbox{
		Table: "fairlead_outbox", BatchSize: 200, Concurrency: 128,
		PollInterval: 100 * time.Millisecond, ClaimTimeout: 10 * time.Second,
		PollIntervalMax: 2 * time.Second, GiveUpAfter: time.Hour, MetricsListen: "off",
		KeyWindow: 24 * time.Hour, Retention: 24 * time.Hour,
		LogLevel: setting.DefaultLogLevel, LogFormat: setting.DefaultLogFormat,
	}
}

// Validate returns all errors in the settings.
func (o Outbox) Validate() []setting.Fault {
	c := setting.Checker{Section: "outbox."}
	c.Ranges(o, DefaultOutbox())
	c.Log(o.LogLevel, o.LogFormat)
	// PostgreSQL truncates names at 63 bytes, and the index names add a suffix to the table's.
	c.RejectIf(!regexp.MustCompile(`^(\w{1,63}\.)?\w{1,50}$`).MatchString(o.Table), "table",
		"write NAME or SCHEMA.NAME, with at most 50 letters, digits and _ in the name",
		"is %.70q", o.Table)
	return c.Faults
}
