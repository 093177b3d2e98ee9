// Package fairness tests the scheduler independently, with properties over random workloads and
// scripts of bugs that users of other job platforms reported. The tests are written from the
// scheduler's rules, not its code, and keep their own counts. The package contains only tests.
//
// # Properties
//
// A virtual clock drives either cell/sched alone (world) or a cell's leader, state and log codec
// (rig). Each property runs on a fixed set of workloads for about a second.
// FAIRLEAD_FAIRNESS_CASES selects a number of new workloads instead.
//
//   - Long-run shares equal the planner's, within 0.5% or one turn: TestSharesEqualPlan,
//     TestFigureD, TestEditsApplyToTheBacklog.
//   - Backlogged flows stay within 2Q + Maxi/wi + Maxj/wj at each level: TestPairsStayClose.
//   - Every wait is bounded: TestQuietTenantWaitIsBounded.
//   - A slot is idle only because of a cap, a limit or headroom: TestNoSlotIdles,
//     TestSlotsAreHeldBackAndLent.
//   - Reservations are delivered over any interval: TestReservationsAreDelivered.
//   - A class regains its slots within the longest borrowed job, or by preemption:
//     TestClassReclaimsItsSlots.
//   - A preempted class keeps its share and its tenants' reservations:
//     TestVictimsKeepTheirReservation.
//   - Credit is limited by its bucket, and a lone tenant uses none: TestCredit*.
//   - Spreading jobs over concurrency keys, operations, priorities or offer sets gains nothing:
//     TestSpreadingGainsNothing.
//   - A wrong declared cost gains nothing, and a newcomer starves no tenant: TestSayingLess*,
//     TestANewcomer*.
//   - The counted leases always equal the running jobs: world.held, rig.look.
//   - Every explanation has the right reason, numbers and wake-up time: TestReasonsAreTrue.
//   - Reapplying a policy changes nothing, and an edit reaches waiting jobs: TestTheSameAgain*,
//     TestEditsReach*, restart.txt.
//   - Policies, organizations, slots, offers, worker groups and shuffle shards may change at any
//     time: TestAnythingMayChange, TestShardsMayChange.
//   - A tenant that crashes workers reaches only its shuffle shard: TestPoisonStaysInItsShard,
//     TestShardsOfTwoOfEight.
//   - The simulator and a real cell dispatch alike: TestOneTraceTwoDrivers.
//
// The tree below the scheduler has its own naive model: TestTreeEqualsNaive in cell/sched/tree.
//
// # Scenarios
//
// Each script in testdata covers a kind of bug, so other numbers and names must give the same
// result. A line of prose before each case describes the report.
//
//   - starvation.txt: floods, weights, late joiners, long jobs beside short ones, blocked queue
//     heads, retries, priority ageing and leaked charges.
//   - slots.txt: lost entries and wake-ups, killed workers, double releases, and limits across a
//     restart or many simultaneous workers.
//   - reclaim.txt: preemption loops, victims below their reservation, and overlapping victims.
//   - quota.txt: double credit, orphaned usage, extreme amounts, exact rate limits, and quotas that
//     are lowered while in use.
//   - hands.txt: shuffle shards and jobs that crash their workers.
//   - restart.txt: a restart changes none of the above.
//
// Crashes, late results and expiry are covered by the scripts of cell/leader. Suspended jobs,
// workflows, jobs that take several slots, and preemption by resource are out of scope.
package fairness
