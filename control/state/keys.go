package state

import (
	"cmp"
	"crypto/sha256"
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// Key is a row of the table of keys. Its slices are shared and must not be changed.
type Key struct {
	ID          command.KeyID
	Tenant      cell.TenantID // empty for the platform
	Permissions []cell.Permission
	Description string
	Operations  []cell.Operation
	Hash        [sha256.Size]byte
	Created     cell.Instant
	Expires     cell.Instant // 0 for never
	Revoked     cell.Instant // 0 if not revoked
	// Organization restricts a key without a tenant to that organization's tenants. Empty allows
	// any tenant.
	Organization cell.OrganizationID
	// TenantsCreated counts the tenants that the key has created by first use.
	TenantsCreated int
	// Used is roughly when the key was last used. It is 0 if no use is stored.
	Used cell.Instant
}

func (k *Key) fields(w *codec.Wire) {
	codec.Text(w, 1, &k.ID)
	codec.Text(w, 2, &k.Tenant)
	codec.List(w, 3, &k.Permissions, codec.Number)
	codec.Text(w, 4, &k.Description)
	codec.List(w, 5, &k.Operations, codec.Text)
	codec.Hash(w, 6, &k.Hash)
	codec.Number(w, 7, &k.Created)
	codec.Number(w, 8, &k.Expires)
	codec.Number(w, 9, &k.Revoked)
	codec.Text(w, 10, &k.Organization)
	codec.Number(w, 50, &k.TenantsCreated)
	codec.Number(w, 51, &k.Used)
}

// LiveAt reports whether the key is neither revoked nor expired at now.
func (k Key) LiveAt(now cell.Instant) bool {
	return k.Revoked == 0 && (k.Expires == 0 || now < k.Expires)
}

// AdminAt reports whether the key may manage keys at now.
func (k Key) AdminAt(now cell.Instant) bool {
	return k.LiveAt(now) && slices.Contains(k.Permissions, cell.PermissionAdmin)
}

// Caller returns the identity of requests made with the key.
func (k Key) Caller() cell.Caller {
	return cell.Caller{
		Key: string(k.ID), Tenant: k.Tenant, Permissions: k.Permissions, Operations: k.Operations,
		Organization: k.Organization,
	}
}

// ended returns when a key that is no longer live expired or was revoked.
func (k Key) ended() cell.Instant {
	if k.Revoked == 0 || k.Expires == 0 {
		return cmp.Or(k.Revoked, k.Expires)
	}
	return min(k.Revoked, k.Expires)
}

// created reports whether c is the command that made the key.
func (k Key) created(c command.CreateKey) bool {
	return k.ID == c.Key && k.Tenant == c.Tenant && k.Description == c.Description &&
		k.Hash == c.Hash && k.Expires == c.Expires &&
		k.Organization == c.Organization &&
		slices.Equal(k.Permissions, c.Permissions) && slices.Equal(k.Operations, c.Operations)
}

// Key returns the API key, if it is still stored.
func (v View) Key(id command.KeyID) (Key, bool) { return v.keys.Get(string(id)) }

// KeyByHash returns the key whose secret has this SHA-256, live or not.
func (v View) KeyByHash(hash [sha256.Size]byte) (Key, bool) {
	return v.keys.GetBy(byHash, string(hash[:]))
}

// Keys returns the keys whose id is above after, ordered by id.
func (v View) Keys(after command.KeyID) iter.Seq[Key] {
	return v.keys.After(string(after))
}

// KeysOf returns the tenant's keys, or the platform's for no tenant, whose id is above after,
// ordered by id.
func (v View) KeysOf(tenant cell.TenantID, after command.KeyID) iter.Seq[Key] {
	return v.keys.Under(byTenant, string(tenant), string(after))
}

func (s *State) createKey(c command.CreateKey) Result {
	v := s.View()
	if old, ok := v.Key(c.Key); ok {
		if old.created(c) { // a retry, since ids are random
			return Result{Key: old, Repeated: true}
		}
		return Result{Refused: &ExistsError{KindKey, string(c.Key)}}
	}

	if _, ok := v.KeyByHash(c.Hash); ok {
		return Result{Refused: &ExistsError{Kind: KindSecret}}
	}
	if c.Tenant != "" && !s.tenants.Has(string(c.Tenant)) {
		return notFound(KindTenant, c.Tenant)
	}
	if c.Organization != "" && !s.organizations.Has(string(c.Organization)) {
		return notFound(KindOrganization, c.Organization)
	}
	if err := s.checkKeyLimit(c.Tenant); err != nil {
		return Result{Refused: err}
	}

	k := Key{
		ID: c.Key, Tenant: c.Tenant, Permissions: c.Permissions, Description: c.Description,
		Operations: c.Operations, Hash: c.Hash,
		Created: s.head.clock, Expires: c.Expires, Organization: c.Organization,
	}
	s.keys.Put(k)
	s.forgetEnded(c.Tenant)
	return Result{Key: k}
}

func (s *State) revokeKey(c command.RevokeKey) Result {
	v := s.View()
	k, ok := v.Key(c.Key)
	if !ok {
		return notFound(KindKey, c.Key)
	}
	if k.Revoked != 0 {
		return Result{Key: k, Repeated: true}
	}
	if s.lastAdmin(k) {
		return Result{Refused: &LastAdminError{k.ID}}
	}

	k.Revoked = s.head.clock
	s.keys.Put(k)
	s.forgetEnded(k.Tenant)
	return Result{Key: k}
}

func (s *State) recordKeyUse(c command.RecordKeyUse) Result {
	v := s.View()
	for _, use := range c.Uses {
		if k, ok := v.Key(use.Key); ok && use.At > k.Used {
			k.Used = use.At
			s.keys.Put(k)
		}
	}
	return Result{}
}

// lastAdmin reports whether k is the only live key that may manage keys.
func (s *State) lastAdmin(k Key) bool {
	if !k.AdminAt(s.head.clock) {
		return false
	}
	for other := range s.View().KeysOf("", "") { // only platform keys can be admin keys
		if other.ID != k.ID && other.AdminAt(s.head.clock) {
			return false
		}
	}
	return true
}

// checkKeyLimit returns a *[cell.LimitError] if the tenant has reached its limit of live API keys.
func (s *State) checkKeyLimit(tenant cell.TenantID) error {
	limit, bound := limitKeysPerTenant, KeysPerTenantMax
	if tenant == "" {
		limit, bound = limitKeysPlatform, KeysPlatformMax
	}
	live, _ := s.partitionKeys(tenant)
	if live < bound {
		return nil
	}
	return &cell.LimitError{
		Limit: limit, Scope: cell.ScopeTenant, Value: int64(live) + 1, Bound: int64(bound),
		Remedy: "revoke API keys that are no longer used",
	}
}

// forgetEnded drops the tenant's revoked and expired keys beyond KeysEndedMax, oldest first.
func (s *State) forgetEnded(tenant cell.TenantID) {
	_, ended := s.partitionKeys(tenant)
	if len(ended) <= KeysEndedMax {
		return
	}
	// The sort is stable and the keys are ordered by id, so ties are broken by id.
	slices.SortStableFunc(ended, func(a, b Key) int { return cmp.Compare(a.ended(), b.ended()) })
	for _, k := range ended[:len(ended)-KeysEndedMax] {
		s.keys.Drop(k)
	}
}

// partitionKeys counts a tenant's live keys and returns the others, ordered by id.
func (s *State) partitionKeys(tenant cell.TenantID) (live int, ended []Key) {
	for k := range s.View().KeysOf(tenant, "") {
		if k.LiveAt(s.head.clock) {
			live++
		} else {
			ended = append(ended, k)
		}
	}
	return live, ended
}
