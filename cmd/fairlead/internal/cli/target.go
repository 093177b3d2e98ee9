package cli

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// role selects which of the development server's API keys a command uses.
type role int

// The roles of commands.
const (
	RoleTenant role = iota // submits and follows jobs
	RoleWorker
	RoleAdmin
	RoleApplication // submits for every tenant
)

// Target identifies the server to call and the credentials to use.
type Target struct {
	Addr    string
	Token   string
	KeyName string // describes the API key in messages; empty if there is no key
	Cell    string // the cell to query; empty for the API key's cell, or the only one
	// Tenant is the tenant that calls act for. It is empty for the API key's own tenant.
	Tenant string
	// KeyTenant is the tenant that the API key belongs to, if that is known without asking the
	// server.
	KeyTenant string
}

// ResolveTarget selects the server and the API key. It uses the configured key or, for a loopback
// server, one of the development server's keys. Having no key is not an error, because the server
// decides whether one is required.
func (a *App) ResolveTarget(l *config.Loaded, r role) (Target, error) {
	c := l.Config.Client
	id := Target{Addr: BaseURL(c.Addr)}
	if r == RoleTenant {
		id.Tenant = a.Tenant.ID
	}

	// --as on the command line overrides an API key from the environment or a file.
	asWins := l.FromFlag("as") && !l.FromFlag("token") && !l.FromFlag("token-file")
	if l.FromFlag("as") && !asWins {
		return id, failure.Usagef("specify only one of them",
			"--as cannot be combined with --token or --token-file")
	}

	if !asWins && c.Token != "" {
		id.Token, id.KeyName = string(c.Token), "the API key from "+sourceOf(l, "token")
		return id, nil
	}

	if !asWins && c.TokenFile != "" {
		token, err := ReadToken(c.TokenFile)
		id.Token, id.KeyName = token, "the API key in "+c.TokenFile
		return id, err
	}
	return a.devIdentity(l, id, r)
}

// BaseURL expands a validated address to a full URL.
func BaseURL(addr string) string {
	u, problem := config.ParseURL(addr)
	if problem != "" {
		return addr
	}
	return strings.TrimRight(u.String(), "/")
}

func sourceOf(l *config.Loaded, key string) string {
	source := l.Source(key)
	source = strings.TrimPrefix(source, "flag ")
	return strings.TrimPrefix(source, "env ")
}

func (a *App) devIdentity(l *config.Loaded, id Target, r role) (Target, error) {
	u, problem := config.ParseURL(id.Addr)
	if as := l.Config.Client.As; problem != "" || !setting.Loopback(u.Hostname()) {
		if as != "" {
			return id, failure.Usagef("pass an API key with --token or FAIRLEAD_TOKEN",
				"--as %s selects an API key of a local fairlead dev, but %s is not local", as, id.Addr)
		}
		return id, nil
	}

	dir := l.Config.Dev.Dir
	creds, err := config.ReadCredentials(dir)
	if errors.Is(err, config.ErrNoCredentials) {
		if as := l.Config.Client.As; as != "" {
			return id, failure.Usagef("run this command in the directory where fairlead dev was "+
				"started, or pass --dev-dir", "--as %s: %s contains no API keys from fairlead dev", as, dir)
		}
		return id, nil
	}

	if err != nil {
		return id, failure.New(failure.Usage, "cannot use the API keys of the local fairlead dev").
			Wrap(err)
	}

	key, err := chooseKey(creds.Keys, l.Config.Client.As, r, id.Tenant)
	if err != nil {
		return id, err
	}
	if l.Source("addr") == "" {
		id.Addr = BaseURL(creds.Addr)
	}

	id.Token, id.KeyName = key.Secret, "the API key "+key.Name+" from "+dir
	id.KeyTenant = key.Tenant
	if tenant := cmp.Or(id.Tenant, id.KeyTenant); tenant != "" && r == RoleTenant {
		a.Notef("Using %s at %s, for tenant %s.", id.KeyName, id.Addr, output.Safe(tenant))
	} else {
		a.Notef("Using %s at %s.", id.KeyName, id.Addr)
	}
	return id, nil
}

// chooseKey returns the API key named as. If as is empty, it returns a key that suits r and can act
// for the tenant, if one is given.
func chooseKey(keys []config.CredentialKey, as string, r role, tenant string) (config.CredentialKey, error) {
	var names []string
	for _, k := range keys {
		names = append(names, k.Name)
		if as == k.Name {
			return k, nil
		}
	}

	if as != "" {
		remedy := "use " + strings.Join(names, ", ")
		if near, ok := document.Nearest(as, names); ok {
			remedy = "did you mean " + near + "? Available keys: " + strings.Join(names, ", ")
		}
		return config.CredentialKey{}, failure.Usagef(remedy, "fairlead dev has no API key named %.40q",
			as)
	}

	if tenant != "" || r == RoleApplication {
		return chooseKeyForTenant(keys, tenant)
	}

	suits := map[role]func(config.CredentialKey) bool{
		RoleTenant: func(k config.CredentialKey) bool {
			return k.Tenant != "" && (k.May("submit") || k.May("read"))
		},
		RoleWorker: func(k config.CredentialKey) bool { return k.Tenant == "" && k.May("work") },
		RoleAdmin:  func(k config.CredentialKey) bool { return k.May("admin") },
	}[r]
	if i := slices.IndexFunc(keys, suits); i >= 0 {
		return keys[i], nil
	}

	return config.CredentialKey{}, failure.Usagef("select one with --as: "+strings.Join(names, ", "),
		"no API key of fairlead dev has the scope for this command")
}

// chooseKeyForTenant prefers the application's API key, which acts for every tenant, then the
// tenant's own key, and then an operator's.
func chooseKeyForTenant(keys []config.CredentialKey, tenant string) (config.CredentialKey, error) {
	for _, suits := range []func(config.CredentialKey) bool{
		func(k config.CredentialKey) bool { return k.Tenant == "" && k.May("submit") && k.May("read") },
		func(k config.CredentialKey) bool { return k.Tenant == tenant },
		func(k config.CredentialKey) bool { return k.May("operate") || k.May("admin") },
	} {
		if i := slices.IndexFunc(keys, suits); i >= 0 {
			return keys[i], nil
		}
	}
	return config.CredentialKey{}, failure.Usagef("select an API key with --as",
		"no API key of fairlead dev can act for tenant %.140q", tenant)
}

// tokenBytesMax limits the size of an API key file. A key has about 50 bytes.
const tokenBytesMax = 4096

// ReadToken reads an API key from a file.
func ReadToken(path string) (string, error) {
	text, err := smallfile.Read(path, tokenBytesMax)
	if err != nil {
		return "", failure.New(failure.Usage, "cannot read the API key").Wrap(err).
			Fix("check --token-file")
	}
	token := strings.TrimSpace(string(text))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", failure.Usagef("put only the secret that fairlead key create printed in the file",
			"%s does not contain an API key", path)
	}
	return token, nil
}
