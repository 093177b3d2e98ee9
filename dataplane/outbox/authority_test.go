package outbox

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A relay with verify-ca and no sslrootcert keeps connecting to a host whose name differs from its
// certificate's, and can warn of it. It still verifies the authority.
func TestVerifyCAWithoutAnAuthority(t *testing.T) {
	t.Setenv("HOME", t.TempDir()) // the driver looks for root.crt there
	t.Setenv("PGSSLROOTCERT", "")

	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{"other"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	root := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	file := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(file, root, 0o600); err != nil {
		t.Fatal(err)
	}

	for query, want := range map[string]bool{
		"sslmode=verify-ca": true, "sslmode=verify-ca&sslrootcert=" + file: false,
		"sslmode=verify-ca&sslrootcert=system": false, "sslmode=verify-full": false,
		"sslmode=require": false, "sslmode=prefer": false, "sslmode=disable": false,
	} {
		table, err := Open(t.Context(), "postgres://localhost:1,localhost:2/shop?"+query, "t", true)
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()

		if got := table.TrustsAnyHost(); got != want {
			t.Errorf("%s: TrustsAnyHost is %v", query, got)
		}
		if !want {
			continue
		}

		for _, config := range tlsConfigs(&table.pool.Config().ConnConfig.Config) {
			err := config.VerifyPeerCertificate([][]byte{der}, nil)
			if config.RootCAs == nil || err == nil || errors.As(err, new(x509.HostnameError)) {
				t.Fatalf("an unknown authority results in: %v", err)
			}
			config.RootCAs.AppendCertsFromPEM(root) // as if the system trusted it
			if err := config.VerifyPeerCertificate([][]byte{der}, nil); err != nil {
				t.Errorf("a trusted authority results in: %v", err)
			}
		}
	}
}
