// Package simulated runs real clusters in simulated time. Inside [Run] or [Test], the agents and
// commands that package harness starts are goroutines in a synctest bubble. They have the real
// Raft, files, TLS and gossip. Only the network, the clock and the free disk space are simulated.
//
// The clock advances only while every goroutine waits on a channel, a timer, a sync.Cond or a
// sync.WaitGroup. A wait for a socket, a process or a sync.Mutex stops it. If that lasts, the test
// binary panics with the stacks of those goroutines.
//
// A test starts at noon UTC on 15 January 2030.
//
// The order of goroutines is not seeded, so two runs of a test differ. Kills happen only between
// writes, a suspended agent's timers keep running, and computing takes no time. Tests on real
// processes cover the rest.
package simulated

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/memnet"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// processesEnv makes [Run] use real processes.
const processesEnv = "FAIRLEAD_PROCESSES"

const (
	// latency is the time that data takes from one host to another. A caller that sends its next
	// request at once costs CPU time in inverse proportion to it.
	latency = time.Millisecond
	// windDown is how long a simulation goes on after its test, so that timeouts end the last
	// goroutines.
	windDown = 5 * time.Minute
)

// Run runs a test in simulated time, in parallel with others. If FAIRLEAD_PROCESSES is set, it runs
// the test alone on real processes instead. A cluster takes seconds of CPU time, so the test needs
// FAIRLEAD_FULL or -run.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testenv.NeedFull(t, "it simulates a cluster")
	RunInSample(t, test)
}

// RunInSample is like [Run], for the few tests that a plain go test runs too.
func RunInSample(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if os.Getenv(processesEnv) != "" {
		test(t)
		return
	}
	t.Parallel()
	Test(t, test)
}

// Test runs a test in simulated time. The test must pass its own argument to the harness, and
// cannot have subtests.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	startSignals()
	watch := startWatchdog(t.Name())
	defer watch.stop()

	var s *simulation
	var skipped bool
	defer func() {
		// An agent that exits over a storage failure leaves its files open, and their goroutines.
		if r := recover(); r != nil && (!s.crashed.Load() || !isLeak(r)) {
			panic(r)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		// A bubble starts on the first day that the API accepts, where no test could look back.
		time.Sleep(time.Until(time.Date(2030, time.January, 15, 12, 0, 0, 0, time.UTC)))

		s = newSimulation(t)
		harness.Simulate(t, s)

		began, stopTicking := time.Now(), watch.tick()
		t.Cleanup(func() {
			skipped = t.Skipped()
			t.Logf("simulated %v", time.Since(began).Round(time.Second))
			s.Kill()
			time.Sleep(windDown)
			stopTicking()
		})
		test(t)
	})
	if skipped {
		t.SkipNow()
	}
}

// isLeak reports whether a panic of synctest is about goroutines that have outlived their test.
func isLeak(recovered any) bool {
	return strings.Contains(fmt.Sprint(recovered), "main bubble goroutine has exited")
}

// startSignals starts the goroutine of package signal, which must not belong to a bubble.
var startSignals = sync.OnceFunc(func() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	signal.Stop(signals)
})

// simulation implements [harness.Simulation].
type simulation struct {
	*memnet.Network
	*memnet.Process // the test's own

	t     *testing.T
	host  *memnet.Host // of the test and its commands
	ports atomic.Int32
	// crashed is set once an agent has exited without shutting down.
	crashed atomic.Bool
	// stillness is a lock, because only one goroutine at a time may call synctest.Wait.
	stillness chan struct{}
}

func newSimulation(t *testing.T) *simulation {
	network := memnet.New(latency)
	host := network.NewHost()
	return &simulation{
		Network: network, Process: host.NewProcess(), t: t, host: host,
		stillness: make(chan struct{}, 1),
	}
}

func (s *simulation) FreePort() int { return launch.PortMin + int(s.ports.Add(1)) }

func (s *simulation) NewMachine() harness.Machine { return &machine{Host: s.NewHost(), sim: s} }

func (s *simulation) NewLink() harness.Link { return s.host.NewProcess() }

func (s *simulation) Start(name string, env, args []string) harness.Runner {
	p := s.newProcess(s.host, name, env)
	p.start(args, func() {})
	return p
}

func (s *simulation) Execute(ctx context.Context, env, args []string) (string, string, error) {
	network := s.host.NewProcess()
	defer network.Kill()

	var stdout, stderr transcript
	var err error
	if code := newApp(network, env, &stdout, &stderr).Execute(ctx, args); code != 0 {
		err = exitError(code)
	}
	return stdout.String(), stderr.String(), err
}

// whileStill calls do while all other goroutines of the simulation wait, so no file is being
// written.
func (s *simulation) whileStill(do func()) {
	s.stillness <- struct{}{}
	defer func() { <-s.stillness }()
	synctest.Wait()
	do()
}
