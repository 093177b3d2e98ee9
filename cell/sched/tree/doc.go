// Package tree decides which tenant of a cell runs next. Each class has its own hierarchy of cell,
// organizations and tenants. Start with [Tree.Next] and [Tree.Charge].
//
// It owns every account that decides a turn: reservations, credits, limits and the rotations'
// deficits. It holds no jobs. The caller activates a lane (a tenant in a class) in an offer set
// while the lane has a runnable job for it. The tree reports which lane goes next, by which tier,
// and which lanes are blocked until when. It reads no clock: time is an argument, and starts with
// the first [Tree.Advance].
//
// # Tiers
//
// [Tree.Next] tries the tiers in this order:
//
//  1. Reserved: the tenant with the smallest tag R that is not ahead of the virtual time V.
//  2. Organization: the organization with the smallest R of its own that is not ahead of V, and
//     within it the next tenant in its rotation.
//  3. Credit: the tenant with the smallest due tag K among those with credit, unless it is the only
//     one waiting.
//  4. Shared: the next tenant by weight, level by level, using deficit round robin (package drr).
//
// Ties are broken by the IDs of the cell's direct children, then by tenant ID. Only lanes of the
// same class and offer set compete.
//
// Borrowed capacity does not spend the reservation, as with the ceilings of Linux's HTB. A tenant's
// share is its reservation plus a weighted part of the spare capacity. The tags are those of A.
// Gulati, A. Merchant and P. Varman, "mClock: Handling Throughput Variability for Hypervisor IO
// Scheduling" (OSDI 2010), section 3, adapted to costs that are estimates when they are charged.
//
// # Accounts
//
// A charge always applies to the limits, and otherwise only to the accounts of its tier. A
// settlement applies to the same accounts.
//
//   - Reserved: R of the tenant and of its organization.
//   - Organization: R of the organization, and the tenant's deficit within it.
//   - Credit: K and the bucket.
//   - Shared: the deficit at each level.
//
// Each charge advances R by cost / reservation. V advances with real time, but to at most two
// bursts after the smallest waiting R. Under scarcity V therefore runs slower and all reservations
// shrink in proportion, with no surge of catching up afterwards. A node that becomes runnable is
// owed at most one burst: R = max(R, V - burst). In detail:
//
//   - A new reservation starts with R = V, so a new tenant or a new tree has nothing to catch up
//     on.
//   - V is updated lazily: at each poll of its set, and before a node becomes runnable there.
//     Otherwise an idle cell would owe two bursts.
//   - Each offer set has its own V, because each falls behind real time by its own shortage of
//     servers. A node has an R in each set that it has used, and a charge advances all of them.
//     With a single R, service in a current set would cost a tenant its reservation for hours in a
//     lagging one. In a new set, a node starts as far ahead of V as in the set where it was last
//     charged.
//   - A refund moves R back, but for a waiting node not to more than two bursts behind V. Turning
//     back V would reduce all other reservations.
//   - While an organization is blocked, its lanes keep their tags, so that blocking takes constant
//     time. When it is unblocked, lanes more than one burst behind V count as one burst behind, in
//     their existing order.
//
// The limit's tag is L = max(L, now - burst) + cost / limit, for a dispatch and for later
// additions. A refund moves it back. The node is blocked while L is ahead of now, and [Tree.Wake]
// returns when that ends.
//
// The credit's tag is K = K + cost / extra. If K is more than a burst behind, it restarts from now,
// so a bucket always lasts exactly its balance / extra. A tenant that is less far behind catches
// up. The bucket does not refill while it is being spent. Refilling starts at K + burst, or at K
// once the bucket is empty, so that a tenant that spends continuously receives the whole refill.
//
// The caller decides the offer sets in which a tenant is active, from its operations and shuffle
// shard. When a shard changes, the tree only carries the lanes' debt over to the new sets.
//
// # Bounds
//
// A dispatch inspects or moves a constant number of nodes, plus one path in each heap that it
// changes: the organization's reservations, the class's reservations and the timers. [Tree.Touched]
// counts them. Blocking an organization takes one step per offer set with waiting lanes, regardless
// of their number. Advancing time unblocks the nodes that are due, which is amortized against the
// charges that blocked them. Nothing is allocated once the heaps have grown.
//
// A tenant takes 192 bytes, or about 225 with its map entry. Each lane that has had a job adds 144,
// and 176 more with a reservation or credit. A limit or credit adds 128. An organization takes 1
// KB, plus 1.5 KB for each class and set that its tenants use.
//
// # Invariants
//
// A lane is in a rotation exactly while it is active and blocked by neither its tenant's limit nor
// a [Tree.Hold]. An organization is in a rotation exactly while one of its lanes is and its own
// limit does not block it. V is at most two bursts after the smallest waiting R, and never goes
// back. Times and sums saturate instead of wrapping. [Tree.Check] verifies the invariants, and
// tests call it after every step.
//
// The package is pure and not safe for concurrent use.
package tree
