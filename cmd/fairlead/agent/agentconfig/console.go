package agentconfig

import (
	"crypto/x509"
	"net/url"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/console"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/signin"
)

// Console configures the web console. Give all gateways and control plane agents the same values.
type Console struct {
	// Off disables the console.
	Off bool `mapstructure:"off"`
	// Name is shown at the top of every page, such as production.
	Name string `mapstructure:"name"`
	// URL is the address at which browsers reach the gateways. Sign-in links use it, and OpenID
	// Connect requires it.
	URL string `mapstructure:"url"`
	// SessionLifetime is how long a user stays signed in.
	SessionLifetime time.Duration `mapstructure:"session-lifetime" range:"1s..30d"`
	// Refresh is the minimum time between updates of an open page.
	Refresh time.Duration `mapstructure:"refresh" range:"100ms..1m"`
	// StreamsMax limits the operators' pages that one gateway updates live. All tenants together
	// get as many again, and one tenant an eighth of that. Further pages load but do not update.
	StreamsMax int `mapstructure:"streams-max" range:"1..100000"`
	// TenantPagesMax limits the pages that one gateway renders for a tenant at a time. Further
	// requests wait, and get 429 after 10 seconds.
	TenantPagesMax int `mapstructure:"tenant-pages-max" range:"1..1000"`
	// LooksPerHour limits the payloads and logs per hour that one gateway shows a tenant, so that no
	// tenant can flood the audit log.
	LooksPerHour int  `mapstructure:"looks-per-hour" range:"1..100000"`
	OIDC         OIDC `mapstructure:"oidc"`
}

// OIDC configures single sign-on with an OpenID Connect provider.
type OIDC struct {
	// Issuer is the provider's issuer URL. If unset, single sign-on is off.
	Issuer string `mapstructure:"issuer"`
	// ClientID is the client ID registered with the provider.
	ClientID string `mapstructure:"client-id"`
	// ClientSecretFile names a file that contains the client secret.
	ClientSecretFile string `mapstructure:"client-secret-file"`
	// CAFile names a file with the provider's certificate authorities. If unset, the system's are
	// used.
	CAFile string `mapstructure:"ca-file"`
	// Scopes lists the scopes to request in addition to openid. If unset, they are email, profile
	// and, if the provider accepts it, groups.
	Scopes []string `mapstructure:"scopes"`
	// GroupsClaim is the claim with the user's groups, as a name or a path such as
	// realm_access.roles. If unset, it is groups. With email, the address must be verified.
	GroupsClaim string `mapstructure:"groups-claim"`
	// Groups maps groups to scopes, such as sre=operate or staff=read@acme.
	Groups []string `mapstructure:"groups"`
}

func defaultConsole() Console {
	return Console{
		SessionLifetime: signin.LifetimeDefault, LooksPerHour: signin.LooksPerHourDefault,
		Refresh: console.RefreshDefault, StreamsMax: console.StreamsMaxDefault,
		TenantPagesMax: console.TenantPagesMaxDefault,
		OIDC:           OIDC{GroupsClaim: "groups"},
	}
}

// validate returns every fault. needsURL is false if the process knows its own URL.
func (c Console) validate(section string, needsURL bool) []setting.Fault {
	check := &setting.Checker{Section: section + "console."}
	u, ok := protectedURL(c.URL)
	if (c.URL != "" || (needsURL && c.OIDC.Issuer != "")) && (!ok || len(u.Path) > 1) {
		check.Reject("url",
			"give the address that browsers use, without a path, such as https://jobs.example.com",
			"is %.100q", c.URL)
	}
	_, faults := c.OIDC.Read(section)
	return append(check.Faults, faults...)
}

// protectedURL parses a URL, and reports whether it uses TLS or stays on this machine.
func protectedURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && u.Host != "" && u.User == nil && !strings.ContainsAny(text, "?#") &&
		(u.Scheme == "https" || (u.Scheme == "http" && setting.Loopback(u.Hostname())))
}

// Read loads the provider's settings and files. It returns nil if no provider is configured.
func (o OIDC) Read(section string) (*signin.OIDC, []setting.Fault) {
	if o.Issuer+o.ClientID+o.ClientSecretFile == "" && len(o.Groups) == 0 {
		return nil, nil
	}

	c := setting.Checker{Section: section + "console.oidc."}
	need := func(ok bool, key, value, remedy string) {
		c.RejectIf(!ok, key, remedy, "is %.100q", value)
	}
	const fileBytesMax = 4 << 20
	secret, err := smallfile.Read(o.ClientSecretFile, fileBytesMax)
	oidc := &signin.OIDC{
		Issuer: o.Issuer, ClientID: o.ClientID, Scopes: o.Scopes, GroupsClaim: o.GroupsClaim,
		ClientSecret: gateway.Secret(strings.TrimSpace(string(secret))),
	}
	_, ok := protectedURL(o.Issuer)
	need(ok, "issuer", o.Issuer, "give the provider's issuer, such as https://id.example.com")
	need(o.ClientID != "", "client-id", "",
		"give the client id that the provider assigned to Fairlead")
	need(err == nil && oidc.ClientSecret != "", "client-secret-file", o.ClientSecretFile,
		"name a readable file that contains the client secret")
	need(o.GroupsClaim != "", "groups-claim", "", "name the claim that lists a user's groups")
	need(len(o.Groups) > 0, "groups", "", "list the groups that may sign in, such as sre=operate")

	if o.CAFile != "" {
		oidc.Roots = x509.NewCertPool()
		pem, err := smallfile.Read(o.CAFile, fileBytesMax)
		need(err == nil && oidc.Roots.AppendCertsFromPEM(pem), "ca-file", o.CAFile,
			"name a readable file with PEM certificates")
	}

	for _, text := range o.Groups {
		g, err := signin.ParseGrant("groups", text)
		c.Field(err)
		oidc.Grants = append(oidc.Grants, g)
	}
	return oidc, c.Faults
}
