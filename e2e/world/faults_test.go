package world

import (
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// faultGenerators injects faults. Restoring the control plane is an RPC; see backup_test.go.
func faultGenerators() []*generator {
	return []*generator{
		action("crash", crashes, 14, func(s *step) {
			n := s.node()
			s.during("crash of "+n.peer.Name, n.crash, n.start)
		}),
		action("partition", partitions, 6, func(s *step) {
			n := s.node()
			s.during("isolation of "+n.peer.Name, func() { n.isolate(true) }, func() {
				n.isolate(false)
			})
		}),
		// The cell keeps serving, with settings that become outdated.
		action("partial partition", partitions, 14, func(s *step) {
			s.during("partition between the control plane and "+s.cell,
				func() { s.net.addCut(s.cell, 1) }, func() { s.net.addCut(s.cell, -1) })
		}),
		action("lossy network", lossyNetwork, 10, func(s *step) {
			s.during("packet loss", func() { s.net.addLoss(1) }, func() { s.net.addLoss(-1) })
		}),
		action("flood", floods, 5, flood),
		action("lose a cell", cellLoss, 5, loseCell),
		action("replace a disk", cellLoss, 2, startWithEmptyDisk),
		action("rotate the master key", encryption, 2, func(s *step) { s.beginKeyRotation() }),
	}
}

// faults tracks the temporary faults.
type faults struct {
	mu     sync.Mutex
	active int
	ended  time.Time // when the last fault ended
}

func (f *faults) add(delta int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active += delta
	f.ended = time.Now()
}

// timeSinceLastFault returns the time since the last temporary fault ended, or 0 during a fault.
func (f *faults) timeSinceLastFault() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.active > 0 {
		return 0
	}
	return time.Since(f.ended)
}

// during holds a temporary fault for a random time.
func (s *step) during(what string, begin, end func()) {
	d := pick(s, 100*time.Millisecond, time.Second, 3*time.Second, 7*time.Second, 12*time.Second)
	s.history.addf(s.name, "%s for %v", what, d)
	s.faults.add(1)
	defer s.faults.add(-1)
	begin()
	if pause(s.alive, d) {
		end()
	}
}

// node picks a node. The gateway is rare, since nothing else happens while it is down.
func (s *step) node() *node {
	if s.chance(8) {
		return s.nodes[gatewayName]
	}
	return s.nodes[pick(s, controlName, s.cell, s.cell, s.cell)]
}

// loseCell destroys a cell for good. A run loses at most one, so that tenants can still move.
func loseCell(s *step) {
	if !s.model.loseCell(cell.ID(s.cell)) {
		return
	}
	s.history.addf(s.name, "%s is lost for good", s.cell)
	s.nodes[s.cell].setLost(true)
	s.nodes[s.cell].crash()
}

// startWithEmptyDisk registers an agent that has no log at the lost cell's address, under the old
// name or a new one. Only the control plane can tell it to stay out of Raft.
func startWithEmptyDisk(s *step) {
	lost := s.model.lost()
	if lost == "" {
		return
	}
	emptyAgent := &process{node: &node{world: s.world, peer: s.nodes[lost].peer}, alive: s.alive}
	agent := emptyAgent.describe(pb.AgentRole_AGENT_ROLE_CELL)
	agent.Name += pick(s, "", "-new")
	emptyAgent.peer.Name = agent.GetName()
	s.history.addf(s.name, "%s starts with an empty disk at the address of %s",
		agent.GetName(), lost)
	registry := rpc.NewRegistryServiceClient(emptyAgent.dial(controlName))
	resp, err := registry.Register(s.alive, &pb.RegisterRequest{Agent: agent})
	if err == nil && resp.GetRaftBarred() == "" {
		s.fail("an agent without its log never votes", "%s may join Raft", agent.GetName())
	}
}
