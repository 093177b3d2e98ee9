package leader

const (
	// factBytes approximates the size of a fact in the log, excluding its payload.
	factBytes = 160
	// policyBytes is the size charged for a policy. Editing a plan produces one per tenant, and an
	// entry holds about 170. Fewer would mean more disk syncs, and more would hold the lock longer.
	policyBytes = 192
	// refusalBytes is the size charged for a submission that is not logged, since it takes time
	// too.
	refusalBytes = 40
)

// An entry is limited by the time that it takes, because the next caller waits that long. The unit
// is a byte of a small fact, which the leader checks and schedules and every replica applies. The
// bulk of a payload is only copied and written, so it counts for less.
const (
	// smallDataBytes is the size up to which a payload, result or checkpoint counts in full.
	smallDataBytes = 256
	// bulkDiscount is how many bytes of a large one count as one.
	bulkDiscount = 7
)

// dataCost returns what n opaque bytes count toward the limits of an entry.
func dataCost(n int) int {
	return max(min(n, smallDataBytes), n/bulkDiscount)
}
