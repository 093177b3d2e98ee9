package crash

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestKilledServerLosesNothing kills the server repeatedly under load. No acknowledged job is lost
// or finished twice, and each has the correct result.
func TestKilledServerLosesNothing(t *testing.T) {
	t.Parallel()
	seed := newSeed(t)
	rng := source(seed, 1)
	server := harness.NewServer(t, harness.Config{Tenants: tenants()})
	server.Start()
	l := startLoad(t, server, seed)
	loops := killLoops(t)
	ready := make([]time.Duration, loops)
	harness.Eventually(t, 30*time.Second, "the worker has a stream", l.workerConn.Streaming)
	for i := range loops {
		l.awaitTraffic(rng)
		workerToo := rng.IntN(3) == 0
		if workerToo && rng.IntN(2) == 0 {
			l.killWorker()
			workerToo = false
		}
		server.Kill()
		if workerToo {
			l.killWorker()
		}
		if rng.IntN(5) == 0 { // kill it again during recovery
			server.Launch()
			harness.Pause(t, time.Duration(rng.IntN(120))*time.Millisecond)
			server.Kill()
		}
		ready[i] = server.Start()
		l.audit(rng, 100)
		if t.Failed() {
			t.Fatalf("after kill %d of %d", i+1, loops)
		}
	}
	l.finish()
	l.auditAll(rng)
	acked, taken := l.ledger.counts()
	slices.Sort(ready)
	t.Logf("%d kills: %d jobs acknowledged, %d repeated submissions acknowledged, "+
		"%d calls of unknown outcome, %d outcomes acknowledged to workers; "+
		"ready again after %v (median), %v (longest)", loops, acked, l.ledger.repeats,
		l.unknown.Load(), taken, ready[loops/2], ready[loops-1])
}

// TestTerminatedServerLosesNothing stops the server under load. It exits cleanly and in time, and
// loses nothing.
func TestTerminatedServerLosesNothing(t *testing.T) {
	testenv.NeedFull(t, "it restarts a server under load")
	t.Parallel()
	harness.NeedSignals(t)
	seed := newSeed(t)
	rng := source(seed, 2)
	server := harness.NewServer(t, harness.Config{Tenants: tenants()})
	server.Start()
	l := startLoad(t, server, seed)
	const rounds = 2
	harness.Eventually(t, 30*time.Second, "the worker has a stream", l.workerConn.Streaming)
	for range rounds {
		l.awaitTraffic(rng)
		began := time.Now()
		// The server gives open requests 10 s; the rest is for a busy machine.
		if code := server.Process().Terminate(20 * time.Second); code != 0 {
			t.Fatalf("exit code %d after SIGTERM, output:\n%s", code, server.Process().Output())
		}
		t.Logf("ended %v after SIGTERM", time.Since(began))
		server.Start()
		l.audit(rng, 100)
	}
	l.finish()
	l.auditAll(rng)
}

// awaitTraffic waits until the current process has acknowledged submissions and outcomes, and then
// for a random time.
func (l *load) awaitTraffic(rng *rand.Rand) {
	l.t.Helper()
	acked, taken := l.ledger.counts()
	harness.Eventually(l.t, 30*time.Second,
		"submissions, also on a stream, and outcomes are in flight", func() bool {
			a, t := l.ledger.counts()
			return a > acked+5 && t > taken+5 && l.streaming()
		})
	harness.Pause(l.t, time.Duration(rng.IntN(400_000))*time.Microsecond)
}
