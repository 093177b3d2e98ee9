package fleet

import "time"

// The limits on what a floating worker offers, in an Assign or in a shared Lease.
const (
	WorkerOperationsMax = 2000
	WorkerLabelsMax     = 64
)

// Config configures a [Fleet]. All fields must be positive.
type Config struct {
	// Interval is the time between a worker's calls. Every other duration is a multiple of it.
	// Default 10 s.
	Interval time.Duration
	// MovesPercent limits the busy workers of a pool that move in six intervals. Three may always
	// move, and so may those that bring protected slots or follow a migration. Default 10.
	MovesPercent int
	// ReplacePercent limits the workers that a cell receives in six intervals after it has lost
	// some, relative to the number it had. It may always receive one. Default 25.
	ReplacePercent int
	// WorkersMax limits the floating workers. Further workers are rejected. Default 100,000.
	WorkersMax int
	// PoolsMax limits the distinct combinations of operations, classes and labels. Workers with
	// another one are rejected. Default 256.
	PoolsMax int
}

// DefaultConfig returns the defaults documented on each field.
func DefaultConfig() Config {
	return Config{
		Interval: 10 * time.Second, MovesPercent: 10, ReplacePercent: 25,
		WorkersMax: 100_000, PoolsMax: 256,
	}
}

// Tick returns the time between two calls of [Fleet.Update].
func (c Config) Tick() time.Duration { return c.Interval / 5 }

// patience is how long a shortage must last before a worker moves. It is also a worker's turn in a
// rotation, and how long a new leader listens before it moves any.
func (c Config) patience() time.Duration { return 2 * c.Interval }

// lostAfter is the silence after which a worker counts as lost. It tolerates one failed call.
func (c Config) lostAfter() time.Duration { return c.Interval * 5 / 2 }

// window is the period of the limits on moves and replacements.
func (c Config) window() time.Duration { return 6 * c.Interval }

// distrust is how long after heavy losses a cell takes other cells' busy workers only within
// ReplacePercent. A job that kills workers may be waiting behind the backlog that it caused.
func (c Config) distrust() time.Duration { return 10 * c.window() }
