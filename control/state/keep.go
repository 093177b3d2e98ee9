package state

import (
	"cmp"
	"encoding/hex"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

// Kept summarizes how [State.Keep] treated the API keys of a saved state.
type Kept struct {
	// Revoked counts keys that were live in the backup and have been revoked since. They stay
	// revoked.
	Revoked int
	// Admins counts admin keys created after the backup. They are kept so that the operator who
	// restores is not locked out.
	Admins int
	// Unknown counts live keys that the running cluster has never seen, so it cannot tell whether
	// they were revoked.
	Unknown int
}

// Keep copies key revocations from the running state into s, a state saved earlier, so that
// restoring a tenant does not revive a leaked API key. The clock becomes the later of the two.
//
// If the running state descends from the saved one, a key that it lacks was dropped after it
// expired or was revoked. Otherwise (a new cluster, or one restored in between) a missing key
// proves nothing.
func (s *State) Keep(running View) Kept {
	var kept Kept
	saved := s.View()
	descends := running.descendsFrom(saved)
	s.head.clock = max(s.head.clock, running.head.clock)
	s.head.deletedEpoch = max(s.head.deletedEpoch, running.head.deletedEpoch)
	s.head.deletedOrganizationEpoch = max(s.head.deletedOrganizationEpoch,
		running.head.deletedOrganizationEpoch)
	if s.head.cluster.ID == running.head.cluster.ID {
		s.head.cluster.Restores = max(s.head.cluster.Restores, running.head.cluster.Restores)
	}

	touched := map[cell.TenantID]struct{}{}
	var orphaned []Key // revoked keys of tenants absent from the saved state
	for k := range saved.Keys("") {
		if !k.LiveAt(s.head.clock) || IsMark(k.ID) {
			continue
		}

		now, ok := running.sameKey(k)
		switch {
		case ok && now.Revoked == 0:
			continue
		case ok:
			k.Revoked = now.Revoked
		case descends || running.hasForgotten(k.Hash):
			k.Revoked = s.head.clock // it expired or was revoked, then dropped
		default:
			kept.Unknown++
			continue
		}

		kept.Revoked++
		touched[k.Tenant] = struct{}{}
		s.keys.Put(k)
	}

	for k := range running.Keys("") {
		old, exists := saved.sameKey(k)
		if exists && old.Hash != k.Hash { // a rebuilt control plane reuses the first key's id
			k.ID += command.KeyID("_" + hex.EncodeToString(k.Hash[:4]))
			_, exists = saved.sameKey(k)
		}

		_, tenant := saved.Tenant(k.Tenant)
		// A rebuilt control plane may have been bootstrapped with a secret that ended long ago.
		admin := k.AdminAt(s.head.clock) && !saved.hasForgotten(k.Hash)
		if exists || (k.Revoked == 0 && !admin) {
			continue
		}

		if k.Tenant != "" && !tenant {
			orphaned = append(orphaned, k)
			continue
		}

		if admin {
			kept.Admins++
		}

		// Revoked keys are kept because a later backup that contains them may be restored next.
		touched[k.Tenant] = struct{}{}
		s.keys.Put(k)
	}

	// order-free: each tenant's keys are handled independently
	for tenant := range touched {
		s.forgetEnded(tenant)
	}

	s.keepOrphanedKeys(orphaned)
	s.keepMarks(running)
	s.keepDataKeys(running)
	s.keepAbandonments(running)
	s.keepHolds(running)
	s.keepRecovery(running, s.head.cluster.Restores-saved.head.cluster.Restores)
	return kept
}

// keepOrphanedKeys stores revoked keys of unknown tenants as platform keys, up to the limit,
// because the next restored state may contain those tenants again.
func (s *State) keepOrphanedKeys(keys []Key) {
	_, ended := s.partitionKeys("")
	free := KeysEndedMax - len(ended)
	slices.SortStableFunc(keys, func(a, b Key) int { return cmp.Compare(b.Revoked, a.Revoked) })
	for _, k := range keys[:min(max(free, 0), len(keys))] {
		k.Tenant = ""
		s.keys.Put(k)
	}
}

// descendsFrom reports whether v evolved from saved with no restore in between.
func (v View) descendsFrom(saved View) bool {
	return v.head.cluster.ID != "" && v.head.cluster.ID == saved.head.cluster.ID &&
		v.head.cluster.Created == saved.head.cluster.Created &&
		v.head.cluster.Restores == saved.head.cluster.Restores && v.head.index >= saved.head.index
}

// sameKey returns the key that has k's id or k's secret.
func (v View) sameKey(k Key) (Key, bool) {
	if same, ok := v.Key(k.ID); ok {
		return same, true
	}
	return v.KeyByHash(k.Hash)
}
