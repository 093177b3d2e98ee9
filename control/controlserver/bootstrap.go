package controlserver

import (
	"context"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
)

// Start lists the tenants and API keys to create before any key exists that could request them.
type Start struct {
	Tenants []cell.TenantID // they get the default plan
	Keys    []StartKey
}

// StartKey is an initial API key. The caller keeps its secret.
type StartKey struct {
	ID          command.KeyID
	Tenant      cell.TenantID // empty for the platform
	Permissions []cell.Permission
	Description string
	Operations  []cell.Operation
	Secret      Secret
}

// Bootstrap creates the missing tenants and API keys of start. It is idempotent and leaves existing
// ones alone, even if they have since been changed or revoked. It returns a *[state.ExistsError] if
// a key exists with the same id and another secret, and otherwise the first error of a creation.
func (s *Server) Bootstrap(ctx context.Context, start Start) error {
	for _, t := range start.Tenants {
		if _, ok := s.machine.View().Tenant(t); ok || s.machine.View().Deleted(t) {
			continue
		}
		_, err := s.changeTenant(ctx, s.defaultTenant(t))
		// A concurrent caller may have created the tenant first.
		if err != nil && !is[*state.ExistsError](err) {
			return fmt.Errorf("create tenant %s: %w", t, err)
		}
	}

	for _, k := range start.Keys {
		if err := s.bootstrapKey(ctx, k); err != nil {
			return fmt.Errorf("create key %s: %w", k.ID, err)
		}
	}
	return nil
}

func (s *Server) bootstrapKey(ctx context.Context, k StartKey) error {
	if _, err := ParseSecret("secret", k.Secret.Reveal()); err != nil {
		return err
	}

	if old, ok := s.machine.View().Key(k.ID); ok {
		if old.Hash != k.Secret.Hash() {
			return &state.ExistsError{Kind: state.KindKey, ID: string(k.ID)}
		}
		return nil
	}

	if s.recognize(ctx, k.Secret.Hash()) {
		return nil
	}
	if _, deleted := s.machine.View().Deletion(k.Tenant); deleted {
		return nil // the secret must not give access to a later tenant with the same id
	}

	permissions := slices.Sorted(slices.Values(k.Permissions))
	_, err := s.changeKey(ctx, command.CreateKey{
		Key: k.ID, Tenant: k.Tenant, Permissions: permissions, Description: k.Description, Operations: k.Operations,
		Hash: k.Secret.Hash(), Time: s.instant(),
	})
	return err
}
