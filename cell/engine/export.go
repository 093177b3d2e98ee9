package engine

import "github.com/fairlead/fairlead/cell"

// Where the places of keys and of objects begin in a walk over a lane's records. Those of jobs,
// their numbers, are below.
const (
	keyPlaces    = 1 << 63
	objectPlaces = keyPlaces + 1<<62
)

// walked is one record of a lane: exactly one field is set.
type walked struct {
	job    *Job
	key    keyAt
	object *Object
}

// keyAt names the key of an ended job. Its record may move, so nobody keeps a pointer to that.
type keyAt struct {
	lane *Lane // nil for no key
	seq  uint64
}

// record returns nil for no key, and for one that is gone.
func (k keyAt) record() *keyRecord {
	if k.lane == nil {
		return nil
	}
	return k.lane.keys.at(k.seq)
}

// walk passes the lane's records from a place on, jobs first, then keys that have outlived theirs, then objects, until visit returns false or it has looked at so
// many. It returns the place behind the last one it passed, and SeededAll after the last there is. Jobs numbered above last are passed by.
func (s *State) walk(l *Lane, from, last uint64, steps int, visit func(walked) bool) uint64 {
	for ; from < keyPlaces && steps > 0; steps-- {
		j := l.After(from)
		if j == nil || j.Seq > last {
			from = keyPlaces
			break
		}
		if !visit(walked{job: j}) {
			return from
		}
		from = j.Seq
	}
	for ; from >= keyPlaces && from < objectPlaces && steps > 0; steps-- {
		r := l.keys.after(from - keyPlaces)
		if r == nil {
			from = objectPlaces
			break
		}
		if s.holder(l, r) == nil && !visit(walked{key: keyAt{l, r.seq}}) {
			return from
		}
		from = keyPlaces + r.seq
	}
	for ; from >= objectPlaces && from != SeededAll && steps > 0; steps-- {
		o := l.objects.after(from - objectPlaces)
		if o == nil {
			return SeededAll
		}
		if !visit(walked{object: o}) {
			return from
		}
		from = objectPlaces + o.seq
	}
	return from
}

// Export returns the next records of a tracked lane after a cursor, about bytesMax of them and having looked at no more than steps records; how many they
// are, and the cursor after them, which is to be imported even where there are none. Records are as they are now. What reaches the end of the changes
// has also where the lane and its tenant stand. It returns ErrTenantUnknown, ErrNotTracked, or ErrCursorLost when what follows the cursor is no longer
// known. It changes nothing.
func (s *State) Export(lane cell.Lane, from Cursor, bytesMax, steps int) (records []byte, count int, next Cursor, err error) {
	l := s.Lane(lane)
	if l == nil {
		return nil, 0, from, ErrTenantUnknown
	}
	k := l.tracker
	switch {
	case k == nil:
		return nil, 0, from, ErrNotTracked
	case from == Cursor{}:
		from.Change = k.since
	case from.Change < k.since || from.Change > l.Change:
		return nil, 0, from, ErrCursorLost
	case from == Cursor{Seeded: SeededAll, Change: l.Change}:
		return nil, 0, from, nil
	}
	var w wire
	if from.Seeded != SeededAll { // there is likely to be as much
		w.b = make([]byte, 0, bytesMax+bytesMax/4)
	}
	left := steps
	from.Seeded = s.walk(l, from.Seeded, k.accepted, steps, func(r walked) bool {
		if len(w.b) >= bytesMax {
			return false
		}
		left--
		w.putRecord(s, r)
		count++
		return true
	})
	if from.Seeded != SeededAll {
		return w.b, count, from, nil
	}
	for ; left > 0 && len(w.b) < bytesMax; left-- {
		t := k.changes.after(from.Change)
		if t == nil {
			from.Change = l.Change
			break
		}
		w.putTrail(s, t)
		count++
		from.Change = t.number
	}
	if from.Change == l.Change { // what ends just where the room did, too: nothing comes after it
		w.putAccount(s, l)
	}
	return w.b, count, from, nil
}

// ExportLeft returns how many jobs a copy that is at cur has not seeded, and how many changes wait.
func (s *State) ExportLeft(lane cell.Lane, cur Cursor) (jobs, changes int64) {
	l := s.Lane(lane)
	if l == nil || l.tracker == nil {
		return 0, 0
	}
	if cur.Seeded < keyPlaces {
		jobs = max(0, l.behind(cur.Seeded)-l.behind(l.tracker.accepted))
	}
	return jobs, l.tracker.changes.behind(cur.Change)
}
