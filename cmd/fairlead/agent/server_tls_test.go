package agent

import (
	"context"
	"crypto/tls"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/control/identity"
)

func runCertificate(t *testing.T, source certificateSource) *serverCertificate {
	t.Helper()
	c, err := newServerCertificate(source, slog.New(slog.DiscardHandler))
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	go c.run(ctx)
	return c
}

func newTestCA(t *testing.T) *identity.CA {
	t.Helper()
	ca, err := identity.CreateCA("test", time.Now())
	check(t, err)
	return ca
}

func TestServerRenewsItsCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runCertificate(t, ownCertificate(newTestCA(t), []string{"localhost"}, 2*time.Minute))
		served := map[*tls.Certificate]bool{}
		for range 600 {
			time.Sleep(time.Second)
			served[c.current.Load()] = true
			if left := time.Until(c.expires()); left < 30*time.Second {
				t.Fatalf("the certificate has only %v left", left)
			}
		}
		if len(served) != 8 {
			t.Errorf("%d certificates in ten minutes, want one every 80 s", len(served))
		}
	})
}

func TestServerRereadsCertificateFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, dir := newTestCA(t), t.TempDir()
		cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
		write := func(path string, content []byte) {
			if err := identity.WriteSecret(path, content); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		issue := func(name string) identity.Issued {
			id := identity.Identity{Role: identity.RoleGateway, Name: name}
			issued, err := ca.Issue(identity.Request{Identity: id}, time.Now())
			check(t, err)
			return issued
		}
		first, second := issue("first"), issue("second")
		write(cert, append([]byte("\ufeff"), first.Certificate...)) // as Windows editors save it
		write(key, append([]byte("\ufeff"), first.Key...))
		c := runCertificate(t, certificateFiles(cert, key))
		write(cert, second.Certificate)
		if name := c.current.Load().Leaf.Subject.CommonName; name != "first" {
			t.Errorf("with a key that does not match, it serves %q", name)
		}
		write(key, second.Key)
		if name := c.current.Load().Leaf.Subject.CommonName; name != "second" {
			t.Errorf("after the renewal, it serves %q", name)
		}
	})
}
