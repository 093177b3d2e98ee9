package agentconfig

import (
	"crypto/x509"
	"net/url"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/costing"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/console"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/signin"
)

// Console says how gateways and control agents serve the console. Give all of them the same.
type Console struct {
	// Off leaves the console out. Default false.
	Off bool `mapstructure:"off"`
	// Name stands at the top of every page, such as production.
	Name string `mapstructure:"name"`
	// URL is where browsers reach the gateways. OpenID Connect needs it, and links use it.
	URL string `mapstructure:"url"`
	// SessionLifetime is how long one stays signed in. Default 12 h.
	SessionLifetime time.Duration `mapstructure:"session-lifetime"`
	// Refresh is the least time between two updates of an open page. Default 2 s.
	Refresh time.Duration `mapstructure:"refresh"`
	// StreamsMax bounds the pages that one gateway updates live. Default 64.
	StreamsMax int `mapstructure:"streams-max"`
	// TenantPagesMax bounds the pages that one gateway makes for a tenant at a time. Default 2.
	TenantPagesMax int `mapstructure:"tenant-pages-max"`
	// LooksPerHour bounds the payloads that one gateway shows to a tenant. Default 60.
	LooksPerHour int  `mapstructure:"looks-per-hour"`
	OIDC         OIDC `mapstructure:"oidc"`
}

// OIDC is an OpenID Connect provider. Without an issuer there is none.
type OIDC struct {
	Issuer           string `mapstructure:"issuer"`
	ClientID         string `mapstructure:"client-id"`
	ClientSecretFile string `mapstructure:"client-secret-file"`
	// CAFile holds the authorities of the provider's certificate. Default the system's.
	CAFile string `mapstructure:"ca-file"`
	// Scopes are asked of the provider beside openid. Default email and profile.
	Scopes []string `mapstructure:"scopes"`
	// GroupsClaim names the claim with a person's groups. Default groups.
	GroupsClaim string `mapstructure:"groups-claim"`
	// Groups map groups to scopes, as sre=operate or staff=read@acme.
	Groups []string `mapstructure:"groups"`
}

func defaultConsole() Console {
	return Console{
		SessionLifetime: signin.LifetimeDefault, LooksPerHour: signin.LooksPerHourDefault,
		Refresh: console.RefreshDefault, StreamsMax: console.StreamsMaxDefault,
		TenantPagesMax: console.TenantPagesMaxDefault,
		OIDC:           OIDC{Scopes: []string{"email", "profile"}, GroupsClaim: "groups"},
	}
}

// validate returns every fault. needsURL is false where the process knows its own.
func (c Console) validate(section string, needsURL bool) []setting.Fault {
	check := &limitCheck{section: section + "console."}
	const duration, number = "give a duration in that range", "give a number in that range"
	within(check, "session-lifetime", c.SessionLifetime, time.Second, 30*24*time.Hour, duration)
	within(check, "refresh", c.Refresh, 100*time.Millisecond, time.Minute, duration)
	within(check, "streams-max", c.StreamsMax, 1, 100_000, number)
	within(check, "tenant-pages-max", c.TenantPagesMax, 1, 1000, number)
	within(check, "looks-per-hour", c.LooksPerHour, 1, 100_000, number)
	u, ok := protectedURL(c.URL)
	if (c.URL != "" || needsURL && c.OIDC.Issuer != "") && (!ok || len(u.Path) > 1) {
		check.fault("url",
			"give the address that browsers use, without a path, such as https://jobs.example.com",
			"is %.100q", c.URL)
	}
	_, faults := c.OIDC.Read(section)
	return append(check.faults, faults...)
}

// protectedURL reads a URL that has TLS, or does not leave this machine.
func protectedURL(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	return u, err == nil && u.Host != "" && u.User == nil && !strings.ContainsAny(text, "?#") &&
		(u.Scheme == "https" || u.Scheme == "http" && setting.Loopback(u.Hostname()))
}

// Read returns the provider with the content of its files, and nil when there is none.
func (o OIDC) Read(section string) (_ *signin.OIDC, faults []setting.Fault) {
	if o.Issuer+o.ClientID+o.ClientSecretFile == "" && len(o.Groups) == 0 {
		return nil, nil
	}
	section += "console.oidc."
	need := func(ok bool, key, value, remedy string) {
		if !ok {
			faults = append(faults, setting.Faultf(section+key, remedy, "is %.100q", value))
		}
	}
	const fileBytesMax = 4 << 20
	secret, err := setting.ReadBounded(o.ClientSecretFile, fileBytesMax)
	p := &signin.OIDC{
		Issuer: o.Issuer, ClientID: o.ClientID, Scopes: o.Scopes, GroupsClaim: o.GroupsClaim,
		ClientSecret: gateway.Secret(strings.TrimSpace(string(secret))),
	}
	_, ok := protectedURL(o.Issuer)
	need(ok, "issuer", o.Issuer, "give the provider's issuer, such as https://id.example.com")
	need(o.ClientID != "", "client-id", "", "give the id under which the provider knows Fairlead")
	need(err == nil && p.ClientSecret != "", "client-secret-file", o.ClientSecretFile,
		"name a readable file that holds the client's secret")
	need(o.GroupsClaim != "", "groups-claim", "", "name the claim with a person's groups")
	need(len(o.Groups) > 0, "groups", "", "say who may sign in, such as sre=operate")
	if o.CAFile != "" {
		p.Roots = x509.NewCertPool()
		pem, err := setting.ReadBounded(o.CAFile, fileBytesMax)
		need(err == nil && p.Roots.AppendCertsFromPEM(pem), "ca-file", o.CAFile,
			"name a readable file with certificates in PEM")
	}
	for _, text := range o.Groups {
		g, err := signin.ParseGrant(section+"groups", text)
		if err != nil {
			faults = append(faults, setting.FieldFault(err))
		}
		p.Grants = append(p.Grants, g)
	}
	return p, faults
}

func validatePrice(section, price string) []setting.Fault {
	if _, err := costing.ParsePrice(section+"price", price); err != nil && price != "" {
		return []setting.Fault{setting.FieldFault(err)}
	}
	return nil
}
