package consensus

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/testenv"
)

var seeds = flag.Int("raft.seeds", testenv.Seeds(8, 40, 120),
	"number of seeds of TestRandomFaults")

const faultsPerSeed = 20

// TestRandomFaults checks that all replicas apply the same entries, that an acknowledged entry is
// synced on two disks and never lost, and that every replica can lead afterwards. A seed fixes the
// faults, but not Raft's timers or the order of goroutines, so repeat a failed seed with -count.
func TestRandomFaults(t *testing.T) {
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			simulate(t, nil, func(s *sim) {
				n := &nemesis{sim: s, rand: rand.New(rand.NewPCG(uint64(seed), 0))}
				n.run()
				s.checkOutcomes()
				for _, r := range s.running() {
					s.elect(r)
				}
				s.checkOutcomes()
			})
		})
	}
}

// nemesis injects random faults into a group under load.
type nemesis struct {
	*sim
	rand     *rand.Rand
	down     []string
	replaced int
	paused   atomic.Bool // stops the load
}

func (n *nemesis) run() {
	ctx, stopLoad := context.WithCancel(n.t.Context())
	defer stopLoad()
	for range 4 {
		pace := rand.New(rand.NewPCG(n.rand.Uint64(), 0))
		n.calls.Go(func() { n.load(ctx, pace) })
	}
	faults := []struct {
		name   string
		inject func()
	}{
		{"delay", func() { n.net.set(link{delay: n.upTo(400 * time.Millisecond)}, n.anyRoute()) }},
		{"stall", func() { n.net.set(link{stalled: true}, n.anyRoute()) }},
		{"refuse", func() { n.net.set(link{refused: true}, n.anyRoute()) }},
		{"isolate", func() { n.isolate(n.target()) }},
		{"slow disk", func() { n.target().latency.Store(int64(n.upTo(time.Second))) }},
		{"slow leader", n.slowLeader},
		{"heal", n.heal},
		{"handover", n.handOver},
		{"restart", n.restart},
		{"power cut", n.powerCut},
		{"snapshot", n.snapshot},
		{"purge", n.purge},
		{"replace", n.replaceMember},
		{"late election", n.lateElection},
		{"failed handovers", n.failedHandovers},
	}
	for range faultsPerSeed {
		fault := faults[n.rand.IntN(len(faults))]
		n.t.Log(time.Now().Format("04:05.000"), fault.name)
		fault.inject()
		n.sleep(n.upTo(time.Second))
	}
	stopLoad()
	n.heal()
	n.calls.Wait()
}

func (n *nemesis) load(ctx context.Context, pace *rand.Rand) {
	for ctx.Err() == nil {
		for _, r := range n.running() {
			if r.leads() && !n.paused.Load() {
				_ = r.propose() // checkOutcomes judges it
			}
		}
		n.sleep(time.Duration(pace.Int64N(int64(time.Second))))
	}
}

func (n *nemesis) upTo(d time.Duration) time.Duration {
	return time.Duration(n.rand.Float64() * float64(d))
}

func (n *nemesis) anyReplica(except ...*simReplica) *simReplica {
	all := n.running(except...)
	return all[n.rand.Int()%len(all)]
}

// target picks a replica, with a preference for the leader.
func (n *nemesis) target() *simReplica {
	r, leader := n.anyReplica(), n.currentLeader()
	if n.rand.IntN(2) == 0 && leader != nil {
		return leader
	}
	return r
}

func (n *nemesis) anyRoute() route {
	from := n.anyReplica()
	return route{from.id, n.anyReplica(from).id}
}

func (s *sim) isolate(r *simReplica) {
	for _, other := range s.running(r) {
		s.net.set(link{refused: true}, route{r.id, other.id}, route{other.id, r.id})
	}
}

func (n *nemesis) heal() {
	n.net.healLinks()
	n.powerOn()
	for _, r := range n.running() {
		r.latency.Store(0)
	}
}

func (n *nemesis) powerOn() {
	for _, id := range n.down {
		n.start(id)
	}
	n.down = nil
}

// slowLeader makes messages carry several entries, of which the leader has synced only some.
func (n *nemesis) slowLeader() {
	r := n.target()
	r.latency.Store(int64(n.upTo(300 * time.Millisecond)))
	for _, other := range n.running(r) {
		n.net.set(link{delay: n.upTo(300 * time.Millisecond)}, route{r.id, other.id})
	}
	for range 20 {
		n.background(func(context.Context) error { return r.propose() })
		n.sleep(n.upTo(200 * time.Millisecond))
	}
}

func (n *nemesis) handOver() {
	from := n.target()
	to := n.anyReplica(from)
	n.background(func(ctx context.Context) error { return from.group.Transfer(ctx, to.id) })
}

func (n *nemesis) restart() {
	r := n.target()
	n.stop(r)
	n.start(r.id)
}

// powerCut leaves one replica off, or restarts all of them.
func (n *nemesis) powerCut() {
	n.powerOn()
	victims := []*simReplica{n.target()}
	if n.rand.IntN(3) == 0 {
		victims = n.running()
		defer n.powerOn()
	}
	n.cutPower(victims...)
	for _, r := range victims {
		n.down = append(n.down, r.id)
	}
}

func (n *nemesis) snapshot() {
	for _, r := range n.running(n.anyReplica()) {
		n.background(r.group.SnapshotNow)
	}
}

func (n *nemesis) purge() {
	r := n.target()
	index := r.lastIndex()
	for range 3 {
		n.background(func(context.Context) error {
			_, err := r.group.Purge(index)
			return err
		})
		n.sleep(200 * time.Millisecond)
	}
}

// replaceMember adds a voter and removes another. The current faults last until a step fails.
func (n *nemesis) replaceMember() {
	old := n.target()
	n.replaced++
	id := fmt.Sprint("n", n.replaced)
	n.start(id)
	ctx := n.t.Context()
	for _, step := range []func(*Group) error{
		func(g *Group) error { return g.AddPeer(ctx, Peer{ID: id, Address: id}) },
		func(g *Group) error { return g.AddPeer(ctx, Peer{ID: id, Address: id, Voter: true}) },
		func(g *Group) error { return g.RemovePeer(ctx, old.id, 3) },
	} {
		n.net.set(link{refused: n.rand.IntN(2) == 0}, n.anyRoute())
		n.await("the membership changes", func() bool {
			leader := n.currentLeader()
			if leader != nil && step(leader.group) == nil {
				return true
			}
			n.heal()
			return false
		})
	}
	n.stop(old)
}

// lateElection lets a handover from a to b time out, and b win afterwards. a hears of the new term
// from b's heartbeat and gets a proposal just then, as in hashicorp/raft#695.
func (n *nemesis) lateElection() {
	n.paused.Store(true)
	defer n.paused.Store(false)
	n.heal()
	a := n.settle()
	b := n.anyReplica(a)
	c := n.anyReplica(a, b)
	term := a.group.raft.CurrentTerm()
	n.net.set(link{refused: true}, route{b.id, a.id}, route{c.id, a.id})
	n.net.set(link{stalled: true}, route{b.id, c.id})
	n.background(func(ctx context.Context) error { return a.group.Transfer(ctx, b.id) })
	n.holdsWithin(time.Second, func() bool { return b.group.raft.CurrentTerm() > term })
	n.net.set(link{refused: true}, route{a.id, b.id})
	n.sleep(time.Second)
	n.net.set(link{refused: true}, route{a.id, c.id})
	n.net.set(link{}, route{b.id, c.id})
	n.holdsWithin(time.Second, b.leads)
	n.net.set(link{}, route{b.id, a.id})
	n.holdsWithin(time.Second, func() bool { return a.group.raft.CurrentTerm() > term })
	_ = a.propose() // checkOutcomes judges it
}

// failedHandovers tries to hand over to a slow follower until the leader is cut off, as in
// hashicorp/raft#696.
func (n *nemesis) failedHandovers() {
	n.heal()
	leader := n.commit()
	slow := n.anyReplica(leader)
	slow.latency.Store(int64(2*time.Second + n.upTo(900*time.Millisecond)))
	defer slow.latency.Store(0)
	_ = leader.propose() // checkOutcomes judges it
	for range 2 {
		n.background(func(ctx context.Context) error { return leader.group.Transfer(ctx, slow.id) })
		n.sleep(time.Second + 10*time.Millisecond)
	}
	n.isolate(leader)
}
