// Package headroom is the rule that isolates tenants from a flood without interrupting any job.
//
// A tenant floods once it has more jobs than there are slots, until its queue is empty. Floods
// leave free as many slots as the other tenants have recently needed at once, up to a quarter.
// Those tenants may use the free slots and go ahead of the floods up to their fair share, but the
// last slot is for tenants with at most two jobs.
//
// A slot is any unit that a running job holds: a worker's slot, or a unit of a concurrency budget.
//
// # How many slots stay free
//
// A flood refills every slot beyond the headroom. The part of the headroom that is in use therefore
// equals the net inflow of the other tenants: it rises by one when one of their jobs starts, and
// falls by one, down to zero, when any job ends. [Need] follows the upper range of that counter. It
// counts jobs and not seconds, so it works for any run time, and it learns before a flood begins.
//
// [Size] subtracts the slots that floods are about to release anyway (see [Gaps]), and adds a
// square-root margin. The caller applies the configured limit.
//
// # Who may use them
//
// [Pool.Standing] decides that from a tenant's size and its fair share, which is the number of
// slots that a flood of the same weight holds ([Backlogs.Share]). The number of slots that a tenant
// may hold this way falls gradually as its backlog grows, so one more job never costs it much.
//
// # Several pools
//
// Every input is a sum. To apply the rule to workers that several cells share, add up the cells'
// [Backlogs], and replay each cell's [Tally] into one [Need].
//
// Every function takes constant time. The package is pure and not safe for concurrent use.
package headroom
