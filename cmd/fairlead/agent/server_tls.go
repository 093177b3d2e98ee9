package agent

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/client"
)

// certificateRefreshEvery is how often a server checks whether its certificate must be replaced.
const certificateRefreshEvery = 10 * time.Second

// certificateSource returns the certificate to serve from now on. current is nil at first.
type certificateSource func(current *tls.Certificate) (*tls.Certificate, error)

// ownCertificate issues a certificate, and another after two thirds of its lifetime. They are kept
// in memory only, so a server that was off for long never starts with an expired one.
func ownCertificate(ca *identity.CA, hosts []string, lifetime time.Duration) certificateSource {
	return func(current *tls.Certificate) (*tls.Certificate, error) {
		now := time.Now()
		if current != nil && now.After(current.Leaf.NotBefore) &&
			(current.Leaf.NotAfter.Sub(now) > lifetime/3 || current.Leaf.NotAfter.Equal(ca.Expires())) {
			return current, nil
		}

		issued, err := ca.Issue(identity.Request{
			Identity: identity.Identity{Role: identity.RoleGateway, Name: ServerName},
			Hosts:    hosts, Lifetime: lifetime,
		}, now)
		if err != nil {
			return nil, err
		}

		// The chain includes the CA for clients that know only its fingerprint.
		pair, err := tls.X509KeyPair(append(issued.Certificate, ca.Certificate()...), issued.Key)
		return &pair, err
	}
}

// certificateFiles reads a certificate that another program renews.
func certificateFiles(certFile, keyFile string) certificateSource {
	return func(*tls.Certificate) (*tls.Certificate, error) {
		pair, err := loadKeyPair(certFile, keyFile)
		if err != nil {
			return nil, cell.Invalidf("tls-cert-file",
				"give a PEM certificate chain, and its private key as --tls-key-file",
				"cannot be used (%v)", err)
		}
		return &pair, nil
	}
}

// pemFileBytesMax limits a certificate chain or a private key, which has a few KiB.
const pemFileBytesMax = 1 << 20

// loadKeyPair is like [tls.LoadX509KeyPair], but accepts a byte order mark and UTF-16.
func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	chain, err := smallfile.Read(certFile, pemFileBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := smallfile.Read(keyFile, pemFileBytesMax)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(chain, key)
}

// serverCertificate holds the certificate that a server presents. It is safe for concurrent use.
type serverCertificate struct {
	source  certificateSource
	logger  *slog.Logger
	current atomic.Pointer[tls.Certificate]
}

func newServerCertificate(source certificateSource, logger *slog.Logger) (*serverCertificate, error) {
	first, err := source(nil)
	if err != nil {
		return nil, err
	}
	c := &serverCertificate{source: source, logger: logger}
	c.current.Store(first)
	return c, nil
}

func (c *serverCertificate) expires() time.Time { return c.current.Load().Leaf.NotAfter }

func (c *serverCertificate) tlsConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return c.current.Load(), nil
		},
	}
}

// run replaces the certificate when its source has another, until ctx ends.
func (c *serverCertificate) run(ctx context.Context) {
	failures := 0
	for client.Pause(ctx, certificateRefreshEvery) == nil {
		current := c.current.Load()
		next, err := c.source(current)
		if err != nil {
			// One failure is expected when the files are read between two writes.
			failures++
			if failures == 2 {
				c.logger.Error("certificate reload failed; keeping the old certificate", "error", err)
			}
			continue
		}

		failures = 0
		c.current.Store(next)
		if !next.Leaf.Equal(current.Leaf) {
			c.logger.Info("certificate renewed", "expires", c.expires().UTC().Format(time.RFC3339))
		}
	}
}

// withPublicCertificate adds a gateway's agent.tls-cert-file to its TLS configuration. The name
// that a client asks for selects the certificate, because other agents, and clients that connect by
// an internal name or an address, trust only the cluster's CA.
func (n *node) withPublicCertificate(cluster *tls.Config) (_ *tls.Config, err error) {
	a := n.cfg.Agent
	if a.TLSCertFile == "" {
		return cluster, nil
	}
	n.public, err = newServerCertificate(certificateFiles(a.TLSCertFile, a.TLSKeyFile), n.logger)
	if err != nil {
		return nil, err
	}

	advertised, _, _ := net.SplitHostPort(a.APIAddress()) // the address was validated
	public := n.public.tlsConfig()
	both := cluster.Clone()
	both.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		covered := n.public.current.Load().Leaf.VerifyHostname(hello.ServerName) == nil
		if covered && hello.ServerName != advertised {
			return public, nil
		}
		return cluster.GetConfigForClient(hello)
	}
	return both, nil
}

// serverHosts returns the names and addresses for a server's own certificate, beginning with the
// one that clients most likely use.
func serverHosts(configured []string, listening net.Addr) []string {
	candidates := slices.Clone(configured)
	if tcp, ok := listening.(*net.TCPAddr); ok && !tcp.IP.IsUnspecified() {
		candidates = append(candidates, tcp.IP.String())
	}

	name, _ := os.Hostname() // an empty name is dropped below
	candidates = append(candidates, name, "localhost", "127.0.0.1", "::1")
	addresses, _ := net.InterfaceAddrs() // without them, clients connect by name
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			candidates = append(candidates, network.IP.String())
		}
	}

	var hosts []string
	for _, host := range candidates {
		if identity.CheckHost("", host) == nil && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts[:min(len(hosts), identity.HostsMax)]
}
