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
// # Files
//
// Start with [Scheduler.Add] in scheduler.go and [Scheduler.Next] in next.go.
//
//   - Core: scheduler.go, next*.go, grant.go, finish.go, restore.go, parts.go, config.go,
//     policy.go, tenant.go and account.go.
//   - Waiting jobs: a lane (lane.go) has a queue per operation (siblings.go), which holds key
//     groups (keygroup.go) of jobs (item.go, priority.go). Its operations take turns
//     (operationturns.go), within the rules of precedence*.go.
//   - Blocking: key.go and pending.go (concurrency keys), caps.go, pause.go, suspend.go and
//     restriction.go.
//   - Workers and leases: offer.go, workerpool.go, shuffleshard.go and lease.go.
//   - Classes: bulkhead.go, nominal.go, lending.go, preempt.go and overflow.go.
//   - Headroom: headroom*.go, rank.go, runtime.go, prefetch.go, presence.go and backlog.go.
//   - Stalled operations: stall*.go.
//   - Yielding at checkpoints: yield.go and yield_plan.go.
//   - Budgets: budget*.go. The rules are in budget_dispatch.go. Budgets that are not shared are in
//     gate*.go. Cells that charge for a resource use turncost.go.
//   - Providers that reject jobs: throttle.go. Listing and ending automatic pauses: stop.go.
//   - Measurement: wait*.go and slottime.go. The method is in wait_accumulator.go.
//   - Queries: explain.go, status.go, use.go, position.go, front.go, queues.go, obstructed.go,
//     forecast.go and outlook.go.
//   - Data structures: index.go, headindex.go, heap.go, slabstore.go and workbudget.go.
//   - Invariant checks: check*.go.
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
// wants. See overflow.go.
//
// # Headroom
//
// Large tenants leave the floor to the others, and backlogs leave some slots free for bursts.
// Package headroom has the rule, and headroom.go applies it. Each offer set has up to six
// rotations: one for each rank (see rank.go and stall_limit.go), and one for the lanes that go ahead of
// floods. All but the main one are opened when they are first needed, and are filled incrementally.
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
// index (see headindex.go).
//
// Within a queue, jobs with the same concurrency keys form a key group, which is blocked and woken
// as a unit. When a key has capacity again, only the first sleeping group of each operation is
// woken. A grant or release therefore costs O(log n) per operation that shares the key, regardless
// of how many jobs are blocked. Jobs with several keys can form chains, which one call follows only
// up to a limit (see pending.go).
//
// Work that affects every tenant, such as opening an offer set, is spread over time (see
// workbudget.go). In a steady state, a job causes no allocation. A job in a long backlog takes
// about 75 bytes (see slabstore.go) and any other about 150. No call copies a backlog.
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
