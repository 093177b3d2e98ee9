package engine

import "github.com/fairlead/fairlead/cell"

// These queries look at a tenant's other lane. While the tenant is split between cells, that lane
// is a copy, which may be slightly behind.

// KeyInOtherClass returns the job that has an idempotency key in the other class.
func (s *State) KeyInOtherClass(l *Lane, key string) (cell.JobID, bool) {
	other := l.other()
	if other.keys == nil || other.wiping {
		return cell.JobID{}, false
	}

	k := s.key(other, hashKey(key))
	if !k.stands() || (k.ended != nil && (k.ended.held || k.ended.expires <= s.time)) {
		return cell.JobID{}, false
	}
	return k.record().job, true
}

// HeadInOtherClass returns the first unfinished job of a sequence in the other class, or nil.
func (l *Lane) HeadInOtherClass(sequence string) *Job {
	if other := l.other(); !other.wiping {
		return other.Head(sequence)
	}
	return nil
}
