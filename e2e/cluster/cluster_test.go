package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

func TestMain(m *testing.M) {
	harness.SetParallel(3)
	os.Exit(harness.Main(m, map[string]harness.Role{"soak": soakMain}))
}

// Environment variables that set the duration and the seed of the faults.
const (
	roundsEnv = "FAIRLEAD_FAULT_ROUNDS"
	seedEnv   = "FAIRLEAD_FAULT_SEED"
)

// intFromEnv returns the integer in an environment variable, or fallback if it is unset.
func intFromEnv(tb testing.TB, env string, fallback int) int {
	tb.Helper()
	text := os.Getenv(env)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		tb.Fatalf("%s is %q, not a number", env, text)
	}
	return n
}

// awaitRecovery waits until a tenant's submissions are accepted again, and returns the time that
// took.
func awaitRecovery(t *testing.T, l *load, what string) time.Duration {
	t.Helper()
	begin := time.Now()
	const recoveryTimeout = 60 * time.Second
	n := 0
	harness.EventuallySucceeds(t, recoveryTimeout, "a submission after "+what, func() error {
		n++
		_, err := l.trySubmit(t.Context(), 1, fmt.Sprintf(probePrefix+"%d-%d", begin.UnixNano(), n))
		return err
	})
	took := time.Since(begin)
	t.Logf("%s: %v until a submission was accepted", what, took.Round(time.Millisecond))
	return took
}

// createTenant creates a tenant and returns how long that took, including any election.
func createTenant(t *testing.T, c *harness.Cluster, name string) time.Duration {
	t.Helper()
	begin := time.Now()
	const createTimeout = 60 * time.Second
	harness.Eventually(t, createTimeout, "the tenant "+name+" is created", func() bool {
		_, err := c.TryCLI(nil, "tenant", "create", name)
		if err != nil {
			// it may have been created by the call that failed
			_, err = c.TryCLI(nil, "tenant", "get", name)
		}
		return err == nil
	})
	return time.Since(begin)
}

// Submitters and workers are unaffected while the control plane is down. A gateway that starts then
// serves from its stored routes.
func TestControlIsNotNeeded(t *testing.T) { simulated.RunInSample(t, testControlIsNotNeeded) }

func testControlIsNotNeeded(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"}, Gateways: 1,
	})
	l := startLoad(t, c, "acme", "cell-a", 3, 2, 2)
	l.awaitStreams(t)
	for _, a := range c.Agents("control") {
		a.Process.Kill()
	}
	calls, before := l.calls.Load(), l.errs.Load()
	harness.Pause(t, time.Duration(intFromEnv(t, "FAIRLEAD_CONTROL_DOWN_SECONDS", 6))*time.Second)
	checkFewFailures(t, "calls while the control plane was down",
		l.errs.Load()-before, l.calls.Load()-calls)
	g := c.Agent("gateway-1")
	if code := g.Process.Terminate(30 * time.Second); code != 0 {
		t.Errorf("the gateway ended with exit code %d", code)
	}
	g.Launch()
	awaitRecovery(t, l, "a gateway was started without the control plane")
	for _, a := range c.Agents("control") {
		a.Launch()
	}
	createTenant(t, c, "initech")
	l.finish(t)
}

// fault is a failure that can be injected into a cluster and repaired.
type fault struct {
	name string
	do   func(t *testing.T, r *rand.Rand, c *harness.Cluster) (repair func())
}

func anyAgent(r *rand.Rand, c *harness.Cluster) *harness.Agent {
	agents := slices.DeleteFunc(c.Agents(""), func(a *harness.Agent) bool {
		return a.Role == "gateway"
	})
	return agents[r.IntN(len(agents))]
}

func faults() []fault {
	return []fault{
		{"kill", func(_ *testing.T, r *rand.Rand, c *harness.Cluster) func() {
			a := anyAgent(r, c)
			a.Process.Kill()
			return a.Launch
		}},
		{"kill the leader", func(t *testing.T, _ *rand.Rand, c *harness.Cluster) func() {
			t.Helper()
			a := c.MustLead("cell-a")
			a.Process.Kill()
			return a.Launch
		}},
		{"pause the leader", func(t *testing.T, _ *rand.Rand, c *harness.Cluster) func() {
			t.Helper()
			a := c.MustLead("cell-a")
			a.Process.Pause()
			return a.Process.Resume
		}},
		{"pause", func(t *testing.T, r *rand.Rand, c *harness.Cluster) func() {
			t.Helper()
			a := anyAgent(r, c)
			a.Process.Pause()
			harness.Pause(t, time.Duration(1+r.IntN(4))*time.Second)
			return a.Process.Resume
		}},
		{"cut both ways", func(_ *testing.T, r *rand.Rand, c *harness.Cluster) func() {
			a := anyAgent(r, c)
			for _, other := range c.Agents("") {
				if other != a {
					a.Host.Cut(other.Host)
				}
			}
			return a.Host.Network().Heal
		}},
		{"cut one way", func(_ *testing.T, r *rand.Rand, c *harness.Cluster) func() {
			a := anyAgent(r, c)
			for _, other := range c.Agents("") {
				// A leader that only the gateways cannot reach stays one: its tenants wait until
				// the link is back.
				if other != a && other.Role != "gateway" && r.IntN(2) == 0 {
					a.Host.Refuse(other.Host)
				}
			}
			return a.Host.Network().Heal
		}},
	}
}

// Agents and links fail one at a time under load. No accepted job is lost, no outcome is accepted
// twice, and no read is stale.
func TestFaults(t *testing.T) { simulated.Run(t, testFaults) }

// A stopped process and dropped packets differ in detail from their simulation.
func TestFaultsOfProcesses(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	testFaults(t)
}

func testFaults(t *testing.T) {
	network := harness.NewNetwork(t)
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 3, "cell-b": 1}, Tenants: []string{"acme", "globex"},
		Network: network,
		Placed:  map[string]string{"acme": "cell-a", "globex": "cell-b"},
	})
	seed := uint64(intFromEnv(t, seedEnv, 1))
	random := rand.New(rand.NewPCG(seed, 0))
	t.Logf("reproduce with %s=%d", seedEnv, seed)
	a := startLoad(t, c, "acme", "cell-a", seed, 2, 2)
	b := startLoad(t, c, "globex", "cell-b", seed, 1, 1)
	a.awaitStreams(t)
	all := faults()
	for round := range intFromEnv(t, roundsEnv, len(all)) {
		f := all[round%len(all)]
		if round >= len(all) {
			f = all[random.IntN(len(all))]
		}
		repair := f.do(t, random, c)
		awaitRecovery(t, a, f.name)
		repair()
		awaitRecovery(t, b, f.name+", repaired")
	}
	a.finish(t)
	b.finish(t)
}
