package cell

import (
	"strings"
	"time"
)

// ConcurrencyKey limits how many of a tenant's jobs with the same key are leased at once, in both
// classes together. If jobs give different limits for one key, that of the last accepted job
// applies to all.
type ConcurrencyKey struct {
	Key string // 1 to IDBytesMax bytes
	Max int64  // 1 to ConcurrencyMax
}

// Limits of concurrency keys.
const (
	ConcurrencyKeysMax = 4       // keys per job
	ConcurrencyMax     = 100_000 // maximum of ConcurrencyKey.Max
)

// The prefixes of the concurrency keys that Fairlead adds to the jobs of a sequence, and of a
// schedule that forbids overlap.
const (
	SequenceKeyPrefix = "fairlead.sequence/"
	OverlapKeyPrefix  = "fairlead.schedule/"
)

// KeySpansClasses reports whether jobs of both classes may have the concurrency key. A sequence
// and a schedule each belong to one class.
func KeySpansClasses(key string) bool {
	return !strings.HasPrefix(key, SequenceKeyPrefix) && !strings.HasPrefix(key, OverlapKeyPrefix)
}

// SplitKeyWaitMax is how long jobs with a concurrency key wait for a migration to bring their
// tenant's classes together. After that, each cell enforces the key on its own, because a manual or
// held migration may last for hours.
const SplitKeyWaitMax = 5 * time.Minute
