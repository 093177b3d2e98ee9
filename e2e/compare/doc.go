// Package compare finds the tenants that fare worse on a new release than on the last one. Its test
// plays the same users on clusters of real processes at once: one of each release and, if the plan
// has several replicas, one that mixes them. Run it with make compare:
//
//	make compare                        # the last release and this tree
//	make compare SEEDS=1-24 DAYS=1-6
//	make compare ARGS=-compare.only=seed-3,outage-1
//	make compare ARGS='-compare.old /a -compare.new /b -compare.intended /dev/null'
//
// SEEDS selects generated plans, which combine many habits and faults. Each number in DAYS selects
// four plans without a fault: a steady day with a dominant tenant, a provider's outage, a provider
// that hangs, and a crowded disk. The disk is a tmpfs, so that day is skipped unless the test runs
// as root on Linux. CI plays a generated plan, a steady day and an outage.
//
// A tenant fares worse if clearly more of its jobs are rejected or fail, it loses results or failed
// jobs, its handlers are called clearly more often, its jobs wait clearly longer, or its trouble is
// no longer reported. Tenants with the same traits are also judged as a group, so that small ones
// count. The margins are in compare.go. Runs of real processes differ by chance, so a plan that shows
// a difference is played again, which the test logs. Only a difference in three rounds counts.
//
// The test also checks the ledger's promises. The new release must keep all of them, and the mixed
// cluster those that the last release keeps. Health summaries and promises about time count only
// with -compare.timed, which make compare sets and which needs an idle machine. Without that flag,
// as in CI, a broken promise must recur in three rounds too, and waits count unless the machine
// stalled.
//
// If a difference is intended, list it with a bound in intended.txt, and in the changelog. A line
// that excuses nothing fails the test. Empty that file at a release.
//
// All clusters are used through this tree's Go SDK, so the comparison covers the servers.
package compare
