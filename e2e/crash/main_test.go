// Package crash tests with real processes that an accepted job is durable.
//
// Clients of several tenants submit with idempotency keys, retry unknown outcomes, and cancel,
// while workers run the jobs. The server or a worker gets SIGKILL at random moments. A ledger
// records the acknowledged calls, and an audit compares the server's state with it after every
// restart.
//
// The page cache survives SIGKILL, so on Linux another test uses a file system that loses unsynced
// data.
//
// The server is always the real binary. Package consensus tests damage to individual log files.
//
// FAIRLEAD_KILL_LOOPS sets the number of kills. FAIRLEAD_SEED repeats a run's random choices, but
// not its timing.
package crash

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) {
	harness.SetParallel(4)
	os.Exit(harness.Main(m, map[string]harness.Role{workerRole: runWorkerRole}))
}

// killLoops is the number of times that the server is killed.
func killLoops(t *testing.T) int {
	t.Helper()
	if text := os.Getenv("FAIRLEAD_KILL_LOOPS"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			t.Fatalf("FAIRLEAD_KILL_LOOPS is %q: give a number from 1", text)
		}
		return n
	}
	return testenv.Size(1, 4)
}

// newSeed returns the seed of this run, which it logs.
func newSeed(t *testing.T) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("FAIRLEAD_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("FAIRLEAD_SEED is %q: give a number", text)
		}
	}
	t.Logf("to repeat the choices: FAIRLEAD_SEED=%d", seed)
	return seed
}

// source returns the random source of one part of the test.
func source(seed, part uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, part)) }
