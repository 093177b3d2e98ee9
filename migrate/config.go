package migrate

import "time"

// Config holds the settings shared by all migrations. A zero field selects its default.
type Config struct {
	// The largest replication lag at which a lane may be fenced.
	LagTimeMax    time.Duration // 500 ms
	LagBytesMax   int64         // 1 MB
	LagRecordsMax int64         // 1,000
	// ReadyTime is how long the gates must pass before the first fence.
	ReadyTime time.Duration // 1 s
	// GateTimeout is how long gates may fail without progress before the migration is held.
	GateTimeout time.Duration // 5 min
	// ShadowMax limits the wait for both digests to refer to the same change. The fence compares
	// them in any case.
	ShadowMax time.Duration // 10 s
	// UnreachableMax is how long a cell may be unreachable before the migration is held.
	UnreachableMax time.Duration // 30 s
	// LookEvery is the maximum age of an observation.
	LookEvery time.Duration // 1 s
	// FencesMax is how often a class may be unfenced for exceeding its pause before the migration
	// is held. After the nth time, the next fence waits for FenceDelay doubled n-1 times.
	FencesMax  uint32        // 3
	FenceDelay time.Duration // 5 s
	// CommitMax is the commit time (p99) of a cell's log above which nothing is fenced.
	CommitMax time.Duration // 1 s
	// WindowTime is how long a gate must fail during observation before the migration is reversed.
	WindowTime time.Duration // 10 s
	// StallTime is how long the target may grant nothing although jobs could start.
	StallTime time.Duration // 30 s
	// BaselineMax is how long a ready migration waits for the source's baseline statistics.
	BaselineMax time.Duration // 15 s
	// ErrorsMax is how many more attempts per thousand may fail at the target than at the source,
	// in both windows. It applies to windows with at least AttemptsMin attempts.
	ErrorsMax   int64 // 5
	AttemptsMin int64 // 20
	// StartPercentMax limits the target's p99 start latency as a percentage of the source's, and an
	// increase below StartSlack is ignored. RatePercentMin is the lowest grant rate as a percentage
	// of the source's. Both apply to windows with at least StartsMin starts.
	StartPercentMax int64         // 150
	StartSlack      time.Duration // 250 ms
	RatePercentMin  int64         // 80
	StartsMin       int64         // 100
	// ReadyMin is the smallest constant backlog at which the grant rate is attributed to the cell.
	// A few jobs may be waiting for an operation that no worker offers.
	ReadyMin int64 // 10
	// ReverseLagMax is the largest lag of the source at which a rollback is allowed.
	ReverseLagMax time.Duration // 30 s
	// WipeDelay is how long the source's data is kept after the migration was completed.
	WipeDelay time.Duration // 10 min
	// ProgressEvery is the shortest interval between progress checkpoints.
	ProgressEvery time.Duration // 1 s
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		LagTimeMax: 500 * time.Millisecond, LagBytesMax: 1_000_000, LagRecordsMax: 1000,
		ReadyTime: time.Second, GateTimeout: 5 * time.Minute, ShadowMax: 10 * time.Second,
		UnreachableMax: 30 * time.Second, LookEvery: time.Second,
		FencesMax: 3, FenceDelay: 5 * time.Second, CommitMax: time.Second,
		WindowTime: 10 * time.Second, StallTime: 30 * time.Second, ReverseLagMax: 30 * time.Second,
		BaselineMax: 15 * time.Second, ErrorsMax: 5, AttemptsMin: 20, StartPercentMax: 150,
		StartSlack: 250 * time.Millisecond, RatePercentMin: 80, StartsMin: 100, ReadyMin: 10,
		WipeDelay: 10 * time.Minute, ProgressEvery: time.Second,
	}
}

// WithDefaults returns c with the defaults in place of zeroes.
func (c Config) WithDefaults() Config {
	d := DefaultConfig()
	for _, f := range []struct{ have, def *time.Duration }{
		{&c.LagTimeMax, &d.LagTimeMax},
		{&c.ReadyTime, &d.ReadyTime},
		{&c.GateTimeout, &d.GateTimeout},
		{&c.ShadowMax, &d.ShadowMax},
		{&c.UnreachableMax, &d.UnreachableMax},
		{&c.LookEvery, &d.LookEvery},
		{&c.FenceDelay, &d.FenceDelay},
		{&c.CommitMax, &d.CommitMax},
		{&c.WindowTime, &d.WindowTime},
		{&c.StallTime, &d.StallTime},
		{&c.BaselineMax, &d.BaselineMax},
		{&c.StartSlack, &d.StartSlack},
		{&c.ReverseLagMax, &d.ReverseLagMax},
		{&c.WipeDelay, &d.WipeDelay},
		{&c.ProgressEvery, &d.ProgressEvery},
	} {
		if *f.have <= 0 {
			*f.have = *f.def
		}
	}
	for _, f := range []struct{ have, def *int64 }{
		{&c.LagBytesMax, &d.LagBytesMax},
		{&c.LagRecordsMax, &d.LagRecordsMax},
		{&c.ErrorsMax, &d.ErrorsMax},
		{&c.AttemptsMin, &d.AttemptsMin},
		{&c.StartPercentMax, &d.StartPercentMax},
		{&c.RatePercentMin, &d.RatePercentMin},
		{&c.StartsMin, &d.StartsMin},
		{&c.ReadyMin, &d.ReadyMin},
	} {
		if *f.have <= 0 {
			*f.have = *f.def
		}
	}
	if c.FencesMax == 0 {
		c.FencesMax = d.FencesMax
	}
	return c
}
