package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// JobLimits limit single jobs and the workers that run them.
type JobLimits struct {
	// PayloadBytesMax limits a job's payload, up to 1 MiB. Larger ones are rejected. The default
	// keeps log entries small.
	PayloadBytesMax setting.Size `mapstructure:"payload-bytes-max" role:"cell" cell:"Admit.PayloadBytesMax"`
	// ResultBytesMax limits a job's result, up to 1 MiB. With a larger one the job succeeds, but
	// has no result.
	ResultBytesMax setting.Size `mapstructure:"result-bytes-max" role:"cell" cell:"Admit.ResultBytesMax"`
	// ErrorBytesMax limits a job's error message. Longer ones are truncated.
	ErrorBytesMax setting.Size `mapstructure:"error-bytes-max" role:"cell" range:"1..64KiB" cell:"Leader.Limits.ErrorBytesMax"`
	// AttemptsDefault is the number of attempts for a job that sets none, up to 100.
	AttemptsDefault int `mapstructure:"attempts-default" role:"cell" cell:"Admit.AttemptsDefault"`
	// RetryDelayMin is the first retry backoff for a job that sets none.
	RetryDelayMin time.Duration `mapstructure:"retry-delay-min" role:"cell" cell:"Admit.RetryDelayMin"`
	// RetryDelayMax is the longest retry backoff for a job that sets none.
	RetryDelayMax time.Duration `mapstructure:"retry-delay-max" role:"cell" cell:"Admit.RetryDelayMax"`
	// ExecutionDefault is the attempt timeout for a job that sets none, up to 24 hours.
	ExecutionDefault time.Duration `mapstructure:"execution-default" role:"cell" cell:"Admit.ExecutionDefault"`
	// RetentionDefault is how long a finished job is kept if neither the job nor its tenant sets a
	// retention, up to 30 days.
	RetentionDefault time.Duration `mapstructure:"retention-default" role:"cell" cell:"Admit.RetentionDefault"`
	// FailedRetentionDefault is how long a failed or quarantined job is kept if neither the job nor
	// its tenant sets a retention, up to 30 days. The default outlasts a holiday. A value below
	// retention-default has no effect.
	FailedRetentionDefault time.Duration `mapstructure:"failed-retention-default" role:"cell" cell:"Admit.FailedRetentionDefault"`
	// TimeoutGrace is how long after its execution timeout the cell fails an attempt whose handler
	// has not returned, from 5 seconds to 1 hour.
	TimeoutGrace time.Duration `mapstructure:"timeout-grace" role:"cell" range:"5s..1h" cell:"Leader.TimeoutGrace"`
	// YieldAfter is how long a tenant waits below its share before the cell asks another tenant's
	// job to yield at a checkpoint. 0 means never.
	YieldAfter time.Duration `mapstructure:"yield-after" role:"cell" range:"0s..1h" cell:"Leader.YieldAfter"`
	// CheckpointRateMax limits the bytes of checkpoints per second that a tenant stores in one
	// class. Further ones are rejected, and the SDKs send them again.
	CheckpointRateMax setting.Size `mapstructure:"checkpoint-rate-max" role:"cell" cell:"Leader.CheckpointBytesPerSecond"`
	// LogBytesMax is how much of the end of an attempt's log is kept, up to 32 KiB. 0 turns logs
	// off.
	LogBytesMax setting.Size `mapstructure:"log-bytes-max" role:"cell" cell:"Leader.LogBytesMax"`
	// LogRateMax limits the bytes of logs per second that a tenant stores in one class. Further
	// logs are dropped, and their attempts say so.
	LogRateMax setting.Size `mapstructure:"log-rate-max" role:"cell" cell:"Leader.LogBytesPerSecond"`
	// CrashesMax is the number of workers that a job may crash while it runs alone, before it is
	// quarantined. A job runs alone once it has been lost twice.
	CrashesMax int `mapstructure:"crashes-max" role:"cell" range:"1..100" cell:"Leader.Limits.CrashesMax"`
	// ThrottleMax is how long after a job's first throttled attempt such attempts stay free. A
	// later deadline extends that. Then they count as failures. With 0 they always count.
	ThrottleMax time.Duration `mapstructure:"throttle-max" role:"cell" cell:"Leader.ThrottleMax"`
	// SessionsMax limits the workers connected to a cell. Further ones are rejected.
	SessionsMax int `mapstructure:"sessions-max" role:"cell" range:"1..1000000" cell:"Leader.SessionsMax"`
	// TenantSessionsMax limits the workers that use one tenant's API keys. Further ones are
	// rejected.
	TenantSessionsMax int `mapstructure:"tenant-sessions-max" role:"cell" range:"1..1000000" cell:"Leader.TenantSessionsMax"`
	// EntriesAheadMax limits the consecutive log entries that are prepared while the previous one
	// is being written, up to 1,000. The cell then waits for both. 0 disables pipelining.
	EntriesAheadMax int `mapstructure:"entries-ahead-max" role:"cell" range:"0..1000" cell:"Leader.EntriesAheadMax"`
	// OperationsMax limits the distinct operations among a lane's unfinished jobs, unless the
	// tenant has its own limit. A job with a further operation gets 429.
	OperationsMax int64 `mapstructure:"operations-max" role:"cell" range:"1..1000000" cell:"Leader.OperationsMax"`
}

func (j JobLimits) check(c *setting.Checker) {
	const reference = "store larger data elsewhere and pass a reference"
	setting.Within(c, "payload-bytes-max", j.PayloadBytesMax, 1, admit.PayloadBytesHard, reference)
	setting.Within(c, "result-bytes-max", j.ResultBytesMax, 1, admit.PayloadBytesHard, reference)
	setting.Within(c, "attempts-default", j.AttemptsDefault, 1, admit.AttemptsHard,
		"give a number in that range")
	setting.Within(c, "retry-delay-min", j.RetryDelayMin, 0, max(0, j.RetryDelayMax),
		"give at most retry-delay-max")
	setting.Within(c, "retry-delay-max", j.RetryDelayMax, 0, admit.DelayMax,
		"give a duration such as 1h")
	setting.Within(c, "execution-default", j.ExecutionDefault, admit.ExecutionMin,
		admit.ExecutionMax, "give a duration such as 1h")
	setting.Within(c, "retention-default", j.RetentionDefault, time.Second, admit.RetentionMax,
		"give a duration such as 7d")
	setting.Within(c, "failed-retention-default", j.FailedRetentionDefault, time.Second,
		admit.RetentionMax, "give a duration such as 14d")
	setting.Within(c, "checkpoint-rate-max", j.CheckpointRateMax, admit.CheckpointBytesMax, 1<<30,
		"give a size such as 2MiB")
	setting.Within(c, "log-bytes-max", j.LogBytesMax, 0, admit.LogBytesHard,
		"give a size such as 8KiB")
	setting.Within(c, "log-rate-max", j.LogRateMax, admit.LogBytesHard, 1<<30,
		"give a size such as 2MiB")
	setting.Within(c, "throttle-max", j.ThrottleMax, 0, admit.RetentionMax,
		"give a duration such as 24h")
}
