package identity

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"
)

func TestRecheck(t *testing.T) {
	ca := newCA(t, "fl-one")
	request := Request{
		Identity: Identity{Role: RoleGateway, Name: "gateway-1"}, Hosts: []string{"127.0.0.1"},
	}
	peer := agent(t, ca, RoleCell, "cell-a-1", "cell-a")
	stateOf := func(s *Store) tls.ConnectionState {
		leaf, err := x509.ParseCertificate(s.current.Load().cert.Certificate[0])
		if err != nil {
			t.Fatal(err)
		}
		return tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}}
	}
	reissue := func(s *Store, by *CA) {
		issued, err := by.Issue(request, start)
		if err != nil {
			t.Fatal(err)
		}
		putAgent(t, s.dir, by, issued)
		if s.Reload() != nil {
			t.Fatal("the reload failed")
		}
	}
	later := func(s *Store) { s.now = func() time.Time { return start.Add(2 * time.Second) } }
	expiring := forge(t, peer, ca, func(c *x509.Certificate) {
		c.NotAfter = start.Add(time.Second)
	})
	for name, tt := range map[string]struct {
		peer         *Store
		change       func(*Store)
		renew, fails bool
	}{
		"nothing changes":                {peer, later, false, false},
		"the peer's certificate expires": {expiring, later, false, true},
		"the own certificate is rotated": {peer, func(s *Store) { reissue(s, ca) }, true, false},
		"the authority is replaced": {
			peer, func(s *Store) { reissue(s, newCA(t, "fl-one")) }, false, true,
		},
	} {
		s := storeAt(t, agentDir(t, ca, request), start)
		check := s.Recheck(stateOf(tt.peer))
		if renew, err := check(); renew || err != nil {
			t.Errorf("%s: at first got %v, %v", name, renew, err)
		}
		tt.change(s)
		if renew, err := check(); renew != tt.renew || (err != nil) != tt.fails {
			t.Errorf("%s: got %v, %v", name, renew, err)
		}
	}
}
