package agent

import (
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/signin"
)

const (
	// ServerName is the name of fairlead server in a debug bundle, and its role in metrics.
	ServerName = "server"
	// ServerTLSDir holds a server's CA and the console's session key, below the state directory.
	ServerTLSDir = "tls"
)

// Server is the process of fairlead server. It has the roles and the logs of fairlead dev, but
// serves other machines and stores no API key's secret. Close stops it.
type Server struct {
	*Agent

	// URL is the API's base URL for other machines.
	URL string
	// CAFile and CAFingerprint identify the CA that clients must trust. They are empty unless the
	// server uses its own certificate.
	CAFile, CAFingerprint string
	// AdminKey is the first API key's secret, if this start created it and wrote it to no file.
	AdminKey string

	options  agentconfig.Server
	renewing background
}

// StartServer is like [Start] for fairlead server. It takes the certificate settings and the first
// API keys from options, and everything else from cfg.
func StartServer(ctx context.Context, cfg Config, options agentconfig.Server) (*Server, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := checkNotGrown(cfg.Dir); err != nil {
		return nil, err
	}

	a, err := newAgent(cfg, ServerName)
	if err != nil {
		return nil, err
	}

	a.requestGrace = clusterRequestGrace
	s := &Server{Agent: a, options: options}
	err = a.start(ctx, s.startRoles)
	if err == nil {
		err = s.ensureAdminKey(ctx) // last, so that a failed start does not lose the secret
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Server) startRoles(ctx context.Context) (http.Handler, *tls.Config, error) {
	if err := s.openRoles(ctx); err != nil {
		return nil, nil, err
	}
	if err := outlastSlowDisk(ctx, s.applyPolicy); err != nil {
		return nil, nil, err
	}

	// The CA follows the log, which may come from a backup or from fairlead dev.
	cluster, _ := s.control.machine.View().Cluster()
	ca, keys, err := identity.PrepareAuthority(filepath.Join(s.dir, ServerTLSDir), cluster.ID, wallClock())
	if err != nil {
		return nil, nil, err
	}
	if err := s.listen(ctx, s.settings.Listen); err != nil {
		return nil, nil, err
	}

	hosts := serverHosts(s.options.Hosts, s.listener.Addr())
	tlsConfig, err := s.startTLS(ctx, ca, hosts)
	if err != nil {
		return nil, nil, err
	}
	if err := s.publishURL(hosts[0]); err != nil {
		return nil, nil, err
	}

	err = s.startGateway(ctx,
		signin.Config{Cluster: cluster.ID, Secrets: func() [][]byte { return keys }})
	if err != nil {
		return nil, nil, err
	}

	// Clients already have these API keys, and use them as soon as a health check passes. The
	// workers' comes first, because a server with an admin API key is no longer new.
	if err := s.ensureWorkerKey(ctx); err != nil {
		return nil, nil, err
	}
	if err := s.ensureFirstAdminKey(ctx); err != nil {
		return nil, nil, err
	}
	return health(s.healthy).handler(s.gateway.site), tlsConfig, nil
}

// startTLS starts keeping the certificate current. It returns nil for plain HTTP.
func (s *Server) startTLS(ctx context.Context, ca *identity.CA, hosts []string) (*tls.Config, error) {
	server := s.options
	if server.PlainHTTP {
		return nil, nil //nolint:nilnil // no TLS
	}

	source := certificateFiles(server.TLSCertFile, server.TLSKeyFile)
	if server.TLSCertFile == "" {
		source = ownCertificate(ca, hosts, server.CertificateLifetime)
		fingerprint := ca.Fingerprint()
		s.CAFile = filepath.Join(s.dir, ServerTLSDir, identity.CAFile)
		s.CAFingerprint = hex.EncodeToString(fingerprint[:])
	}

	c, err := newServerCertificate(source, s.logger)
	if err != nil {
		return nil, err
	}

	s.certificateExpires = c.expires
	s.renewing.start(ctx, c.run)
	return c.tlsConfig(), nil
}

// publishURL sets s.URL, and writes the URL for local health checks to the state directory.
func (s *Server) publishURL(public string) error {
	scheme := "https://"
	if s.options.PlainHTTP {
		scheme = "http://"
	}

	local, port, err := net.SplitHostPort(s.listener.Addr().String())
	if err != nil {
		return err
	}
	if net.ParseIP(local).IsUnspecified() {
		local = "127.0.0.1"
	}

	s.URL = scheme + net.JoinHostPort(strings.TrimPrefix(public, "*."), port)
	return identity.WritePublic(filepath.Join(s.dir, agentconfig.ServerURLFile),
		[]byte(scheme+net.JoinHostPort(local, port)+"\n"))
}

// Close answers the open requests and stops the process.
func (s *Server) Close() error {
	s.renewing.end()
	return s.close()
}
