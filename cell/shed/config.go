package shed

import (
	"errors"
	"fmt"
	"time"
)

// Mode says whether a cell acts on overload.
type Mode string

// The modes.
const (
	Enforce Mode = "enforce"
	Observe Mode = "observe" // count what would be shed, and accept it
	Off     Mode = "off"
)

// Config says when a cell is overloaded. A threshold of 0 turns its signal off.
type Config struct {
	Mode Mode
	// After is how long overload lasts before anything is shed. Each step takes half as long.
	After time.Duration
	// LogWait is the threshold for the fastest of the recent writes.
	LogWait time.Duration
	// DiskMargin is the threshold for the bytes that are left until the disk counts as full.
	DiskMargin int64
	// MemoryPercent is the threshold for the live heap, and for the backlog, each of its bound.
	MemoryPercent int64
	// QueueAge is the threshold for how long most tenants' oldest jobs have waited for others.
	QueueAge time.Duration
	// CriticalRate is how many jobs a second count as critical for a tenant without a rate of its
	// own.
	CriticalRate int64
	// CriticalPercent of the backlog's room is for critical jobs alone.
	CriticalPercent int64
}

// DefaultConfig returns thresholds that a cell does not reach by being busy.
func DefaultConfig() Config {
	return Config{
		Mode: Enforce, After: 10 * time.Second,
		LogWait: time.Second, DiskMargin: 128 << 20, MemoryPercent: 90, QueueAge: 30 * time.Minute,
		CriticalRate: 1, CriticalPercent: 1,
	}
}

// CriticalPercentMax leaves half of the room that is kept for small tenants to them.
const CriticalPercentMax = 5

// Validate returns all faults of c together, and nil when there are none.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, name string, value any, want string) {
		if !ok {
			errs = append(errs, fmt.Errorf("%s is %v: give %s", name, value, want))
		}
	}
	check(c.Mode == Enforce || c.Mode == Observe || c.Mode == Off,
		"shedding", c.Mode, "enforce, observe or off")
	check(c.After >= Interval, "shed_after", c.After, "1s or more")
	check(c.LogWait >= 0, "shed_log_wait", c.LogWait, "0 or more")
	check(c.DiskMargin >= 0, "shed_disk_margin", c.DiskMargin, "0 or more")
	check(c.MemoryPercent >= 0 && c.MemoryPercent <= 100,
		"shed_memory_percent", c.MemoryPercent, "0 to 100")
	check(c.QueueAge >= 0, "shed_queue_age", c.QueueAge, "0 or more")
	check(c.CriticalRate >= 0, "critical_rate", c.CriticalRate, "0 or more")
	check(c.CriticalPercent >= 0 && c.CriticalPercent <= CriticalPercentMax,
		"critical_room_percent", c.CriticalPercent, "0 to 5")
	return errors.Join(errs...)
}
