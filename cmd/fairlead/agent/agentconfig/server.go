package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
)

// Server configures fairlead server, which runs every role in one process, for production.
type Server struct {
	// Dir is the state directory. It is created if it is missing.
	Dir string `mapstructure:"dir"`
	// Listen is the API's listen address. Port 0 picks a free port.
	Listen string `mapstructure:"listen"`
	// Hosts lists up to 16 names and addresses to add to the server's own certificate, which
	// already covers the machine's host name and addresses.
	Hosts []string `mapstructure:"hosts"`
	// CertificateLifetime is how long the server's own certificate is valid. The server renews it
	// after two thirds of that time.
	CertificateLifetime time.Duration `mapstructure:"certificate-lifetime"`
	// TLSCertFile names a PEM certificate chain to serve instead of the server's own. The server
	// picks up changes to it within ten seconds.
	TLSCertFile string `mapstructure:"tls-cert-file"`
	// TLSKeyFile names the PEM private key of tls-cert-file.
	TLSKeyFile string `mapstructure:"tls-key-file"`
	// PlainHTTP turns TLS off, for use behind a proxy that terminates it.
	PlainHTTP bool `mapstructure:"plain-http"`
	// FirstAdminKey is the admin API key that a new server starts with. A server that has ever had an
	// admin API key does not add it. If neither this nor admin-key-file is set, a new server prints a
	// random API key.
	FirstAdminKey setting.Secret `mapstructure:"first-admin-key"`
	// AdminKeyFile names a file with an admin API key, which the server adds at startup. If the
	// file is missing, the server writes a new key to it.
	AdminKeyFile string `mapstructure:"admin-key-file"`
	// WorkerKeyFile names a file with an API key for workers, which a new server adds at its first
	// start.
	WorkerKeyFile string `mapstructure:"worker-key-file"`
	// Policy is the scheduling policy: fairlead, fifo or the path of a policy file.
	Policy string `mapstructure:"policy"`

	Common `mapstructure:",squash"`
}

const (
	// DefaultServerDir is the default state directory of fairlead server.
	DefaultServerDir = "./fairlead-server"
	// ServerURLFile is the file in the state directory that holds the running server's local URL,
	// so that fairlead health needs none of the server's flags.
	ServerURLFile = "url"

	serverSection = "server."
)

// DefaultServer returns the defaults.
func DefaultServer() Server {
	return Server{
		Dir: DefaultServerDir, Listen: DefaultAgentListen, Policy: DefaultPolicy,
		CertificateLifetime: identity.LifetimeDefault,
		Common:              defaultCommon(controlserver.FirstUseTenantsDefault, "127.0.0.1:7703"),
	}
}

// ReadPolicy returns the policy that Policy names, as [Dev.ReadPolicy] does.
func (s Server) ReadPolicy() (policy.File, []setting.Fault) {
	return readPolicy(serverSection+"policy", s.Policy)
}

// ParseFirstAdminKey returns FirstAdminKey, or a *[cell.FieldError] that does not quote it.
func (s Server) ParseFirstAdminKey() (controlserver.Secret, error) {
	const (
		field  = "first-admin-key"
		remedy = `generate one with echo "flk_$(openssl rand -base64 32 | tr /+ _- | tr -d =)"`
	)

	secret, err := controlserver.ParseSecret(field, string(s.FirstAdminKey))
	if err != nil {
		return secret, cell.Invalidf(field, remedy,
			"must be flk_ followed by 32 random bytes in URL-safe Base64, 47 characters in all")
	}
	return secret, nil
}

// Validate returns every fault, including those in the policy file.
func (s Server) Validate() []setting.Fault {
	c := &setting.Checker{Section: serverSection}
	c.RejectIf(s.Dir == "", "dir", "give a directory such as "+DefaultServerDir, "is empty")
	if _, problem := checkListen(s.Listen); problem != "" {
		c.Reject("listen", remedyAddress, "%.100q %s", s.Listen, problem)
	}
	if s.FirstAdminKey != "" {
		c.Parsed(s.ParseFirstAdminKey())
	}

	s.checkTLS(c)
	_, faults := s.ReadPolicy()
	c.Add(faults...)
	c.Ranges(s, DefaultServer())
	s.check(c, "")
	return c.Faults
}

func (s Server) checkTLS(c *setting.Checker) {
	if s.PlainHTTP && s.TLSCertFile+s.TLSKeyFile != "" {
		c.Reject("plain-http", "remove one of them", "cannot be combined with a certificate")
	} else {
		checkKeyPair(c, s.TLSCertFile, s.TLSKeyFile)
	}

	setting.Within(c, "certificate-lifetime", s.CertificateLifetime, identity.LifetimeMin,
		identity.CALifetime, "give a duration such as 90d")
	if len(s.Hosts) > agentHostsMax {
		c.Reject("hosts", "name fewer", "has %d, but the limit is %d", len(s.Hosts), agentHostsMax)
	}

	for _, host := range s.Hosts {
		c.Field(identity.CheckHost("hosts", host))
	}
}

func checkKeyPair(c *setting.Checker, certFile, keyFile string) {
	const both = "give both the certificate and its key"
	c.RejectIf(certFile != "" && keyFile == "", "tls-key-file", both, "is empty")
	c.RejectIf(certFile == "" && keyFile != "", "tls-cert-file", both, "is empty")
}
