package state

import (
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

// Revocation is the end of an API key or of a tenant, which no restore may undo. It is derived from
// the tables, and is in neither the log nor a snapshot.
type Revocation struct {
	Time cell.Instant
	// Hash is the SHA-256 of the API key's secret, or of the tenant's id.
	Hash [sha256.Size]byte
	// NeedsMark is set if a deployment may offer the API key's secret again: see [Key.Mark].
	NeedsMark bool
	// Created and Epoch are those of a tenant's [Deletion]. They are 0 for an API key.
	Created cell.Instant
	Epoch   cell.Epoch
}

// OfTenant reports whether r is a tenant's deletion.
func (r Revocation) OfTenant() bool { return r.Epoch != 0 }

func (k Key) revocation(at cell.Instant) Revocation {
	admin := slices.Contains(k.Permissions, cell.PermissionAdmin)
	return Revocation{Time: at, Hash: k.Hash, NeedsMark: k.Tenant == "" && (admin || k.Supplied())}
}

func (d Deletion) revocation() Revocation {
	return Revocation{
		Time: d.Begun, Hash: sha256.Sum256([]byte(d.Tenant)), Created: d.Created, Epoch: d.Epoch,
	}
}

// Revocations returns the revocations that the state remembers.
func (v View) Revocations() (all []Revocation) {
	for k := range v.Keys("") {
		if !IsMark(k.ID) && k.Revoked != 0 {
			all = append(all, k.revocation(k.Revoked))
		}
	}

	for _, mark := range v.marks() {
		if secret := inverted(mark.Hash); v.hasForgotten(secret) {
			all = append(all, Revocation{Time: mark.Created, Hash: secret, NeedsMark: true})
		}
	}

	for d := range v.Deletions("") {
		all = append(all, d.revocation())
	}
	return all
}

// RevocationsAfter is like [View.Revocations]. If v has evolved from earlier, it adds the API keys
// that v has dropped since: with their tenant or organization, or beyond [KeysEndedMax].
func (v View) RevocationsAfter(earlier View) []Revocation {
	all := v.Revocations()
	if !v.descendsFrom(earlier) || v.head.cluster.Restored != earlier.head.cluster.Restored {
		return all
	}

	for k := range earlier.Keys("") {
		if v.keys.Has(string(k.ID)) {
			continue
		}
		if r, ok := v.KeyRevokedAfter(earlier, k.ID); ok {
			all = append(all, r)
		}
	}
	return all
}

// KeyRevokedAfter returns an API key's revocation, if earlier lacks it. v must have evolved from
// earlier.
func (v View) KeyRevokedAfter(earlier View, id command.KeyID) (Revocation, bool) {
	was, existed := earlier.Key(id)
	k, exists := v.Key(id)
	switch {
	case IsMark(id), was.Revoked != 0:
		return Revocation{}, false
	case exists:
		return k.revocation(k.Revoked), k.Revoked != 0
	default:
		return was.revocation(v.head.clock), existed && was.LiveAt(v.head.clock)
	}
}

// TenantDeletedAfter is like [View.KeyRevokedAfter] for a tenant's deletion.
func (v View) TenantDeletedAfter(earlier View, id cell.TenantID) (Revocation, bool) {
	was, _ := earlier.Deletion(id)
	d, deleted := v.Deletion(id)
	return d.revocation(), deleted && d.Epoch != was.Epoch
}

// Revoked lists the API keys and the tenants that revocations end, ordered by id.
type Revoked struct {
	Keys    []command.KeyID
	Tenants []cell.TenantID
}

// Empty reports whether the revocations end nothing.
func (r Revoked) Empty() bool { return len(r.Keys)+len(r.Tenants) == 0 }

// revocationIndex has revocations by their hashes. Of an id's deletions it has the last, which
// implies those of the earlier tenants with that id.
type revocationIndex struct {
	keys, tenants map[[sha256.Size]byte]Revocation
}

func indexRevocations(all []Revocation) revocationIndex {
	x := revocationIndex{map[[sha256.Size]byte]Revocation{}, map[[sha256.Size]byte]Revocation{}}
	for _, r := range all {
		table := x.keys
		if r.OfTenant() {
			table = x.tenants
		}
		other, ok := table[r.Hash]
		if !ok || cmp.Or(cmp.Compare(r.Created, other.Created), cmp.Compare(r.Epoch, other.Epoch),
			cmp.Compare(other.Time, r.Time)) > 0 {
			table[r.Hash] = r
		}
	}
	return x
}

// PreviewRevoke returns what [State.Revoke] would.
func (v View) PreviewRevoke(all []Revocation) Revoked { return v.endedBy(indexRevocations(all)) }

// WithoutUndone returns earlier revocations without the deletions of tenants that exist in v.
func (v View) WithoutUndone(all []Revocation) []Revocation {
	undone := map[[sha256.Size]byte]bool{}
	for _, id := range v.PreviewRevoke(all).Tenants {
		undone[sha256.Sum256([]byte(id))] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(r Revocation) bool { return undone[r.Hash] })
}

func (v View) endedBy(x revocationIndex) (ended Revoked) {
	for k := range v.Keys("") {
		if _, ok := x.keys[k.Hash]; ok && k.LiveAt(v.head.clock) {
			ended.Keys = append(ended.Keys, k.ID)
		}
	}

	for t := range v.Tenants("") {
		r, ok := x.tenants[sha256.Sum256([]byte(t.ID()))]
		// The log's clock stands still while the leader's is behind it, so the time alone does not
		// tell a successor from the deleted tenant.
		receipt, _ := v.Deletion(t.ID())
		successor := t.Created > r.Created || (receipt.Created >= r.Created && receipt.Epoch >= r.Epoch)
		if ok && !successor {
			ended.Tenants = append(ended.Tenants, t.ID())
		}
	}
	return ended
}

// Revoke applies later revocations to a saved state, before it is restored. The leader then erases
// the deleted tenants from the cells, as it does after any deletion.
func (s *State) Revoke(all []Revocation) Revoked {
	x := indexRevocations(all)
	ended := s.View().endedBy(x)
	for _, id := range ended.Keys {
		k, _ := s.View().Key(id)
		k.Revoked = x.keys[k.Hash].Time
		s.head.clock = max(s.head.clock, k.Revoked)
		s.keys.Put(k)
	}

	for _, id := range ended.Tenants {
		t, _ := s.View().Tenant(id)
		r := x.tenants[sha256.Sum256([]byte(id))]
		s.head.clock = max(s.head.clock, r.Time)

		// A cell that has survived accepts only the epoch at which it has erased the tenant.
		d := Deletion{
			Tenant: id, Epoch: max(r.Epoch, t.Policy.Epoch+epochsPerDeletion), Created: r.Created,
			Begun: r.Time, Erasures: s.View().erasures(s.head.index, id),
		}
		d.Keys = len(s.dropTenant(t))
		s.head.deletedEpoch = max(s.head.deletedEpoch, d.Epoch)
		s.deletions.Put(d)
	}

	s.markRevoked(all)
	return ended
}

// markRevoked marks the revoked secrets, newest first. An admin key file would otherwise add an API
// key again that was both created and revoked after the backup.
func (s *State) markRevoked(all []Revocation) {
	all = slices.DeleteFunc(slices.Clone(all), func(r Revocation) bool { return !r.NeedsMark })
	slices.SortStableFunc(all, func(a, b Revocation) int { return cmp.Compare(b.Time, a.Time) })

	spare := MarksMax - len(s.View().marks())
	for _, r := range all {
		if _, stored := s.View().KeyByHash(r.Hash); spare > 0 && !stored && !s.View().Marked(r.Hash) {
			s.head.clock = max(s.head.clock, r.Time)
			s.createKey(Key{Hash: r.Hash}.Mark(r.Time))
			spare--
		}
	}
}
