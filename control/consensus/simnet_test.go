package consensus

import (
	"net"
	"sync"
	"time"
)

// route is one direction between two replicas.
type route struct{ from, to string }

// link is the condition of a route.
type link struct {
	delay time.Duration
	// stalled withholds all bytes. They arrive when the link heals, even if the sender has given
	// up.
	stalled bool
	// refused breaks the connections that were dialed in this direction, and rejects new ones.
	refused bool
}

// simNet adds delays and one-way cuts to a fakeNet. It needs a synctest bubble.
type simNet struct {
	*fakeNet
	sleep func(time.Duration)

	mu      sync.Mutex
	changed *sync.Cond
	links   map[route]link
	dialed  map[route][]net.Conn
}

func newSimNet(sleep func(time.Duration)) *simNet {
	n := &simNet{
		fakeNet: newFakeNet(), sleep: sleep,
		links: map[route]link{}, dialed: map[route][]net.Conn{},
	}
	n.changed = sync.NewCond(&n.mu)
	return n
}

func (n *simNet) set(l link, routes ...route) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range routes {
		n.links[r] = l
		if !l.refused {
			continue
		}
		for _, conn := range n.dialed[r] {
			conn.Close()
		}
		delete(n.dialed, r)
	}
	n.changed.Broadcast()
}

func (n *simNet) healLinks() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.links)
	n.changed.Broadcast()
}

// traverse blocks for as long as a packet takes on the route.
func (n *simNet) traverse(r route) {
	n.mu.Lock()
	for n.links[r].stalled {
		n.changed.Wait()
	}
	delay := n.links[r].delay
	n.mu.Unlock()
	n.sleep(time.Millisecond + delay)
}

func (n *simNet) relay(r route, from, to net.Conn) {
	defer to.Close()
	packet := make([]byte, 16<<10)
	for {
		size, err := from.Read(packet)
		n.traverse(r)
		if err != nil {
			return
		}
		if _, err := to.Write(packet[:size]); err != nil {
			return
		}
	}
}

// simTransport is a replica's end of a simNet.
type simTransport struct {
	*fakeTransport
	sim *simNet
}

func (t simTransport) Dial(id, address string, timeout time.Duration) (net.Conn, error) {
	n, out := t.sim, route{t.name, id}
	n.mu.Lock()
	refused := n.links[out].refused
	n.mu.Unlock()
	if refused {
		return nil, errUnreachable
	}
	far, err := t.fakeTransport.Dial(id, address, timeout)
	if err != nil {
		return nil, err
	}
	near, middle := net.Pipe()
	n.mu.Lock()
	n.dialed[out] = append(n.dialed[out], middle, far)
	n.mu.Unlock()
	go n.relay(out, middle, far)
	go n.relay(route{id, t.name}, far, middle)
	return near, nil
}
