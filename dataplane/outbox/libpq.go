package outbox

import (
	"context"
	"crypto/tls"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/fairlead/fairlead/cell"
)

// tuningParameters are libpq's client parameters that change neither the server that is reached nor
// how the connection is secured.
var tuningParameters = []string{
	"fallback_application_name", "gssdelegation", "gsslib", "keepalives", "keepalives_count",
	"keepalives_idle", "keepalives_interval", "load_balance_hosts", "sslcompression",
	"tcp_user_timeout",
}

// securityParameters are libpq's client parameters that could demand a protection that the driver
// lacks, each with its values that demand nothing.
var securityParameters = map[string][]string{
	"gssencmode": {"disable", "prefer"}, "requirepeer": nil, "requiressl": {"0"},
	"sslcrl": nil, "sslcrldir": nil,
}

var tlsVersions = map[string]uint16{
	"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11,
	"tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
}

// These match an empty sslcertmode in a URL and in a list of keywords.
var (
	emptyCertParameter = regexp.MustCompile(`([?&]sslcertmode=)(&|$)`)
	emptyCertKeyword   = regexp.MustCompile(`((?:^|\s)sslcertmode\s*=)\s*(?:''|$)`)
)

// defaultCertMode gives an empty sslcertmode its default, which templates rely on. The driver
// rejects one in a connection string, and also in the environment, which it reads itself.
func defaultCertMode(database string) string {
	if os.Getenv("PGSSLCERTMODE") == "" {
		_ = os.Unsetenv("PGSSLCERTMODE") // it fails only for an invalid name
	}
	database = emptyCertParameter.ReplaceAllString(database, "${1}allow${2}")
	return emptyCertKeyword.ReplaceAllString(database, "${1}allow")
}

// takeClientParameters removes libpq's client parameters from those that the driver would send to
// the server, which rejects them. It applies those that it can and returns the ignored ones.
func takeClientParameters(c *pgconn.Config) (ignored []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.RuntimeParams)) {
		value := c.RuntimeParams[name]
		harmless, isSecurity := securityParameters[name]
		var supported bool
		switch {
		case isSecurity || slices.Contains(tuningParameters, name):
			supported = !isSecurity || value == "" || slices.Contains(harmless, value)
			ignored = append(ignored, name)
		case name == "hostaddr":
			supported = useAddress(c, value)
		case name == "ssl_min_protocol_version" || name == "ssl_max_protocol_version":
			supported = limitTLS(c, name, value)
		default:
			continue
		}

		if !supported {
			return nil, &cell.FieldError{
				Field:   "outbox.database",
				Problem: "has a value of " + name + " that the relay cannot honor",
				Remedy: "remove the parameter; name the server with host and verify it with " +
					"sslmode=verify-full",
			}
		}
		delete(c.RuntimeParams, name)
	}
	return ignored, nil
}

// useAddress connects to an IP address, while the host's name is still used for TLS.
func useAddress(c *pgconn.Config, address string) bool {
	network, _ := pgconn.NetworkAddress(c.Host, c.Port)
	if _, err := netip.ParseAddr(address); err != nil || network != "tcp" || severalHosts(c) {
		return false
	}
	c.LookupFunc = func(context.Context, string) ([]string, error) { return []string{address}, nil }
	return true
}

func limitTLS(c *pgconn.Config, name, value string) bool {
	version, known := tlsVersions[strings.ToLower(value)]
	configs := []*tls.Config{c.TLSConfig}
	for _, fallback := range c.Fallbacks {
		configs = append(configs, fallback.TLSConfig)
	}

	for _, config := range configs {
		switch {
		case config == nil:
		case name == "ssl_min_protocol_version":
			config.MinVersion = version
		default:
			config.MaxVersion = version
		}
	}
	return known
}

func severalHosts(c *pgconn.Config) bool {
	return slices.ContainsFunc(c.Fallbacks, func(f *pgconn.FallbackConfig) bool {
		return f.Host != c.Host || f.Port != c.Port
	})
}
