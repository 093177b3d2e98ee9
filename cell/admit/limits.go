package admit

import (
	"errors"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Hard limits that configuration cannot raise.
const (
	// PayloadBytesHard is the maximum of PayloadBytesMax. Larger data belongs in a separate store,
	// with a reference in the payload.
	PayloadBytesHard = 1 << 20
	// CheckpointBytesMax limits a job's checkpoint.
	CheckpointBytesMax = 16 << 10
	// LogBytesHard is the highest limit on the log of an attempt.
	LogBytesHard = 32 << 10
	// DelayMax is the longest that a job can be delayed.
	DelayMax = 365 * 24 * time.Hour
	// AttemptsHard limits the attempts in a job's retry policy.
	AttemptsHard = 100
	// PriorityMax limits a job's head start, in seconds either way.
	PriorityMax = cell.PriorityMax
	// LabelsMax limits a job's labels.
	LabelsMax = 16
	// LabelNameBytesMax limits the name of a label.
	LabelNameBytesMax = 64
	// LabelValueBytesMax limits the value of a label.
	LabelValueBytesMax = 256
	// ContentTypeBytesMax limits the media type of a payload.
	ContentTypeBytesMax = 128
	// TraceparentBytesMax limits the trace context.
	TraceparentBytesMax = 128
	// BatchMax limits the jobs of one batch and the outcomes of one report.
	BatchMax = 500
	// PageMax limits the jobs on a page of a list.
	PageMax = 500
	// PageDefault is the default page size.
	PageDefault = 100
	// WaitMax limits a long poll.
	WaitMax = 60 * time.Second
	// WaitDefault is the default duration of a long poll.
	WaitDefault = 20 * time.Second
	// LeaseMin is the shortest lease duration that a worker can request.
	LeaseMin = 5 * time.Second
	// LeaseMax is the longest lease duration that a worker can request.
	LeaseMax = time.Hour
	// LeaseDefault is the default lease duration.
	LeaseDefault = 30 * time.Second
	// ExecutionMin is the shortest execution time-out.
	ExecutionMin = time.Second
	// ExecutionMax is the longest execution time-out.
	ExecutionMax = 24 * time.Hour
	// RetentionMax limits how long a finished job is kept.
	RetentionMax = 30 * 24 * time.Hour
	// SlotsMax limits the slots, and the prefetch, of one worker session.
	SlotsMax = 1000
)

// Limits holds the limits and defaults that a cell's operator can configure.
type Limits struct {
	// PayloadBytesMax limits a job's payload. Default 64 KiB, at most 1 MiB.
	PayloadBytesMax int
	// ResultBytesMax limits a result. Default 64 KiB, at most 1 MiB.
	ResultBytesMax int
	// AttemptsDefault is the attempt limit of a job that sets none. Default 25.
	AttemptsDefault int32
	// RetryDelayMin and RetryDelayMax are the back-off of a job that has none. Defaults 1 s and 1
	// h.
	RetryDelayMin, RetryDelayMax time.Duration
	// ExecutionDefault is the execution time-out of a job that has none. Default 1 h.
	ExecutionDefault time.Duration
	// RetentionDefault is how long a finished job is kept if it sets no retention. Default 24 h.
	RetentionDefault time.Duration
	// FailedRetentionDefault replaces a shorter RetentionDefault if the job fails or is
	// quarantined. Default 14 days, so that failures outlast a holiday.
	FailedRetentionDefault time.Duration
	// Retention is the tenant's own retention, or 0. A job that asks for more is capped and not
	// rejected, so that moving to a smaller plan breaks no application.
	Retention time.Duration
}

// DefaultLimits returns the defaults documented on the fields.
func DefaultLimits() Limits {
	return Limits{
		PayloadBytesMax: 64 << 10, ResultBytesMax: 64 << 10, AttemptsDefault: 25,
		RetryDelayMin: time.Second, RetryDelayMax: time.Hour, ExecutionDefault: time.Hour,
		RetentionDefault:       24 * time.Hour,
		FailedRetentionDefault: 14 * 24 * time.Hour,
	}
}

// Validate returns all errors in l joined together, or nil.
func (l Limits) Validate() error {
	var errs []error
	within := func(name string, v, lowest, highest int64) {
		if v < lowest || v > highest {
			errs = append(errs, fmt.Errorf("%s is %d, outside %d to %d", name, v, lowest, highest))
		}
	}
	within("payload_bytes_max", int64(l.PayloadBytesMax), 1, PayloadBytesHard)
	within("result_bytes_max", int64(l.ResultBytesMax), 1, PayloadBytesHard)
	within("attempts_default", int64(l.AttemptsDefault), 1, AttemptsHard)
	within("retry_delay_min", int64(l.RetryDelayMin), 0, int64(l.RetryDelayMax))
	within("retry_delay_max", int64(l.RetryDelayMax), 0, int64(DelayMax))
	within("execution_default", int64(l.ExecutionDefault), int64(ExecutionMin), int64(ExecutionMax))
	within("retention_default", int64(l.RetentionDefault), int64(time.Second), int64(RetentionMax))
	within("failed_retention_default", int64(l.FailedRetentionDefault), 0, int64(RetentionMax))
	return errors.Join(errs...)
}
