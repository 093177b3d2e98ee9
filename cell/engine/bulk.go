package engine

import "github.com/fairlead/fairlead/cell"

// The kinds of fact that only bulk operations write.
const (
	kindDelete   factKind = 21
	kindPriority factKind = 22
)

// DeleteFact removes a finished job, as the end of its retention would. Its idempotency key remains
// until the key's window ends.
type DeleteFact struct {
	ID     cell.JobID
	Tenant cell.TenantID
}

// PriorityFact sets the priority of a job that is delayed or ready.
type PriorityFact struct {
	ID       cell.JobID
	Tenant   cell.TenantID
	Priority int32
}

func (*DeleteFact) kind() factKind   { return kindDelete }
func (*PriorityFact) kind() factKind { return kindPriority }

func (f *DeleteFact) fields(w *wire) {
	w.fixed(f.ID[:])
	name(w, &f.Tenant)
}

func (f *PriorityFact) fields(w *wire) {
	w.fixed(f.ID[:])
	name(w, &f.Tenant)
	signed(w, &f.Priority)
	w.valid(-cell.PriorityMax <= f.Priority && f.Priority <= cell.PriorityMax,
		"a priority is out of range")
}

// servedJob returns a tenant's job in an open lane, or nil and the rejection.
func (s *State) servedJob(tenant cell.TenantID, id cell.JobID) (*Job, Result) {
	j := s.JobOf(tenant, id)
	if j == nil {
		return nil, Result{JobID: id, Err: ErrJobUnknown}
	}
	r := Result{JobID: id, State: j.State, Err: j.Lane.CheckLane(0)}
	if r.Err != nil {
		return nil, r
	}
	return j, r
}

func (s *State) applyDelete(f *DeleteFact) Result {
	j, r := s.servedJob(f.Tenant, f.ID)
	switch {
	case j == nil:
	case !j.State.Ended():
		r.Err = &StateError{JobID: j.ID, State: j.State, Asked: "be deleted"}
	default:
		s.forget(j)
	}
	return r
}

func (s *State) applyPriority(f *PriorityFact) Result {
	j, r := s.servedJob(f.Tenant, f.ID)
	switch {
	case j == nil:
	case j.State != Delayed && j.State != Ready:
		r.Err = &StateError{JobID: j.ID, State: j.State, Asked: "change its priority"}
	default:
		s.touch(j)
		j.Spec.edit().Priority = f.Priority
	}
	return r
}
