// Package compare finds the tenants that fare worse on a new release than on the last one. Its test
// plays the same generated users on three clusters of real processes at once: one of each release,
// and one that mixes them. Run it with make compare:
//
//	make compare                        # the last release and this tree
//	make compare SEEDS=1-24
//	make compare SEEDS= DAYS=1-12       # only steady days with a dominant tenant
//	make compare ARGS='-compare.old /path/a -compare.new /path/b'
//
// A tenant fares worse if clearly more of its jobs fail, its handlers are called clearly more
// often, it loses failed jobs, its jobs wait clearly longer, or its trouble is no longer reported.
// See [Worse] for the margins. Runs of real processes differ by chance, so a seed that shows a
// difference is played again, which the test logs. Only a difference in three rounds counts.
//
// The test also checks the ledger's promises. The new release must keep all of them, and the mixed
// cluster those that the last release keeps. Waits and promises about time count only with
// -compare.timed, which make compare sets and which needs an idle machine. Without that flag, as in
// CI, a broken promise must recur in three rounds too.
//
// If a difference is intended, list it in intended.txt and in the changelog. Empty that file at a
// release.
//
// All three clusters are used through this tree's Go SDK, so the comparison covers the servers.
package compare
