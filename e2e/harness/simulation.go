package harness

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"
)

// Simulation replaces the operating system for one test. Package simulated implements it, so that
// tests of real processes need not link the server.
type Simulation interface {
	// Listen, DialContext and FreePort are those of the test's own machine, which no fault affects.
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	FreePort() int
	// Execute runs fairlead on the test's machine. Its error has a method ExitCode.
	Execute(ctx context.Context, env, args []string) (stdout, stderr string, err error)
	// Start starts fairlead on the test's machine.
	Start(name string, env, args []string) Runner

	NewMachine() Machine
	NewLink() Link
	Heal()
}

// Link is the network of a program that a test runs itself, such as a worker. The cluster sees
// Suspend, Resume and Kill as it would see SIGSTOP, SIGCONT and SIGKILL.
type Link interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	Suspend()
	Resume()
	Kill()
}

// NewLink returns a link on the test's machine, or nil if the test runs in real time.
func NewLink(tb testing.TB) Link {
	s := simulationOf(tb)
	if s == nil {
		return nil
	}
	return s.NewLink()
}

// Machine is a host in a [Simulation].
type Machine interface {
	StartAgent(name, dir string, env []string) Runner
	Refuse(from Machine)
	Delay(time.Duration)
	SetClock(offset time.Duration)
	SetDisk(size int64)
}

// simulations maps the testing.TB of each simulated test to its Simulation.
var simulations sync.Map

// Simulate makes the harness use s for every call that gets tb, until the test ends.
func Simulate(tb testing.TB, s Simulation) {
	simulations.Store(tb, s)
	tb.Cleanup(func() { simulations.Delete(tb) })
}

// simulationOf returns the test's simulation, or nil if the test runs in real time.
func simulationOf(tb testing.TB) Simulation {
	found, _ := simulations.Load(tb)
	s, _ := found.(Simulation)
	return s
}

// Simulated reports whether a test runs in simulated time.
func Simulated(tb testing.TB) bool { return simulationOf(tb) != nil }

// needProcesses fails a simulated test, whose clock would stop while it waits for a process.
func needProcesses(tb testing.TB, what string) {
	tb.Helper()
	if Simulated(tb) {
		tb.Fatalf("%s needs real processes: call NeedCluster instead of using package simulated", what)
	}
}

// machine returns the host's simulated machine. It skips a test that runs on real processes.
func (h *Host) machine(tb testing.TB, purpose string) Machine {
	tb.Helper()
	if h == nil || h.simulated == nil {
		tb.Skipf("%s exists only in simulated time", purpose)
	}
	return h.simulated
}

// Delay adds d to the latency of everything that a simulated host sends or receives.
func (h *Host) Delay(d time.Duration) {
	h.net.tb.Helper()
	h.machine(h.net.tb, "a network delay").Delay(d)
}

// SetDisk gives a simulated agent's disk a size, also for later launches. Its free space is what
// its files leave of that. A size of 0 removes the limit. Writes succeed even on a full disk, so
// e2e/crash tests failed writes.
func (a *Agent) SetDisk(size int64) {
	a.cluster.tb.Helper()
	a.Host.machine(a.cluster.tb, "a disk of a given size").SetDisk(size)
}
