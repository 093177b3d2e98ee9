package gateway

import (
	"net/http"

	"github.com/fairlead/fairlead/dataplane/cellstream"
)

// Peer identifies an agent by its certificate.
type Peer struct {
	ClusterID string
	Role      string
	Name      string
	Cell      string // only for the cell role
}

// AgentEndpointConfig configures an [AgentEndpoint].
type AgentEndpointConfig struct {
	// Peer returns the agent whose certificate authenticated r, or false if there is none.
	// Required.
	Peer func(*http.Request) (Peer, bool)
	// Leads reports whether this agent is the leader, and the leader's name if it is known. If
	// Leads is nil, the agent always counts as the leader.
	Leads func() (leads bool, leader string)
	// Rates enforces the tenants' rate limits across all gateways. Optional.
	Rates *Rates
	// Refusals counts rejections. Optional.
	Refusals *Refusals
	// Streams accepts gateways' streams. Optional. Gateways open one only to an agent that sets
	// [LeaderStatus.Stream].
	Streams *cellstream.Server
	// Calls serves the calls on those streams in place of the wrapped handler, which saves an HTTP
	// request for each. Optional.
	Calls CallHandler
}
