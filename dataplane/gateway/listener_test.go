package gateway

import (
	"net"
	"sync"
	"testing"
)

// fakeListener returns connections from the addresses that the test supplies.
type fakeListener struct {
	net.Listener
	from chan string
	far  []net.Conn
}

func (f *fakeListener) Accept() (net.Conn, error) {
	addr, ok := <-f.from
	if !ok {
		return nil, net.ErrClosed
	}
	near, far := net.Pipe()
	f.far = append(f.far, far)
	return fakeConn{near, addr}, nil
}

type fakeConn struct {
	net.Conn
	addr string
}

func (f fakeConn) RemoteAddr() net.Addr {
	a, err := net.ResolveTCPAddr("tcp", f.addr)
	if err != nil {
		panic(err)
	}
	return a
}

func TestConnectionLimits(t *testing.T) {
	type step struct {
		from     string
		accepted bool
	}
	cases := map[string]struct {
		total, perIP int
		steps        []step
	}{
		"per address": {
			10, 2, []step{
				{"192.0.2.1:1", true},
				{"192.0.2.1:2", true},
				{"192.0.2.1:3", false},
				{"192.0.2.2:1", true},
			},
		},
		"loopback is exempt": {
			10, 1, []step{
				{"127.0.0.1:1", true}, {"127.0.0.1:2", true}, {"[::1]:1", true}, {"[::1]:2", true},
			},
		},
		"a site of ipv6": {
			10, 1, []step{
				{"[2001:db8::1]:1", true},
				{"[2001:db8::2]:1", false},
				{"[2001:db8:0:1::1]:1", true},
			},
		},
		"ipv4 in ipv6": {10, 1, []step{{"[::ffff:192.0.2.1]:1", true}, {"192.0.2.1:2", false}}},
		"in all": {
			2, 2, []step{{"192.0.2.1:1", true}, {"192.0.2.2:1", true}, {"192.0.2.3:1", false}},
		},
		"in all with loopback": {
			2, 2, []step{{"127.0.0.1:1", true}, {"127.0.0.1:2", true}, {"127.0.0.1:3", false}},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			g := open(t, fakeDirectory{}, func(cfg *Config) {
				cfg.ConnectionsMax, cfg.ConnectionsPerIPMax = c.total, c.perIP
			})
			inner := &fakeListener{from: make(chan string, len(c.steps)+1)}
			l, ok := g.Listener(inner).(*listener)
			if !ok {
				t.Fatal("another type")
			}
			var got []*conn
			for _, s := range c.steps {
				inner.from <- s.from
			}
			close(inner.from)
			for {
				c, err := l.Accept()
				if err != nil {
					break
				}
				accepted, ok := c.(*conn)
				if !ok {
					t.Fatalf("%T", c)
				}
				got = append(got, accepted)
			}
			if len(got) != len(c.steps) {
				t.Fatalf("%d of %d are answered", len(got), len(c.steps))
			}
			for i, s := range c.steps {
				if got[i].limit == "" != s.accepted {
					t.Errorf("%s breaks %q, accepted: %v", s.from, got[i].limit, s.accepted)
				}
			}
			// Repeated or concurrent calls of Close free a connection's slot once.
			var wg sync.WaitGroup
			for _, conn := range got {
				for range 3 {
					wg.Go(func() { _ = conn.Close() })
				}
			}
			wg.Wait()
			if l.open != 0 || l.rejected != 0 || l.perIP.Len() != 0 {
				t.Errorf("%d open, %d rejected, %v by address at the end",
					l.open, l.rejected, l.perIP)
			}
		})
	}
}
