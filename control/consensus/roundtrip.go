package consensus

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// roundTripSamples is the number of heartbeats kept for each follower, a few seconds' worth.
const roundTripSamples = 32

// roundTrips holds the durations of a follower's latest heartbeats. A heartbeat touches no disk, and
// the fastest one waited for no CPU, so it measures the network and does not grow with the load.
type roundTrips struct {
	samples [roundTripSamples]time.Duration // a ring buffer, indexed by count
	count   int
}

func (r *roundTrips) add(took time.Duration) {
	r.samples[r.count%roundTripSamples] = took
	r.count++
}

func (r *roundTrips) fastest() time.Duration {
	return slices.Min(r.samples[:min(r.count, roundTripSamples)])
}

// RoundTrip returns the network's part of a commit: the round trip from this leader to the nearest
// majority. It returns 0 for a sole voter, and while no majority responds.
func (g *Group) RoundTrip() time.Duration {
	if g.network == nil {
		return 0
	}
	return g.network.majorityRoundTrip(g.network.node.Load().GetConfiguration().Configuration())
}

func (n *network) noteRoundTrip(id raft.ServerID, took time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.roundTrips[id] == nil {
		n.roundTrips[id] = new(roundTrips)
	}
	n.roundTrips[id].add(took)
}

func (n *network) majorityRoundTrip(members raft.Configuration) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()

	var followers []time.Duration
	for _, s := range members.Servers {
		responds := time.Since(n.contacts[s.ID].at) <= n.electionTimeout
		if trips := n.roundTrips[s.ID]; trips != nil && responds && s.Suffrage == raft.Voter {
			followers = append(followers, trips.fastest())
		}
	}

	needed := countVoters(members) / 2 // besides the leader
	if needed == 0 || len(followers) < needed {
		return 0
	}
	slices.Sort(followers)
	return followers[needed-1]
}
