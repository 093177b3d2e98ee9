// Package users generates the users of a Fairlead cluster, and lets them act through the public API
// and the Go SDK alone. Everything that they see goes into a [ledger.History].
//
// [Generate] makes a [Plan] from a seed. Its tenants combine habits at random: how their jobs
// arrive, what the handlers do, what goes wrong, and how the jobs relate to each other. Meanwhile
// providers throttle or hang, an operator moves, pauses and deletes tenants, and machines fail.
// [Plan.AddRarities] adds users who bring about the situations that chance seldom reaches.
// [Run] plays a plan on any [Cluster]. Package testbed provides clusters in simulated time and of
// real processes.
//
// Amid such faults, the ledger must excuse much, and meets some situations only by chance. A [Tour]
// therefore adds errands: users who each try one feature on a healthy cluster, and know the exact
// response to every request. In the middle of an errand, the tenant's state is rebuilt by an
// [Upheaval]. At the end, the clocks jump ahead by hours and days. One errand calls every procedure
// of the schema with API keys that have no right to a tenant's data.
//
// The tests of this package run in simulated time and check the ledger's promises:
//
//	go test ./e2e/users -run 'Kept$'          # one plan
//	FAIRLEAD_FULL=1 go test ./e2e/users       # every tour, and plans with every kind of fault
//	go test ./e2e/users -run 'Kept$' -users.seeds 1-100
//	go test ./e2e/users -run 'Kept$' -users.seeds 17 -v    # one seed, with its plan
//
// A failure prints the seed and the story of the affected job, or the errand's line. A seed fixes
// the plan, but not the order of goroutines, so a rare failure may need -count. With FAIRLEAD_FULL,
// the test also fails if a kind of event or one of the [ledger.Moments] never occurred, or if a
// promise never applied.
//
// To cover a new feature, list an errand in errands.go. If the feature interacts with others, also
// add a habit in habit.go, record what the user sees, and add a promise to package ledger. Do not
// write a scene for one bug: add the dimension that the bug needed.
package users
