package gossip

import (
	"net"
	"net/netip"
	"slices"
)

// IPsOf returns the IP addresses of the live agents whose API or Raft address has this host name.
func (g *Gossip) IPsOf(host string) []netip.Addr {
	g.mu.Lock()
	defer g.mu.Unlock()

	var ips []netip.Addr
	for _, e := range g.members { // order-free: they are sorted below
		named := hostOf(e.APIAddress) == host || hostOf(e.raft) == host
		if !named || e.State != StateAlive {
			continue
		}
		if address, err := netip.ParseAddrPort(e.GossipAddress); err == nil {
			ips = append(ips, address.Addr())
		}
	}

	slices.SortFunc(ips, netip.Addr.Compare)
	return slices.Compact(ips)
}

// Responds reports whether the named agent answers a ping, which takes at most half a second. True
// proves that its process is running. False proves nothing.
func (g *Gossip) Responds(name string) bool {
	g.mu.Lock()
	member := g.members[name]
	g.mu.Unlock()

	address, err := netip.ParseAddrPort(member.GossipAddress)
	if err != nil {
		return false // the agent is unknown
	}
	_, err = g.list.Ping(name, net.UDPAddrFromAddrPort(address))
	return err == nil
}
