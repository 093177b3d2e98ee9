package engine

import (
	"math"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const kindErase factKind = 27

// EraseFact closes a deleted tenant. Both lanes become tombstones at Epoch, whatever their modes,
// and the tenant loses its policy, accounts and estimates. WipeFacts then remove the lanes'
// records. The id and the epoch remain, so that late policies and migration steps are rejected. A
// policy of a later epoch reopens the empty lanes.
//
// The fact is rejected with ErrPolicyStale if the cell knows a later epoch.
type EraseFact struct {
	Tenant cell.TenantID
	Epoch  cell.Epoch
}

func (*EraseFact) kind() factKind { return kindErase }

func (f *EraseFact) fields(w *wire) {
	text(w, &f.Tenant)
	unsigned(w, &f.Epoch)
}

// Erasure returns the Move of lanes that an EraseFact closed. No real migration reaches its attempt
// number.
func Erasure() cell.Move { return cell.Move{Migration: "deleted", Attempt: math.MaxUint32} }

// Erased reports whether the lane is that of a deleted tenant.
func (l *Lane) Erased() bool { return l.Mode == cell.ModeTombstone && l.Move == Erasure() }

// ErasedAt reports whether the EraseFact of that epoch is the last thing that happened to t.
func (t *Tenant) ErasedAt(epoch cell.Epoch) bool {
	for _, l := range t.lanes {
		if !l.Erased() || l.Epoch != epoch {
			return false
		}
	}
	return t.Policy.Epoch == epoch
}

func (s *State) applyErase(f *EraseFact, a *Applied) Result {
	t := s.directory.tenants[f.Tenant]
	switch {
	case f.Epoch == 0:
		return Result{Err: ErrPolicyStale}
	case t == nil:
		t = s.newTenant(f.Tenant, cell.ModeTombstone)
	case t.ErasedAt(f.Epoch):
		return Result{Duplicate: true, Index: t.lanes[0].opened}
	case f.Epoch <= max(t.Policy.Epoch, t.lanes[0].Epoch, t.lanes[1].Epoch):
		return Result{Err: ErrPolicyStale}
	}

	s.flushChanges()
	s.touchTenant(t)
	s.setPolicy(t, &tenancy.TenantPolicy{Tenant: f.Tenant, Epoch: f.Epoch})
	t.Account, t.Usage, t.estimates, t.spending = cell.TenantAccount{}, nil, nil, nil

	for _, l := range t.lanes {
		s.setMode(l, cell.ModeTombstone, f.Epoch, Erasure())
		s.resetLane(l)
		l.Fence, l.atFence = 0, cell.TenantAccount{}
		a.Lanes = append(a.Lanes, l.ID)
	}
	return Result{Index: s.index}
}
