package state

import (
	"cmp"
	"iter"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// This file puts work on hold. That is unrelated to the tenants that a recovery holds, which are not
// served at all.
//
// A restore of a tenant puts that tenant on hold, and a restore of the control plane only its
// backups, because the cells that survived are current. A restore of a single server holds
// everything.

// OnHold says what is on hold.
type OnHold struct {
	// All is when all tenants were put on hold, or 0.
	All cell.Instant
	// Backups is when the state was restored, until that is resumed, and otherwise 0. The restored
	// copy may be a rehearsal, which must not touch production's backup target.
	Backups cell.Instant
	// Tenants counts the tenants that their own restores hold. It is not stored in snapshots.
	Tenants int
}

func (h *OnHold) fields(w *codec.Wire) {
	codec.Number(w, 90, &h.All)
	codec.Number(w, 91, &h.Backups)
}

// OnHold returns what is on hold.
func (v View) OnHold() OnHold { return v.head.onHold }

// TenantsOnHold returns the tenants that their own restores hold, ordered by id.
func (v View) TenantsOnHold() iter.Seq[Tenant] {
	return func(yield func(Tenant) bool) {
		left := v.head.onHold.Tenants
		for row := range v.tenants.All() {
			left -= row.holds()
			if (row.holds() > 0 && !yield(row.tenant())) || left == 0 {
				return
			}
		}
	}
}

// holds returns 1 if the row exists and has a hold, and otherwise 0.
func (r *tenantRow) holds() int {
	if r == nil {
		return 0
	}
	if _, held := r.values.policy.Pauses.Hold(); held {
		return 1
	}
	return 0
}

func (s *State) holdAll() Result {
	was := s.head.onHold.All
	s.head.onHold.All = cmp.Or(was, s.head.clock)
	return Result{Repeated: was != 0}
}

// resumeAll scans all tenants, which is acceptable because restores are rare.
func (s *State) resumeAll() Result {
	was := s.head.onHold
	for t := range s.View().TenantsOnHold() {
		t.Policy.Pauses, t.Updated = t.Policy.Pauses.WithoutHold(), s.head.clock
		s.storeTenant(t)
	}

	s.head.onHold = OnHold{}
	return Result{Repeated: was == OnHold{}}
}

// RecordRestore records the restore of a single server in its saved state, and replaces the saved
// holds. Unless resume is set, everything is on hold afterward.
func (s *State) RecordRestore(r tenancy.Restore, resume bool) {
	for t := range s.View().Tenants("") {
		t.Policy.HoldForRestore(r)
		s.storeTenant(t)
	}

	s.head.onHold.All, s.head.onHold.Backups = r.At, r.At
	if resume {
		s.resumeAll()
	}
}

// keepHolds gives a saved state the holds and restores of the running one, because they describe the
// data that the cells have now. A rebuilt control plane knows none of them.
func (s *State) keepHolds(running View) {
	s.head.onHold.Backups = running.head.onHold.Backups

	saved, now := s.head.cluster, running.head.cluster
	if saved.ID != now.ID || saved.Created != now.Created {
		s.head.onHold.All = cmp.Or(running.head.onHold.All, s.head.onHold.All)
		return
	}

	s.head.onHold.All = running.head.onHold.All
	for t := range s.View().Tenants("") {
		current, exists := running.Tenant(t.ID())
		if !exists || current.Created != t.Created {
			continue
		}

		was := t.Policy
		t.Policy.Restore, t.Policy.Pauses = current.Policy.Restore, was.Pauses.WithoutHold()
		if since, held := current.Policy.Pauses.Hold(); held {
			t.Policy.Pauses = t.Policy.Pauses.WithHold(since)
		}
		if t.Policy != was {
			s.storeTenant(t)
		}
	}
}
