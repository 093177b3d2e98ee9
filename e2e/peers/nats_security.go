package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/fairlead/fairlead/control/identity"
)

const natsUser = "application"

// natsSecurity protects a NATS cluster as Fairlead's is protected: clients use TLS and a password,
// and servers use mutual TLS. The zero value leaves every connection plain and anonymous.
type natsSecurity struct {
	client string // the server's settings for clients
	route  string // its settings for other servers
	dial   []nats.Option
}

// newNATSSecurity writes a certificate into dir. It comes from Fairlead's certificate authority, so
// that both systems use the same kind of key.
func newNATSSecurity(dir string) (natsSecurity, error) {
	ca, err := identity.CreateCA("nats", time.Now())
	if err != nil {
		return natsSecurity{}, err
	}
	issued, err := ca.Issue(identity.Request{
		Identity: identity.Identity{Role: identity.RoleGateway, Name: "nats"},
		Hosts:    []string{loopback},
	}, time.Now())
	if err != nil {
		return natsSecurity{}, err
	}

	caFile := filepath.Join(dir, "ca.pem")
	certFile := filepath.Join(dir, "cert.pem")
	keyFile := filepath.Join(dir, "key.pem")
	err = errors.Join(
		os.WriteFile(caFile, ca.Certificate(), 0o600),
		os.WriteFile(certFile, issued.Certificate, 0o600),
		os.WriteFile(keyFile, issued.Key, 0o600))
	if err != nil {
		return natsSecurity{}, err
	}

	// NATS always verifies the certificates of both ends of a route.
	tls := fmt.Sprintf("tls {cert_file: %q, key_file: %q, ca_file: %q}", certFile, keyFile, caFile)
	password := rand.Text()
	return natsSecurity{
		client: fmt.Sprintf("%s\nauthorization {user: %q, password: %q}", tls, natsUser, password),
		route:  tls,
		dial:   []nats.Option{nats.RootCAs(caFile), nats.UserInfo(natsUser, password)},
	}, nil
}
