package users

import (
	"net/http"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// A Cluster is what users need from a cluster that was started for a [Site]. [Run] calls Break, and
// the function that it returns, only from its own goroutine.
type Cluster interface {
	// Admin returns the configuration of a client with the admin's API key.
	Admin() client.Config
	// Serve starts an HTTP server that the cells can reach, and returns its URL.
	Serve(http.Handler) string
	// Break chooses the machines for a fault, calls await, and then causes the fault. It returns
	// nil if this cluster cannot have the fault.
	Break(f Fault, await func()) (repair func())
	// BackUp takes a backup. The function that it returns replaces the tenants' state with it.
	BackUp() (restore func(tenants []string) error, err error)
	// Search reports which of the texts occur among the bytes on the cells' disks.
	Search(texts []string) map[string]bool
	// SetClocks puts the clock of every agent ahead of the users'. It needs simulated time.
	SetClocks(ahead time.Duration)
	// Simulated reports whether the cluster runs in simulated time.
	Simulated() bool
}

// Harm is what happens to a machine.
type Harm string

// The kinds of harm.
const (
	Kill    Harm = "kill"
	Restart Harm = "restart"
	Suspend Harm = "suspend"
	// Isolate cuts a replica off from its peers, but not from the gateway.
	Isolate Harm = "isolate"
	// Slow delays a machine's traffic.
	Slow Harm = "slow down"
	// Lag adds LagTime to a round trip to the machine, which is too little to cause an election.
	Lag Harm = "add lag to"
	// Fill lets other files take a disk's free space.
	Fill Harm = "fill the disk of"
)

// LagTime is the delay that the harm Lag causes.
const LagTime = 100 * time.Millisecond

// Target selects the machines of a fault.
type Target string

// The targets.
const (
	Leader    Target = "the leader"
	Follower  Target = "a follower"
	Followers Target = "both followers"
	WholeCell Target = "every replica"
	Control   Target = "the control plane"
	Gateway   Target = "the gateway"
)

// A Fault is a failure of machines.
type Fault struct {
	Harm   Harm
	Target Target
	Cell   string // empty for the control plane and the gateway
}

func (f Fault) String() string { return string(f.Harm) + " " + string(f.Target) }
