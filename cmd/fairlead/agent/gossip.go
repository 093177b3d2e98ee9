package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/gossip"
)

const (
	// hintEvery is how often an agent publishes its load.
	hintEvery = 5 * time.Second
	// leaveTimeout limits how long an agent waits for its leave message to spread.
	leaveTimeout = 2 * time.Second
)

// startGossip joins the gossip pool. Gossip carries only hints.
func (n *node) startGossip() error {
	a := n.cfg.Agent
	keys := n.store.GossipKeys()
	if len(keys) == 0 {
		return fmt.Errorf("%s has no gossip.keys: use the folder that fairlead cluster prepare "+
			"created, or join with a token", a.TLSPath())
	}
	var raftAddress string
	if a.HasLog() {
		raftAddress = a.RaftAddress()
	}
	var err error
	n.gossip, err = gossip.Open(gossip.Config{
		Cluster: n.id.ClusterID, Name: a.Name, Role: a.Role, Cell: a.Cell, APIAddress: a.APIAddress(),
		ListenAddress: a.GossipListen, RaftAddress: raftAddress,
		AdvertiseAddress: a.GossipAddress(), Keys: keys, Seeds: n.seeds, Logger: n.logger,
	})
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	return nil
}

// seeds returns the gossip seeds of the current configuration.
func (n *node) seeds() []string { return n.running.Load().Seeds() }

// publishHints gossips the agent's load and its certificate's expiry until ctx ends.
func (n *node) publishHints(ctx context.Context) {
	n.gossip.SetExpires(n.store.Expires())
	for client.Pause(ctx, hintEvery) == nil {
		n.gossip.SetLoad(n.host.load())
		n.gossip.SetExpires(n.store.Expires())
	}
}

func (n *node) leaveGossip() error {
	if err := n.gossip.Leave(leaveTimeout); err != nil {
		n.logger.Warn("could not announce shutdown by gossip", "error", err)
	}
	return n.gossip.Close()
}
