package state

import (
	"iter"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/internal/codec"
	"github.com/fairlead/fairlead/control/internal/table"
	"github.com/fairlead/fairlead/placement"
)

const (
	// DeletionsLiveMax limits the deletions that have not finished. Each lists every cell.
	DeletionsLiveMax = 1_000
	// DeletionsEndedMax limits the stored receipts, which take a few hundred bytes each. The oldest
	// is dropped first.
	DeletionsEndedMax = 100_000

	limitDeletions = "deletions_live_max"

	// epochsPerDeletion keeps a deletion's epoch above any epoch that a migration may be about to
	// use.
	epochsPerDeletion = 16

	// KindDeletion is the kind in errors about deletion receipts.
	KindDeletion Kind = "deletion"
)

// Deletion is a row of the table of deletions: the latest one of a tenant id, and its receipt.
type Deletion struct {
	Tenant cell.TenantID
	// Epoch is above every epoch of the deleted tenant and below every epoch of a successor.
	Epoch           cell.Epoch
	Created         cell.Instant // when the tenant was created
	Begun, Finished cell.Instant // Finished is 0 while it is under way
	Keys            int
	Migration       cell.MigrationID // the migration in progress, if any
	// Erasures lists the control plane first, then the cells by name. It is shared and must not be
	// modified.
	Erasures []command.Erasure
	// Absent counts the cells that never had the tenant. They are not among the erasures.
	Absent int
}

func (d *Deletion) fields(w *codec.Wire) {
	codec.Text(w, 1, &d.Tenant)
	codec.Number(w, 2, &d.Epoch)
	codec.Number(w, 3, &d.Created)
	codec.Number(w, 4, &d.Begun)
	codec.Number(w, 5, &d.Finished)
	codec.Number(w, 6, &d.Keys)
	codec.Text(w, 7, &d.Migration)
	codec.List(w, 8, &d.Erasures, command.ErasureField)
	codec.Number(w, 9, &d.Absent)
}

func newDeletions(inPlace *bool) table.Table[Deletion] {
	return table.New(inPlace, func(d *Deletion) string { return string(d.Tenant) },
		table.NewOrder(byLive, func(d *Deletion) table.Key {
			return only(d.Finished == 0, join(sortableUint(uint64(d.Begun)), d.Tenant)) //nolint:gosec // checked
		}),
		table.NewOrder(byEnd, func(d *Deletion) table.Key {
			return only(d.Finished != 0, join(sortableUint(uint64(d.Finished)), d.Tenant)) //nolint:gosec // same
		}))
}

// Deletion returns the latest deletion of a tenant id, if it is still stored. The id may have been
// reused since.
func (v View) Deletion(id cell.TenantID) (Deletion, bool) { return v.deletions.Get(string(id)) }

// Deletions returns the deletions whose tenant id is above after, in the order of those ids.
func (v View) Deletions(after cell.TenantID) iter.Seq[Deletion] {
	return v.deletions.After(string(after))
}

// LiveDeletions returns the deletions that have not finished, the oldest first.
func (v View) LiveDeletions() iter.Seq[Deletion] { return v.deletions.AllBy(byLive) }

// Deleted reports whether the tenant was deleted and has not been recreated.
func (v View) Deleted(id cell.TenantID) bool {
	return v.deletions.Has(string(id)) && !v.tenants.Has(string(id))
}

// TenantEpoch returns the tenant's epoch, or 0 if there is no such tenant.
func (v View) TenantEpoch(id cell.TenantID) cell.Epoch {
	if row := v.tenants.Ref(string(id)); row != nil {
		return row.epoch
	}
	return 0
}

// PredecessorEpoch returns the epoch at which an earlier tenant with the same id was deleted, or 0
// if no such receipt is stored.
func (v View) PredecessorEpoch(id cell.TenantID) cell.Epoch {
	if d := v.deletions.Ref(string(id)); d != nil && d.Epoch < v.TenantEpoch(id) {
		return d.Epoch
	}
	return 0
}

// firstEpoch returns the epoch of a new tenant. Cells remember the epoch at which an id was
// deleted, even after its receipt is dropped here, and accept only later epochs.
func (s *State) firstEpoch() cell.Epoch { return s.head.deletedEpoch + 1 }

// checkNotDeleting returns an *[InUseError] while the id's deletion is under way.
func (s *State) checkNotDeleting(id cell.TenantID) error {
	if d, ok := s.View().Deletion(id); ok && d.Finished == 0 {
		return &InUseError{
			KindTenant, string(id), "its deletion", "wait until fairlead tenant receipt says finished",
		}
	}
	return nil
}

func (s *State) checkDeletionLimit() error {
	if live := s.deletions.LenBy(byLive); live >= DeletionsLiveMax {
		return full(limitDeletions, live, DeletionsLiveMax,
			"wait until some have finished: "+
				"fairlead tenant receipt shows what they are waiting for").Refused
	}
	return nil
}

func (s *State) deleteTenant(index uint64, c command.DeleteTenant) Result {
	v := s.View()
	t, ok := v.Tenant(c.Tenant)
	if !ok || (c.Created != 0 && c.Created != t.Created) {
		if d, ok := v.Deletion(c.Tenant); ok && (c.Created == 0 || c.Created == d.Created) {
			return Result{Deletion: d, Repeated: true}
		}
		return notFound(KindTenant, c.Tenant)
	}

	if err := s.checkDeletionLimit(); err != nil {
		return Result{Refused: err}
	}

	d := Deletion{
		Tenant: t.ID(), Epoch: t.Policy.Epoch + epochsPerDeletion, Created: t.Created,
		Begun: s.head.clock, Erasures: v.erasures(index, t.ID()),
	}
	if m, moving := v.liveOf(t.ID()); moving {
		d.Migration = m.ID
	}

	keys := s.dropTenant(t)
	d.Keys = len(keys)
	s.head.deletedEpoch = max(s.head.deletedEpoch, d.Epoch)
	s.deletions.Put(d)
	return Result{Deletion: d, KeysDropped: keys}
}

// erasures returns the logs that a tenant must be erased from: the control plane's, which the entry
// at index wipes, and that of every formed cell. All cells are included because the state does not
// remember every cell that a tenant has left.
func (v View) erasures(index uint64, id cell.TenantID) []command.Erasure {
	homes := v.Homes(id)
	expected := []cell.ID{homes[0].Cell, homes[1].Cell}
	for m := range v.migrations.Under(byTenant, string(id), "") {
		expected = append(expected, m.Source, m.Target)
	}

	all := []command.Erasure{{Stage: command.StageWiped, Index: index, Closed: v.head.clock}}
	for c := range v.Cells("") {
		e := command.Erasure{Cell: c.ID, Expected: slices.Contains(expected, c.ID)}
		if c.Phase == placement.PhaseAbandoned { // the receipt shows that its disks were not erased
			e.Stage = command.StageAbandoned
		}
		if c.Phase != placement.PhaseForming {
			all = append(all, e)
		}
	}
	return all
}

// dropTenant removes every row of a tenant, and returns the ids of its keys. A migration that is
// under way just ends: both of its cells close the tenant at a later epoch than any of its steps.
func (s *State) dropTenant(t Tenant) (keys []command.KeyID) {
	v, id := s.View(), t.ID()
	for k := range v.KeysOf(id, "") {
		keys = append(keys, k.ID)
		s.keys.Drop(k)
	}

	for m := range v.migrations.Under(byTenant, string(id), "") {
		s.migrations.Drop(m)
	}

	s.dropAssignments(id)
	s.dropBudgetReservations(id)
	s.unplaced.Drop(id)
	s.holds.Drop(Hold{Tenant: id})
	s.putDecision(decision{tenant: id})
	s.profiles.Drop(packedProfile{tenant: id})
	s.putTenant(t.Policy, Tenant{Policy: tenancy.TenantPolicy{Tenant: id}}) // frees its reservation
	s.head.onHold.Tenants -= s.tenants.Ref(string(id)).holds()
	s.tenants.Drop(tenantRow{id: id})
	return keys
}

func (s *State) advanceDeletion(c command.AdvanceDeletion) Result {
	d, ok := s.View().Deletion(c.Tenant)
	if !ok || d.Epoch != c.Epoch {
		return notFound(KindDeletion, c.Tenant)
	}

	at := slices.IndexFunc(d.Erasures,
		func(e command.Erasure) bool { return e.Cell == c.Erasure.Cell })
	if at < 0 || d.Erasures[at].Stage.Ended() || c.Erasure.Stage <= d.Erasures[at].Stage {
		return Result{Deletion: d, Repeated: true}
	}

	d.Erasures = slices.Clone(d.Erasures)
	d.Erasures[at] = c.Erasure
	if c.Erasure.Stage == command.StageAbsent {
		d.Erasures = slices.Delete(d.Erasures, at, at+1)
		d.Absent++
	}

	if !slices.ContainsFunc(d.Erasures, func(e command.Erasure) bool { return !e.Stage.Ended() }) {
		d.Finished = s.head.clock
	}

	s.deletions.Put(d)
	for s.deletions.LenBy(byEnd) > DeletionsEndedMax {
		oldest, _ := firstOf(s.deletions.AllBy(byEnd))
		s.deletions.Drop(oldest)
	}
	return Result{Deletion: d}
}

func (s *State) restoreDeletion(d Deletion) error {
	live := d.Finished == 0
	if d.Tenant == "" || s.deletions.Has(string(d.Tenant)) ||
		(live && s.tenants.Has(string(d.Tenant))) {
		return badSnapshot(
			"the deletion of %q appears twice, has no tenant id, or its tenant lives", d.Tenant)
	}
	s.deletions.Put(d)
	return nil
}
