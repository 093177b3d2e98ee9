package agent

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// reachWindow is how long a contact between two agents counts. It covers two registrations.
	reachWindow = 5 * time.Second
	// upstreamCheckEvery is how often a gateway checks that it reaches a leader.
	upstreamCheckEvery = time.Second
)

// reachRoles lists the roles that look for a leader, from least to most important.
var reachRoles = [...]string{wire.RoleControl, wire.RoleCell, wire.RoleGateway}

// reach records which roles have recently asked this replica for its group's leader. An agent that
// asks a follower also asks the leader, so a leader with a lower rating is cut off from that role.
type reach struct {
	mu    sync.Mutex
	heard [len(reachRoles)]time.Time
}

func (r *reach) note(role string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(reachRoles[:], role); i >= 0 {
		r.heard[i] = time.Now()
	}
}

// rating has one bit for each role. Replicas of different releases compare it.
func (r *reach) rating() (rating int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, at := range r.heard {
		if time.Since(at) < reachWindow {
			rating |= 1 << i
		}
	}
	return rating
}

// withReach records other agents' probes and registrations.
func (n *node) withReach(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case gateway.PathLeader, rpc.RegistryServiceRegisterProcedure:
			if p, ok := n.peer(r); ok && p.Name != n.id.Name {
				n.reach.note(p.Role)
			}
		}
		next.ServeHTTP(w, r)
	})
}

// watchUpstreams marks a gateway as cut off while it reaches no leader at all. It cannot rely on
// users' requests, because a load balancer sends none to an unhealthy gateway. One leader is
// enough, so that a failed cell or control plane never takes all gateways out of service.
func (n *node) watchUpstreams(ctx context.Context) {
	r, reached := n.gateway.router, time.Now()
	for client.Pause(ctx, upstreamCheckEvery) == nil {
		if n.registrar.known.Load() || n.reachesCellLeader(ctx, r.watcher.Table()) {
			reached = time.Now()
		}
		cutOff := time.Since(reached) >= reachWindow
		wasCutOff := n.setCutOff(cutOff)
		if cutOff && !wasCutOff {
			n.logger.Warn("gateway reaches no leader; its health check fails")
		}
	}
}

// reachesCellLeader probes every replica of every cell.
func (n *node) reachesCellLeader(ctx context.Context, routes *route.Table) bool {
	var found atomic.Bool
	var probes sync.WaitGroup
	cells := n.gateway.router.cellProbes
	for _, c := range routes.Cells() {
		if cells[c.Name] == nil {
			cells[c.Name] = n.transports.to(gateway.Peer{Role: wire.RoleCell, Cell: string(c.Name)})
		}

		transport := cells[c.Name]
		for _, replica := range c.Replicas {
			probes.Go(func() {
				status, err := askLeader(ctx, transport, replica.Address)
				if err == nil && status.Leader {
					found.Store(true)
				}
			})
		}
	}

	probes.Wait()
	return found.Load()
}
