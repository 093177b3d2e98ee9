// Package sched decides which ready job runs next in a cell.
//
// It decides which class may take a slot (the bulkheads), which tenant of that class goes next
// (package tree), and which of that tenant's jobs goes first. It enforces concurrency keys, running
// caps, start rates and budgets, so it also tracks every lease and its charge. It does not know
// about RPCs, the log or the wall clock. The caller reports ready jobs, finished leases and live
// slots, and asks for the next job of an offer set.
//
// The scheduler is a cache. All of its state derives from the cell's state, except the order within
// one round of the rotation, so its owner can discard and rebuild it at any time.
//
// # A job's path
//
// [Scheduler.Add] queues a job, and [Scheduler.Next] leases it at its estimated cost.
// [Scheduler.Finish] accounts for the attempt, and [Scheduler.Drop] frees its slot. A new leader
// loads the stored accounts with [Scheduler.Restore] and the running jobs with
// [Scheduler.AddLease].
//
// [Budgets], [Throttles], [Yields] and [Sharing] each add one feature to that path. [Query] answers
// questions.
//
// # Parts
//
// A scheduler consists of parts, which parts.go connects. A file's name begins with its part, and a
// part can reach only those above it in this list:
//
//   - core has the clock, the tenants, the workers and the bulkheads. Every part embeds it.
//   - store finds a job by its ID.
//   - rotation keeps a rotation for each rank.
//   - headroom measures demand and backlogs, and decides how many slots are held.
//   - budget tells what a job needs of its budgets, and whether that fits.
//   - gate finds the throttle or the tenant's own budget that blocks a job.
//   - wait measures waits and slot time. The method is in wait_accumulator.go.
//   - order picks a job within a lane, whose operations take turns.
//   - rank ranks the queues, and puts their lanes into the rotations.
//   - stall limits the operations that are stalled.
//   - waitlist orders the queues that wait for a budget. The rules are in waitlist_turn.go.
//   - queue holds the waiting jobs: a lane has a queue per operation, which holds key groups.
//   - upkeep recomputes what is stale, and continues deferred work.
//   - yield hands over the slots of jobs that stop at a checkpoint.
//   - lease grants, charges and measures a running job.
//   - dispatch picks a class, a tenant and a job.
//   - preempt picks the leases to revoke.
//   - bid describes the runnable jobs to the gateways.
//
// The exported methods and the invariant checks (check*.go) may use every part, and no part calls
// them. Other files hold only such methods, or plain data structures. Start with [Scheduler.Add] in
// scheduler.go and [Scheduler.Next] in dispatch.go.
//
// # Offer sets and shuffle shards
//
// A cell's workers may be divided into groups, and a tenant's policy may assign it a shuffle shard
// of them. Its jobs then run only on those groups, so jobs that crash or monopolize workers affect
// only that shard. Workers without a group run the jobs of tenants without a shard. A tenant's own
// workers are in no group.
//
// An offer set is a set of operations plus a group. At most [OffersMax] sets may have live workers,
// so a cell with 64 groups of identical workers is at the limit. A lane waits in the sets that
// match its operations and its shard. That match is computed when a queue is created or removed and
// when a shard changes, not on each poll. A shard limits where jobs run but not how many:
// bulkheads, shares and limits apply to the whole cell. Changing a shard does not move existing
// leases. A cell without groups skips all of this.
//
// # Suspended lanes
//
// A lane is suspended while it migrates out of or into the cell. Its jobs keep their positions, but
// are not granted and do not count as demand. Its leases are left alone.
//
// # Sidelined jobs
//
// Sidelined jobs wait in their tenant's overflow lane, and get only the slots that no other job
// wants. See dispatch_overflow.go.
//
// # Headroom
//
// Large tenants leave the floor to the others, and backlogs leave some slots free for bursts.
// Package headroom has the rule, and headroom.go applies it. Each offer set has up to six
// rotations: one for each rank (see rank.go and stall_limit.go), and one for the lanes that go
// ahead of floods. All but the main one are opened when they are first needed, and are filled
// incrementally.
//
// # Stalled operations
//
// An operation that hangs or floods for many tenants leaves the slots that the other operations
// normally use. Package stall has the rule, and stall.go applies it.
//
// # Budgets
//
// Each budget has a waitlist, which a job joins when its slot turn comes while the budget is
// exhausted. A cell without budgets skips all of this.
//
// # Waits
//
// Each grant includes a breakdown of the job's wait, whose parts sum exactly to the total.
//
// # Cost
//
// The cost of a decision does not grow with the number of tenants or their backlogs. A class with a
// full bulkhead is skipped with one comparison. A tenant without a runnable job for an offer set is
// not in that set's rotation. A tenant's next job is one of its queue heads. They are
// compared directly if the lane or the offer has few operations, and otherwise found through an
// index (see order_headindex.go).
//
// Within a queue, jobs with the same concurrency keys form a key group, which is blocked and woken
// as a unit. When a key has capacity again, only the first sleeping group of each operation is
// woken. A grant or release therefore costs O(log n) per operation that shares the key, regardless
// of how many jobs are blocked. Jobs with several keys can form chains, which one call follows only
// up to a limit (see queue_pending.go).
//
// Work that affects every tenant, such as opening an offer set, is spread over time (see
// upkeep_work.go). In a steady state, a job causes no allocation. A job in a long backlog takes
// about 75 bytes (see store_slab.go) and any other about 150. No call copies a backlog.
//
// # Invariants
//
//   - Every limit's usage equals the sum of the live leases.
//   - A lane is in the rotation of exactly those sets in its shard for which it has a runnable job.
//   - No job is both queued and leased. A job added before its last lease is dropped waits outside
//     its queue.
//   - A lease is dropped exactly once.
//   - Every condition that blocks a job ends through a call, or at the time that [Scheduler.Wake]
//     returns.
//
// [Scheduler.Check] verifies the invariants. A Scheduler is not safe for concurrent use.
package sched
