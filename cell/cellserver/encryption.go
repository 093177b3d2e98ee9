package cellserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/crypt"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The leader's handlers encrypt payloads and results on the way in and decrypt them on the way out.
// A policy with a data key that the leader cannot unwrap is rejected. If the state already has such
// a key, that tenant is unavailable: its calls fail with DATA_KEY and its jobs wait.

// errUndecryptable is wrapped by all errors in encrypting or decrypting a tenant's data.
var errUndecryptable = errors.New("the tenant's data key cannot be used")

const reasonDataKey = "DATA_KEY"

// Keyring caches the data key of every tenant that the state knows and has not erased, so that a
// submission need not wait for the cell's lock. It is empty in a cell without encryption.
type Keyring struct {
	cfg     *Config
	replica *replica.Replica

	of sync.Map // cell.TenantID to *dataKey
	// found is true if the state had a data key when this replica began to lead.
	found atomic.Bool
	// withheld has the tenants whose master key is missing. The cell's lock guards it.
	withheld map[cell.TenantID]bool
}

// encrypts reports whether any tenant may have a data key.
func (ring *Keyring) encrypts() bool { return ring.cfg.MasterKeys != nil || ring.found.Load() }

// dataKey unwraps a key when it is first used: most tenants of a large cell are idle.
type dataKey struct {
	wrapped tenancy.DataKey
	unwrap  func() (*crypt.Key, error) // nil for a tenant without a usable key
	missing error                      // set if this replica lacks the master key
}

// updateKey updates the cached key of a tenant from the state.
func (ring *Keyring) updateKey(v replica.View, id cell.TenantID) {
	t := v.State.Tenant(id)
	if t == nil || t.Lane(cell.ClassBatch).Erased() && t.Lane(cell.ClassInteractive).Erased() {
		ring.of.Delete(id)
		ring.withhold(v, id, nil)
		return
	}
	k := &dataKey{wrapped: t.Policy.DataKey}
	if old := ring.get(id); old != nil && old.wrapped == k.wrapped && old.unwrap != nil {
		return
	}
	if k.wrapped != "" {
		switch err := ring.cfg.MasterKeys.Check(id, k.wrapped); {
		case err == nil:
			k.unwrap = sync.OnceValues(func() (*crypt.Key, error) {
				return ring.cfg.MasterKeys.Unwrap(id, k.wrapped)
			})
		case !movedAway(t): // the callers of a tenant that has moved away are redirected instead
			k.missing = err
		}
	}
	ring.of.Store(id, k)
	ring.withhold(v, id, k.missing)
}

// withhold stops granting the jobs of a tenant whose master key is missing, and resumes if missing
// is nil.
func (ring *Keyring) withhold(v replica.View, id cell.TenantID, missing error) {
	switch {
	case ring.withheld[id] == (missing != nil):
		return
	case missing == nil:
		delete(ring.withheld, id)
	case ring.withheld == nil:
		ring.withheld = map[cell.TenantID]bool{id: true}
	default:
		ring.withheld[id] = true
	}
	if v.Leader != nil {
		v.Leader.Withhold(id, missing != nil)
	}
}

func (ring *Keyring) get(id cell.TenantID) *dataKey {
	v, _ := ring.of.Load(id)
	k, _ := v.(*dataKey)
	return k
}

// applied updates the keys that an applied entry may have changed.
func (ring *Keyring) applied(v replica.View, a *replica.Applied) {
	if !ring.encrypts() {
		return
	}
	for _, f := range a.Entry.Facts {
		switch f := f.(type) {
		case *engine.PolicyFact:
			ring.updateKey(v, f.Policy.Tenant)
		case *engine.StageFact:
			ring.updateKey(v, f.Lane.Tenant)
		case *engine.ModeFact:
			ring.updateKey(v, f.Lane.Tenant)
		case *engine.EraseFact:
			ring.updateKey(v, f.Tenant)
		}
	}
}

// KeyReport describes which of a cell's data keys a replica can unwrap.
type KeyReport struct {
	// Readable and Unreadable count the tenants that have a data key and a lane in the cell.
	Readable, Unreadable int
	// Err is the *[crypt.MissingError] of the first unreadable key, or nil.
	Err error
}

// CheckDataKeys reports which tenants would be unavailable while this replica leads. A caller can
// use it to let another replica lead instead.
func (ring *Keyring) CheckDataKeys(ctx context.Context) (r KeyReport, err error) {
	err = ring.eachTenant(ctx, func(_ replica.View, t *engine.Tenant) {
		if t.Policy.DataKey == "" || movedAway(t) {
			return
		}
		if missing := ring.cfg.MasterKeys.Check(t.Policy.Tenant, t.Policy.DataKey); missing != nil {
			r.Unreadable, r.Err = r.Unreadable+1, cmp.Or(r.Err, missing)
		} else {
			r.Readable++
		}
	})
	return r, err
}

// keyScanStep is the number of tenants that eachTenant visits per hold of the lock.
const keyScanStep = 128

// eachTenant calls visit for every tenant of the state, holding the cell's lock in short steps.
func (ring *Keyring) eachTenant(ctx context.Context, visit func(replica.View, *engine.Tenant)) error {
	at := 0
	return ring.replica.Scan(ctx, func(v replica.View) (bool, error) {
		for end := min(at+keyScanStep, v.State.TenantCount()); at < end; at++ {
			visit(v, v.State.TenantAt(at))
		}
		return at < v.State.TenantCount(), nil
	})
}

// loadDataKeys caches every key before this replica leads.
func (ring *Keyring) loadDataKeys(ctx context.Context) error {
	r, err := ring.CheckDataKeys(ctx)
	if err != nil {
		return err
	}
	if r.Err != nil {
		ring.cfg.Logger.Error("cannot unwrap data keys; their tenants are unavailable",
			"tenants", r.Unreadable, "error", r.Err)
	}
	ring.replica.Update(func(replica.View) {
		ring.of.Clear()
		ring.found.Store(r.Readable+r.Unreadable > 0)
		ring.withheld = nil
	})
	if !ring.encrypts() {
		return nil
	}
	return ring.eachTenant(ctx, func(v replica.View, t *engine.Tenant) { ring.updateKey(v, t.Policy.Tenant) })
}

// movedAway reports whether both of a tenant's lanes have left. The control plane does not rewrap
// such a tenant's key here.
func movedAway(t *engine.Tenant) bool {
	return t.Lane(cell.ClassBatch).Mode == cell.ModeTombstone &&
		t.Lane(cell.ClassInteractive).Mode == cell.ModeTombstone
}

// CheckPolicy returns a *[cell.FieldError] for a policy whose data key this cell cannot unwrap, or
// that would replace the key of the tenant's jobs here. The latter happens when the control plane
// is restored from a backup that predates the key.
func (ring *Keyring) CheckPolicy(p *tenancy.TenantPolicy) error {
	refuse := func(problem, remedy string) error {
		return &cell.FieldError{Field: "data_key", Problem: problem, Remedy: remedy}
	}
	var key *crypt.Key
	if p.DataKey != "" {
		var err error
		if key, err = ring.cfg.MasterKeys.Unwrap(p.Tenant, p.DataKey); err != nil {
			return refuse("cannot be unwrapped in cell "+ring.cfg.Cell, err.Error())
		}
	}
	old := ring.get(p.Tenant)
	if old == nil || old.wrapped == p.DataKey || old.unwrap == nil && old.missing == nil {
		return nil
	}
	free := replica.Query(ring.replica, func(v replica.View) bool {
		t := v.State.Tenant(p.Tenant)
		// The state rejects an old epoch itself.
		return t == nil || movedAway(t) || p.Epoch < t.Policy.Epoch
	})
	if free || key != nil && old.mayBe(key) {
		return nil
	}
	return refuse(
		fmt.Sprintf("of tenant %s is not the key that its jobs are encrypted with", p.Tenant),
		"restore a control plane snapshot that has the key, or export and delete the tenant")
}

// mayBe reports whether key may be the same key wrapped by another master key. An unreadable key
// cannot be compared, so any key is accepted: a rewrapped copy makes its tenant available again.
func (k *dataKey) mayBe(key *crypt.Key) bool {
	if k.missing != nil {
		return true
	}
	was, err := k.unwrap()
	return err == nil && was.Equal(key)
}

// usablePolicies returns the policies that pass CheckPolicy, and the first error of the others.
func (ring *Keyring) usablePolicies(
	all []tenancy.TenantPolicy,
) (usable []tenancy.TenantPolicy, refused error) {
	usable = make([]tenancy.TenantPolicy, 0, len(all))
	for i := range all {
		// A key that the state already has is no reason to reject the rest of a policy.
		if old := ring.get(all[i].Tenant); old != nil && old.wrapped == all[i].DataKey {
			usable = append(usable, all[i])
		} else if err := ring.CheckPolicy(&all[i]); err == nil {
			usable = append(usable, all[i])
		} else if refused == nil {
			refused = err
		}
	}
	return usable, refused
}

// KeyOf returns the tenant's data key, or nil if its data is not encrypted. An unknown tenant is
// rejected, because its policy, with a key, may be applied before the call is.
func (ring *Keyring) KeyOf(tenant cell.TenantID) (key *crypt.Key, err error) {
	if !ring.encrypts() {
		return nil, nil //nolint:nilnil // nil is no key
	}
	switch k := ring.get(tenant); {
	case k == nil:
		err = engine.ErrTenantUnknown
	case k.missing != nil:
		err = fmt.Errorf("%w: %w", errUndecryptable, k.missing)
	case k.unwrap != nil:
		if key, err = k.unwrap(); err != nil {
			err = fmt.Errorf("%w: %w", errUndecryptable, err)
		}
	}
	return key, err
}

// Encrypt encrypts p if the tenant has a key.
func (ring *Keyring) Encrypt(now cell.Instant, tenant cell.TenantID, p *engine.Payload) error {
	key, err := ring.KeyOf(tenant)
	if key != nil && p.Kind != engine.PayloadNone {
		label := p.SealedType()
		*p = engine.Payload{Kind: engine.PayloadData, ContentType: label, Data: key.Seal(now, p.Data, label)}
	}
	return err
}

// encryptFor encrypts a job's result or checkpoint.
func (ring *Keyring) encryptFor(id cell.JobID, p *engine.Payload) error {
	if !ring.encrypts() || p.Kind == engine.PayloadNone {
		return nil
	}
	j := lookUpJob(ring.replica, id)
	if j == nil {
		return nil // the leader rejects the outcome and logs nothing
	}
	err := ring.Encrypt(ring.replica.Now(), j.Lane.ID.Tenant, p)
	if errors.Is(err, engine.ErrTenantUnknown) {
		return nil // erased: the leader rejects it too, and frees the worker's slot
	}
	return err
}

// blind returns the hash under which the tenant's job bodies are stored.
func (ring *Keyring) blind(tenant cell.TenantID, hash [16]byte) [16]byte {
	if key, _ := ring.KeyOf(tenant); key != nil { // admit has already returned any error
		return key.Blind(hash)
	}
	return hash
}

// Decrypt returns a payload as it was sent.
func (ring *Keyring) Decrypt(tenant cell.TenantID, p engine.Payload) (engine.Payload, error) {
	plain, sealed := engine.Unsealed(p.ContentType)
	if !sealed {
		return p, nil
	}
	key, err := ring.KeyOf(tenant)
	if err != nil {
		return p, err
	}
	if key == nil {
		return p, fmt.Errorf("%w: this cell has not received it", errUndecryptable)
	}
	if plain.Data, err = key.Open(p.Data, p.ContentType); err != nil {
		return p, fmt.Errorf("%w: a payload: %w", errUndecryptable, err)
	}
	return plain, nil
}

// decryptJobs decrypts the payloads and results of a tenant's jobs in a response. A job may be nil.
func (ring *Keyring) decryptJobs(tenant cell.TenantID, jobs ...*fairleadv1.Job) (err error) {
	for _, j := range jobs {
		if j == nil {
			continue
		}
		if j.Payload, err = ring.decryptMessage(tenant, j.GetPayload()); err != nil {
			return err
		}
		if j.Checkpoint, err = ring.decryptMessage(tenant, j.GetCheckpoint()); err != nil {
			return err
		}
		if j.Result, err = ring.decryptMessage(tenant, j.GetResult()); err != nil {
			return err
		}
	}
	return nil
}

// decryptMessage returns m, decrypted if it is encrypted.
func (ring *Keyring) decryptMessage(
	tenant cell.TenantID, m *fairleadv1.Payload,
) (*fairleadv1.Payload, error) {
	if _, sealed := engine.Unsealed(m.GetContentType()); !sealed {
		return m, nil
	}
	p, err := ring.Decrypt(tenant, engine.Payload{ContentType: m.GetContentType(), Data: m.GetData()})
	if err != nil {
		return nil, err
	}
	return convert.PayloadTo(&p), nil
}

// decryptLeases returns the leases with their payloads decrypted. It omits a lease that cannot be
// decrypted, so that the others still run. The leader later treats that lease as lost.
func (ring *Keyring) decryptLeases(leases []leader.Leased) []leader.Leased {
	if !ring.encrypts() {
		return leases
	}
	// The leader may still read an abandoned poll's leases.
	plain := make([]leader.Leased, 0, len(leases))
	for _, le := range leases {
		if err := ring.decryptLease(&le); err != nil {
			// Otherwise the tenant was just deleted.
			if !errors.Is(err, engine.ErrTenantUnknown) {
				ring.cfg.Logger.Error("cannot decrypt a job's payload; not running it",
					"tenant", string(le.Lane.Tenant), "job", le.JobID.String(), "error", err)
			}
			continue
		}
		plain = append(plain, le)
	}
	return plain
}

func (ring *Keyring) decryptLease(le *leader.Leased) (err error) {
	if le.Spec.Content.Sealed() {
		p, err := ring.Decrypt(le.Lane.Tenant, le.Spec.Content.Payload())
		if err != nil {
			return err
		}
		le.Spec.Content = le.Spec.Content.WithPayload(p)
	}
	le.Checkpoint, err = ring.Decrypt(le.Lane.Tenant, le.Checkpoint)
	return err
}

// leaderBuilt tells a new leader which tenants' jobs it must not grant.
func (ring *Keyring) leaderBuilt(lead *leader.Leader) {
	for id := range ring.withheld { // order-free: each tenant is independent
		lead.Withhold(id, true)
	}
}
