package migrate

import "time"

// Hundreds of migrations can rest in their rollback windows at once. One whose record and data have
// not changed for quietAfter is quiet, and makes most of its calls only once in QuietEvery. It keeps
// watching the cell that serves the tenant, because a new job would be lost with that cell until it
// has been copied.
const (
	quietAfter = 10 * time.Second
	QuietEvery = 10 * time.Second
)

// Quiet reports whether a migration may poll less, given the time since the last change to its
// record or to the tenant's data.
func (r *Record) Quiet(unchanged time.Duration) bool {
	switch kind := r.HoldKind(); {
	case r.Lost != "" || unchanged < quietAfter:
		return false
	case kind != HoldNone:
		return !kind.transient() && kind != HoldGate // those holds end on an observation
	default:
		return r.State == CutOver || r.State == Draining
	}
}
