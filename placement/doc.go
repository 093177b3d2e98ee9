// Package placement decides which cell each tenant belongs in and explains why. It also holds the
// arithmetic of shuffle sharding.
//
// All decisions are made on a [Snapshot], built once per pass. Start reading at [Snapshot.Place],
// which filters the cells (filter.go), scores the rest (score.go) and returns the best (rank.go).
// [Snapshot.Rebalance] plans worthwhile moves, [Snapshot.Evacuate] empties a cell,
// [Snapshot.Whales] finds tenants that are too large for the pool, and [Snapshot.Check] verifies
// that any one cell can be lost. None of them changes the snapshot: a plan of several decisions
// works on a copy, called a draft (draft.go). Callers supply the measurements and carry out the
// decisions, and the assignment record is authoritative.
//
// # Demand
//
// A tenant's demand ([Profile], [Meter]) is the maximum of its recent average, p95 and declared
// floor, for each resource and hour of the day. A cell's load is the hourly sum of its tenants'
// demand. Its peak hour counts, so tenants that peak together are kept apart.
//
// Peaks decide what fits. Balance rests on the usual load (usual.go): the number of tenants, and the
// average of their jobs a second and bytes. Slot time joins them where cells have their own workers.
//
// # Invariants
//
// No move fills a cell beyond its tested capacity, and the failure reserve leaves a way to place
// the tenants of any one lost cell. Past demand never keeps out a new tenant (newcomer.go).
//
// Decisions are deterministic and independent of input order: ties are broken by a hash of the
// names and then by the names, and amounts are integers. Only scores are floating-point. A planned
// move must have a gain, fit the budget and respect the cool-down.
//
// # Shuffle sharding
//
// [Deal] gives each tenant a shuffle shard, called a hand in this API: a small random subset of the
// workers or queues. A tenant that overloads its shard affects only the tenants that overlap with
// it, and few overlap completely. Shard counts are exact. Probabilities use only sums and products
// of positive float64 terms, so even tiny ones are accurate to twelve digits. They sum to one, a
// larger shard never makes zero overlap more likely, and another heavy tenant never makes being
// stuck less likely.
package placement
