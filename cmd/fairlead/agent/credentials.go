package agent

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/control/state"
)

// writeCredentials replaces the file atomically, and makes it readable only by its owner.
func writeCredentials(dir string, c config.Credentials) error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	err = identity.WriteSecret(filepath.Join(dir, config.CredentialsFile), append(b, '\n'))
	if err != nil {
		return fmt.Errorf("writing the dev credentials: %w", err)
	}
	return nil
}

// wantedKeys returns the API keys of fairlead dev: one for operators, one for workers, one for an
// application that serves all tenants, and one for each sample tenant.
func wantedKeys(tenants []string) []config.CredentialKey {
	keys := []config.CredentialKey{
		{Name: "admin", Scopes: []string{"admin", "operate"}},
		{Name: "worker", Scopes: []string{"work"}},
		{Name: "application", Scopes: []string{"submit", "read"}},
	}
	for _, t := range tenants {
		keys = append(keys, config.CredentialKey{Name: t, Tenant: t, Scopes: []string{"submit", "read"}})
	}
	return keys
}

// bootstrap applies the configured objects, creates the missing sample tenants and API keys, and
// returns all keys with their secrets. The secrets are written to the credentials file first,
// because a key whose secret is lost would be worse than a secret without a key.
func (a *Agent) bootstrap(ctx context.Context, addr string) (config.Credentials, error) {
	creds := config.Credentials{Addr: addr}
	stored, err := config.ReadCredentials(a.settings.Dir)
	if err == nil {
		creds.Keys = stored.Keys
	} else if !errors.Is(err, config.ErrNoCredentials) {
		return creds, err
	}

	for _, want := range wantedKeys(a.settings.SampleTenants) {
		if _, ok := creds.Key(want.Name); !ok {
			want.Secret = controlserver.NewSecret().Reveal()
			creds.Keys = append(creds.Keys, want)
		}
	}

	if err := writeCredentials(a.settings.Dir, creds); err != nil {
		return creds, err
	}

	start, err := startOf(creds)
	if err != nil {
		return creds, fmt.Errorf("%s: %w", config.CredentialsFile, err)
	}
	if err := outlastSlowDisk(ctx, a.applyPolicy); err != nil {
		return creds, err
	}
	return creds, outlastSlowDisk(ctx, func(ctx context.Context) error {
		return a.control.server.Bootstrap(ctx, start)
	})
}

// startOf converts the credentials file to the control plane's initial API keys and their tenants.
func startOf(creds config.Credentials) (controlserver.Start, error) {
	var start controlserver.Start
	for i, k := range creds.Keys {
		field := fmt.Sprintf("keys[%d]", i)
		secret, err := controlserver.ParseSecret(field+".secret", k.Secret)
		if err != nil {
			return start, err
		}

		const described = "made by fairlead dev for " // stored with the key, and not a command
		hash := secret.Hash()
		key := controlserver.StartKey{
			ID:          command.KeyID(state.KeyPrefixDev + hex.EncodeToString(hash[:8])),
			Description: described + k.Name, Secret: secret,
		}
		for _, s := range k.Scopes {
			p, err := cell.ParsePermission(field+".scopes", s)
			if err != nil {
				return start, err
			}
			key.Permissions = append(key.Permissions, p)
		}

		if k.Tenant != "" {
			id, err := cell.ParseTenantID(field+".tenant", k.Tenant)
			if err != nil {
				return start, err
			}
			key.Tenant = id
			start.Tenants = append(start.Tenants, id)
		}
		start.Keys = append(start.Keys, key)
	}
	return start, nil
}
