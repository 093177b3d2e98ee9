package replica

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/fairlead/fairlead/cell/history/recorder"
	"github.com/fairlead/fairlead/cell/leader"
)

var (
	// ErrStopping is returned to calls that a closing cell did not process.
	ErrStopping = errors.New("the cell is stopping: nothing was done, try again")
	// ErrNotLeading is returned to calls before Lead and after Close.
	ErrNotLeading = errors.New("the cell is not ready: nothing was done, try again")
	// errUnconfirmed fails calls that needed no log entry, if another replica may have led in the
	// meantime.
	errUnconfirmed = errors.New("another replica may have been the leader")
	// errEntryRejected fails the calls of a leader whose entry the state rejected. Their outcome is
	// unknown.
	errEntryRejected = errors.New("the state machine rejected the leader's entry")
)

// Proposal is an entry that has been proposed to the log.
type Proposal interface {
	// Done is closed when the entry has been applied or has failed.
	Done() <-chan struct{}
	// Wait returns a nil error if the entry was applied.
	Wait(ctx context.Context) (result any, index uint64, err error)
}

// Log is the cell's replicated log.
type Log interface {
	// Propose appends an entry. The caller must not change data afterwards.
	Propose(data []byte) Proposal
	// Position returns the last index, the last snapshot's, and the bytes logged since.
	Position() (index, snapshot uint64, bytes int64)
	// Verify returns nil if this replica still led at some time after the call began. Anything read
	// before the call was then up to date.
	Verify(ctx context.Context) error
	// RoundTrip returns the network's round trip to a majority of the replicas, or 0 if it is
	// unknown.
	RoundTrip() time.Duration
}

// Memory describes a process's memory use, its budget, and the source of that budget.
type Memory struct {
	Used, Budget int64 // bytes
	Live         int64 // the part of Used that the last garbage collection could not free
	Source       string
}

// Config configures a [Replica]. Fields without a default must be set.
type Config struct {
	// Leader configures the leader. Its limits also apply to a new state.
	Leader leader.Config
	// Yield is called between the steps of a long request. It sleeps for d, which may be 0, and
	// lets other tenants' requests run in the meantime. If Yield is nil, the request only sleeps.
	Yield func(ctx context.Context, d time.Duration)
	// Disk reports the space on the log's disk. It is nil if that is unknown.
	Disk func() (Disk, error)
	// StalledWrite returns how long a write to the log has been stalled, or 0. It may be nil.
	StalledWrite func() time.Duration
	// LeaderSilence returns how long ago this process last heard from a leader, or false if it never
	// has. It may be nil.
	LeaderSilence func() (time.Duration, bool)
	// DiskFreeMin is the number of free bytes below which submissions and retries are rejected.
	// Calls that finish work are still accepted. The default is 128 MiB.
	DiskFreeMin int64
	// Interrupted reports whether an error of the log has a passing cause, such as an election. It
	// may be nil.
	Interrupted func(error) bool
	// Recorder stores the cell's history. It may be nil. Its owner closes it.
	Recorder *recorder.Recorder
	// ReplicateSlots sends worker slot counts through the log, so that every replica records them.
	ReplicateSlots bool
	// Memory reports the process's memory use. It is nil if that is unknown.
	Memory func() Memory
	// Wall reads the machine's clock. The default is time.Now.
	Wall func() time.Time
	// DoubtsClock reports whether the other replicas' clocks disagree with this machine's. If they
	// do, a forward jump of the clock is not followed. DoubtsClock may be nil.
	DoubtsClock func() bool
	Logger      *slog.Logger
}

// DefaultConfig returns the default configuration.
func DefaultConfig() Config {
	return Config{
		Leader: leader.DefaultConfig(), Wall: time.Now, DiskFreeMin: DiskFreeMinDefault,
		Logger: slog.Default(),
	}
}
