package identity

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// renewals is a cluster with two-minute certificates and a clock that the test moves.
type renewals struct {
	t   *testing.T
	dir string
	now time.Time
}

func newRenewals(t *testing.T) *renewals {
	t.Helper()
	r := &renewals{t: t, dir: t.TempDir(), now: time.Now().Truncate(time.Second)}
	cfg := PrepareConfig{Dir: r.dir, AdminSecret: func() string { return "secret" }}
	for _, role := range []Role{RoleControl, RoleGateway, RoleStandby} {
		cfg.Agents = append(cfg.Agents, Request{
			Identity: Identity{Role: role, Name: string(role)},
			Hosts:    []string{"a.example", "10.0.0.7"}, Lifetime: 2 * time.Minute,
		})
	}
	_, err := Prepare(cfg, r.now)
	r.must(err)
	return r
}

func (r *renewals) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *renewals) try(name string) (*Store, error) {
	return open(filepath.Join(r.dir, name), filepath.Join(r.dir, name+"-state"),
		func() time.Time { return r.now })
}

func (r *renewals) open(name string) *Store {
	r.t.Helper()
	s, err := r.try(name)
	r.must(err)
	return s
}

func TestRenewalOutlivesTheProvisionedCertificate(t *testing.T) {
	r := newRenewals(t)
	gateway := r.open("gateway")
	provisioned := gateway.Certificate()
	for range 8 {
		if due := gateway.RenewAt().Sub(r.now); due != 80*time.Second {
			t.Fatalf("the renewal is due in %v", due)
		}
		r.now = gateway.RenewAt()
		// The control agent's own certificate has expired by the second round.
		cert, err := r.open("control").Reissue(gateway.Certificate(), gateway.Identity(),
			gateway.Identity())
		r.must(err)
		r.must(gateway.Install(cert, nil))
	}
	r.must(WritePublic(filepath.Join(r.dir, "gateway", CertFile), provisioned)) // as if read-only
	r.must(gateway.Reload())
	for _, s := range []*Store{gateway, r.open("gateway")} {
		if s.Expires().Sub(r.now) != 2*time.Minute || !covers(s, "a.example") ||
			!covers(s, "10.0.0.7") {
			t.Errorf("the certificate expires at %v, or lost its hosts", s.Expires())
		}
	}
	r.now = r.now.Add(time.Hour)
	if _, err := r.try("gateway"); err == nil {
		t.Error("an expired certificate was loaded without the CA's key")
	}
}

func TestRenewalKeepsTheIdentity(t *testing.T) {
	r := newRenewals(t)
	control, gateway, standby := r.open("control"), r.open("gateway"), r.open("standby")
	id := gateway.Identity()
	r.now = r.now.Add(time.Minute)
	if _, err := gateway.Reissue(gateway.Certificate(), id, id); !errors.Is(err, ErrNoAuthority) {
		t.Errorf("an agent without the CA's key got %v", err)
	}
	if _, err := control.Reissue(standby.Certificate(), id, id); err == nil {
		t.Error("another agent's certificate was renewed")
	}
	promoted := id
	promoted.Role = RoleControl
	cert, err := control.Reissue(gateway.Certificate(), id, promoted)
	r.must(err)
	if gateway.Install(cert, nil) == nil || standby.Install(cert, nil) == nil {
		t.Error("a certificate for another role or key was installed")
	}
	r.now = r.now.Add(time.Hour)
	if _, err := control.Reissue(gateway.Certificate(), id, id); err == nil {
		t.Error("an expired certificate was renewed")
	}
}

func TestStandbyKeepsItsRoleUntilItsStateIsLost(t *testing.T) {
	r := newRenewals(t)
	control, standby := r.open("control"), r.open("standby")
	as := standby.Identity()
	as.Role = RoleControl
	cert, err := control.Reissue(standby.Certificate(), standby.Identity(), as)
	r.must(err)
	key, err := control.CA().Key()
	r.must(err)
	r.must(standby.Install(cert, key))
	s := r.open("standby")
	if s.Identity() != as || s.CA() == nil || s.Provisioned().Role != RoleStandby {
		t.Errorf("the assigned standby is %v", s.Identity())
	}
	r.must(os.RemoveAll(filepath.Join(r.dir, "standby-state")))
	if s := r.open("standby"); s.Identity().Role != RoleStandby || s.CA() != nil {
		t.Errorf("the emptied standby is %v", s.Identity())
	}
}

// covers reports whether clients accept a store's certificate for a host.
func covers(s *Store, host string) bool { return s.current.Load().leaf.VerifyHostname(host) == nil }
