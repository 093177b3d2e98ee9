package engine

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// trackedDeletionsMax bounds the records of a tracked lane that are gone and still have to be told of, at about 150 bytes each. Beyond it the oldest are
// let go, and whoever has not copied them yet begins again.
const trackedDeletionsMax = 1_000_000

// trail is what is known of a record of a lane that is tracked, filled or compared: a job, a key that has outlived its job, or an object.
// Other records have none, so that they cost a pointer only.
type trail struct {
	walked // empty once it is gone

	lane *Lane
	// What names the record: a job's id, a key's hash and the job that it stood for, or an object's hash.
	isKey, isObject bool
	id              cell.JobID
	hash            keyHash

	number   uint64 // of its last change in the lane's tracking of that number; there are no others
	tracking uint64
	sum      sum128 // of its bytes, as it is in the lane's digest of that number; there it is in no other
	digest   uint64

	changed, dirty bool   // in this Apply: changed where the lane was tracked, dirty at all
	written        uint64 // of one that is gone: the last snapshot generation that has it
}

// trailed returns the record's trail, which it makes where there is none.
func (s *State) trailed(r walked) *trail {
	switch j, k, o := r.job, r.key.record(), r.object; {
	case j != nil:
		if s.unshelve(j); j.trail == nil {
			j.trail = &trail{walked: r, lane: j.Lane, id: j.ID}
		}
		return j.trail
	case k != nil:
		keys := r.key.lane.keys
		if keys.trails[k.seq] == nil {
			keys.setTrail(&trail{walked: r, lane: r.key.lane, isKey: true, id: k.job, hash: k.hash})
		}
		return keys.trails[k.seq]
	default:
		if o.trail == nil {
			o.trail = &trail{walked: r, lane: o.Lane, isObject: true, hash: objectHash(o.Kind, o.ID)}
		}
		return o.trail
	}
}

// gone reports whether there is nothing but the trail.
func (t *trail) gone() bool { return t.walked == walked{} }

// tracker is the changes of a lane since it is tracked.
type tracker struct {
	lane   *Lane
	number uint64    // which tracking it is; see State.trackings
	move   cell.Move // who follows
	// since is the lane's change that it begins after: a cursor before it has missed some.
	since uint64
	// accepted is the cell's counter when it began: later jobs are changes anyway.
	accepted uint64
	changes  order[trail] // the last of each record
	gone     int          // of those, the records that are gone
}

// watched reports whether the lane's records have trails.
func (l *Lane) watched() bool { return l.tracker != nil || l.digest != nil }

// Tracking returns the move that tracks the lane, and the zero value when none does.
func (l *Lane) Tracking() cell.Move {
	if l.tracker == nil {
		return cell.Move{}
	}
	return l.tracker.move
}

// mark notes that a job changes in this Apply.
func (s *State) mark(j *Job) {
	if !j.Lane.watched() {
		return
	}
	s.soil(s.trailed(walked{job: j}))
}

// markKey notes that a key that has outlived its job comes, or goes.
func (s *State) markKey(l *Lane, r *keyRecord) {
	if !l.watched() {
		return
	}
	key := keyAt{l, r.seq}
	s.touchKey(l, key.record())
	s.soil(s.trailed(walked{key: key}))
}

func (s *State) soil(t *trail) {
	if t.lane.tracker != nil {
		t.changed = true // not later: whether there is a digest is not of the log
	}
	if !t.dirty {
		t.dirty = true
		s.dirty = append(s.dirty, t)
	}
}

// settle gives what changed its numbers and its digests. It comes at the end of every Apply, and before a lane's tracking begins or ends.
func (s *State) settle() {
	for i, t := range s.dirty {
		s.dirty[i] = nil
		if j := t.job; j != nil && j.gone || t.key.lane != nil && t.key.record() == nil ||
			t.object != nil && t.lane.objects.named(t.hash) != t.object {
			t.walked = walked{}
			t.written = s.generation // a snapshot under way has the record as it was, or not at all
		}
		if t.changed && t.lane.tracker != nil {
			s.renumber(t)
		}
		t.changed, t.dirty = false, false
		if d := t.lane.digest; d != nil {
			d.replace(s, t)
		}
	}
	s.dirty = s.dirty[:0]
}

// renumber makes a change the lane's latest.
func (s *State) renumber(t *trail) {
	l, k := t.lane, t.lane.tracker
	s.touchLane(l)
	if t.tracking == k.number {
		k.changes.take(t.number)
	}
	l.Change++
	t.number, t.tracking = l.Change, k.number
	k.changes.put(t.number, t)
	if !t.gone() {
		return
	}
	if k.gone++; k.gone > s.goneMax {
		s.letGo(k)
	}
}

// letGo forgets the oldest changes up to a tenth of the records that are gone, all at once, so that the copy is not begun again for each.
func (s *State) letGo(k *tracker) {
	for k.gone > s.goneMax-s.goneMax/10 {
		t := k.changes.first()
		switch { // a snapshot under way has it
		case t.job != nil:
			s.setAside(t.job)
		case t.key.lane != nil:
			if r := t.key.record(); r != nil { // else it went in this Apply, and was set aside then
				s.touchKey(t.lane, r)
			}
		case t.object != nil:
			s.setObjectAside(t.object)
		default:
			s.touchGone(t)
			k.gone--
		}
		k.since = t.number
		k.changes.take(t.number)
		t.tracking = 0
	}
}

// track begins to note a lane's changes, after its present one.
func (s *State) track(l *Lane, move cell.Move) {
	s.untrack(l)
	s.tracked = append(s.tracked, l)
	s.trackings++
	l.tracker = &tracker{lane: l, number: s.trackings, move: move, since: l.Change, accepted: s.accepted}
	l.Tracked = true
}

// untrack ends it.
func (s *State) untrack(l *Lane) {
	l.tracker, l.Tracked = nil, false
	s.tracked = slices.DeleteFunc(s.tracked, func(t *Lane) bool { return t == l })
}

func (s *State) applyTrack(f *TrackFact) Result {
	l := s.Lane(f.Lane)
	if l == nil {
		return Result{Err: ErrTenantUnknown}
	}
	k := l.tracker
	r := Result{Index: s.index}
	switch {
	case k != nil && k.move.Migration == f.Move.Migration && k.move.Attempt > f.Move.Attempt:
		return Result{Err: ErrMoveStale}
	case f.Off && k != nil && k.move.Migration != f.Move.Migration:
		return Result{Err: ErrMoveStale}
	case f.Off && k == nil, !f.Off && k != nil && k.move == f.Move:
		r.Duplicate = true
		return r
	case !l.holds():
		return Result{Err: l.cannot("be tracked")}
	}
	s.settle()
	s.touchLane(l)
	s.ownPassage(l)
	if f.Off {
		s.untrack(l)
		l.digest = nil
		return r
	}
	l.Change++ // so that no cursor of an earlier tracking is of this one
	s.track(l, f.Move)
	return r
}

// cannot returns that the lane cannot be asked something in its mode.
func (l *Lane) cannot(asked string) error {
	return &ModeError{Lane: l.ID, Mode: l.Mode, Epoch: l.Epoch, Asked: asked}
}
