package controlserver

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/manifest"
	"github.com/fairlead/fairlead/control/state"
)

// ApplyPolicy applies the objects of a policy file as a manifest. Repeating it changes nothing.
func (s *Server) ApplyPolicy(ctx context.Context, objects []policy.Object) error {
	if len(objects) == 0 {
		return nil
	}
	request := func(v state.View) (manifest.Request, error) {
		return manifest.Request{Objects: withDefaultNames(v, withoutDeleted(v, objects))}, nil
	}
	outcome, err := s.applyObjects(ctx, applyRequest{request: request})
	for _, warning := range outcome.Warnings {
		s.cfg.Log.InfoContext(ctx, "policy file warning", "note", warning)
	}
	return err
}

// withDefaultNames gives new tenants and organizations their id as display name, unless the file
// sets one.
func withDefaultNames(v state.View, objects []policy.Object) []policy.Object {
	named := slices.Clone(objects)
	for i, o := range objects {
		_, tenant := v.Tenant(cell.TenantID(o.ID))
		_, parent := v.Organization(cell.OrganizationID(o.ID))
		if (o.Kind == policy.KindTenant && !tenant) ||
			(o.Kind == policy.KindOrganization && !parent) {
			named[i].Fields = map[string]string{policy.FieldDisplayName: o.ID}
			maps.Copy(named[i].Fields, o.Fields)
		}
	}
	return named
}

// applyPolicyFile applies Config.Policy while this replica leads, unless it is the file that was
// applied last: a restart or an election must not undo what operators have changed since.
func (s *Server) applyPolicyFile(ctx context.Context) {
	digest := policyDigest(s.cfg.Policy)
	var tried state.Cluster
	for next := s.cfg.Now(); sleep.For(ctx, coalesceDelay) == nil; {
		cluster, bootstrapped := s.machine.View().Cluster()
		if cluster.PolicyDigest == digest {
			return
		}

		// A new feature level is worth another try at once.
		if !bootstrapped || (cluster == tried && s.cfg.Now().Before(next)) {
			continue
		}

		err := s.ApplyPolicy(ctx, s.cfg.Policy)
		if err == nil || errors.Is(err, errCellBehind) { // the link keeps retrying
			_, err = s.proposeUnaudited(ctx, command.Declare{PolicyDigest: digest, Time: s.instant()})
		}

		if err != nil && ctx.Err() == nil {
			// A first attempt may precede the feature level that a bootstrap is about to set.
			level := slog.LevelWarn
			if cluster == tried {
				level = severity(err)
			}
			s.cfg.Log.Log(ctx, level, "cannot apply the policy file; retrying", "error", err)
			tried, next = cluster, s.cfg.Now().Add(rejectedRetryDelay)
		}
	}
}

// policyDigest identifies a policy file. It is stored, so it must not change between releases.
func policyDigest(objects []policy.Object) string {
	h := sha256.New()
	for _, o := range objects {
		fmt.Fprintln(h, cell.StableQuotes(fmt.Sprintf("%q %q %q", o.Kind, o.ID, o.Fields)))
	}
	return hex.EncodeToString(h.Sum(nil))
}
