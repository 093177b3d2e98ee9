package engine

import "github.com/fairlead/fairlead/cell"

const kindStart factKind = 61

// StartFact records that the handler of a lease may run from now on. See [Lease.Unconfirmed].
type StartFact struct {
	ID    cell.JobID
	Token Token
}

func (*StartFact) kind() factKind { return kindStart }

func (f *StartFact) fields(w *wire) {
	w.fixed(f.ID[:])
	w.token(&f.Token)
}

func (s *State) applyStart(f *StartFact) Result {
	j, r := s.leased(f.ID, f.Token)
	if r.Err == nil {
		s.touch(j)
		j.Lease.Unconfirmed = false
	}
	return r
}
