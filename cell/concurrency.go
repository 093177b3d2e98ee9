package cell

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
