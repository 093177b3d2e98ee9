package leader

import (
	"errors"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/shed"
)

// Config is what a Leader is made with.
type Config struct {
	// Level is the feature level, which [Leader.RaiseLevel] raises later: what came with a level is sealed from that level on only. Default 1.
	Level int
	Sched sched.Config
	// Measure says what the leader measures.
	Measure measure.Config
	// Shed says when the cell is overloaded.
	Shed shed.Config
	// SidelineJobsMax bounds each lower lane of a tenant without a bound of its own. Default 100,000.
	SidelineJobsMax int64
	// OperationsMax bounds the different operations of a lane's live jobs, for a tenant without a
	// bound of its own. Default 4,096, which is all that a cell's workers can offer at one time.
	OperationsMax int64
	// Links bound batches and callbacks.
	Links LinkLimits
	// Costing turns what attempts took into what they are charged. Default slot time. Where cost is of a resource, how long an attempt runs says
	// nothing of what it will have cost: give Sched.OverrunMin as 0 then, as cell/policy does.
	Costing cell.Costing
	// Zones finds the time zones of quotas. Without it all are UTC.
	Zones admit.Zones
	// Limits are logged when the state has others, so that every replica bounds by the same. Default engine.DefaultLimits.
	Limits engine.Limits
	// JobOverheadBytes is what a waiting job takes in memory beyond what it is counted for: its records in the state, the scheduler and their
	// indexes. It is added where lanes share Limits.LiveBytesMax, which so bounds memory. Default 1,000.
	JobOverheadBytes int64
	// EntryBytesMax is about how large an entry may get, so that a bulk of submissions does not hold up what comes behind it. Default
	// 32 KiB: what is small waits for an entry or two, each of a few milliseconds on a busy
	// machine.
	EntryBytesMax int
	// EntryBytesAloneMax stands in its place while one tenant is alone. It saves syncs, and delays
	// only the first call of another. Default 96 KiB.
	EntryBytesAloneMax int
	// CallBytesPerEntry is how much of it one call may fill while others wait. Default 8 KiB.
	CallBytesPerEntry int
	// GrantsPerEntryMax bounds the grants of one entry. While one tenant is alone, each outcome that
	// the entry answers permits one more, up to eight times as many in all. Default 64.
	GrantsPerEntryMax int
	// EntriesAheadMax bounds the entries in a row that are sealed while another is in flight. Leases
	// expire, and overruns are charged, between two such rows. 0 turns the pipeline off. Default 15.
	EntriesAheadMax int
	// AnswerBytesMax bounds the payloads that one answer carries to a worker. Default 2 MiB.
	AnswerBytesMax int64
	// SessionsMax bounds the worker sessions; a poll of one more is refused. Default 10,000.
	SessionsMax int
	// TenantSessionsMax bounds those of one tenant's own workers, so that no tenant takes every place. Default 200.
	TenantSessionsMax int
	// RoomMax bounds what one session may hold; a poll that says more is taken at it. Default 10,000.
	RoomMax int64
	// SessionGrace is how long a session without a poll and without leases counts as live after it was heard of. Default 15 s.
	SessionGrace time.Duration
	// PauseMin is how late a tick must come for the leader to conclude that it stood still, and to give every lease a full grace. Default
	// 5 s.
	PauseMin time.Duration
	// RetryKeyWindow is how long a key outlives its job's end that is only for repeating the submission. Default 3 min: the SDK repeats one for
	// two and a half at most.
	RetryKeyWindow time.Duration
	// RetryShare is how many retries each fresh job earns its lane. While anybody waits, retries beyond that back off as long as they
	// might, RetryHold at least. Defaults 0.2 and 30 s.
	RetryShare float64
	RetryHold  time.Duration
}

// DefaultConfig returns the defaults that the fields' comments name.
func DefaultConfig() Config {
	return Config{
		Level:            cell.Level1,
		Sched:            sched.DefaultConfig(),
		Measure:          measure.DefaultConfig(),
		Shed:             shed.DefaultConfig(),
		SidelineJobsMax:  100_000,
		OperationsMax:    sched.OffersMax * sched.OperationsMax,
		Limits:           engine.DefaultLimits(),
		JobOverheadBytes: 1000,
		EntryBytesMax:    32 << 10, CallBytesPerEntry: 8 << 10, GrantsPerEntryMax: 64, AnswerBytesMax: 2 << 20,
		EntriesAheadMax: 15, EntryBytesAloneMax: 96 << 10,
		SessionsMax: 10_000, TenantSessionsMax: 200, RoomMax: 10_000,
		SessionGrace: 15 * time.Second, PauseMin: 5 * time.Second,
		RetryKeyWindow: 3 * time.Minute,
		RetryShare:     0.2, RetryHold: 30 * time.Second,
	}
}

// Validate returns all faults of c together, and nil when there are none.
func (c Config) Validate() error {
	var errs []error
	positive := func(name string, v int64) {
		if v <= 0 {
			errs = append(errs, fmt.Errorf("%s is %d: it must be above 0", name, v))
		}
	}
	positive("level", int64(c.Level))
	positive("entry_bytes_max", int64(c.EntryBytesMax))
	positive("entry_bytes_alone_max", int64(c.EntryBytesAloneMax))
	positive("call_bytes_per_entry", int64(c.CallBytesPerEntry))
	positive("grants_per_entry_max", int64(c.GrantsPerEntryMax))
	positive("answer_bytes_max", c.AnswerBytesMax)
	positive("sessions_max", int64(c.SessionsMax))
	positive("tenant_sessions_max", int64(c.TenantSessionsMax))
	positive("room_max", c.RoomMax)
	positive("session_grace", int64(c.SessionGrace))
	positive("pause_min", int64(c.PauseMin))
	positive("retry_key_window", int64(c.RetryKeyWindow))
	positive("retry_hold", int64(c.RetryHold))
	if c.JobOverheadBytes < 0 {
		errs = append(errs, fmt.Errorf("job_overhead_bytes is %d: it must not be below 0", c.JobOverheadBytes))
	}
	if c.EntriesAheadMax < 0 {
		errs = append(errs, fmt.Errorf("entries_ahead_max is %d: give 0 or more", c.EntriesAheadMax))
	}
	if c.RetryShare < 0 || c.RetryShare > 1 {
		errs = append(errs, fmt.Errorf("retry_share is %v: give 0 to 1", c.RetryShare))
	}
	positive("sideline_jobs_max", c.SidelineJobsMax)
	positive("operations_max", c.OperationsMax)
	errs = append(errs, c.Measure.Validate(), c.Shed.Validate())
	return errors.Join(errors.Join(errs...), c.Sched.Validate(), c.Costing.Validate("cost"), c.Limits.Validate())
}
