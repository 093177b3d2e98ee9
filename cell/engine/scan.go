package engine

import (
	"math"

	"github.com/fairlead/fairlead/cell"
)

// Scan is like List, but much faster for many jobs: it searches only for its first job and
// allocates little. A job is valid only until yield returns, and yield must not change the state.
// The idempotency keys of jobs are missing unless keys is set.
func (l *Lane) Scan(before uint64, keys bool, yield func(*Job) bool) {
	if before == 0 {
		before = math.MaxUint64
	}
	var copied Job
	var frozen frozenView
	listed, p := l.list.cursorBefore(before), slabPos{slab: l.slabStore.before(before)}
	if p.slab != nil {
		p.at = p.slab.from(before)
	}
	j, p := listed.previous(), l.shelvedBefore(p)
	for j != nil || p.slab != nil {
		if p.slab == nil || j != nil && j.Seq > p.record().seq {
			if !yield(frozen.view(j)) {
				return
			}
			j = listed.previous()
			continue
		}
		if keys {
			p.read(&copied)
		} else {
			p.readWithoutKey(&copied)
		}
		if !yield(&copied) {
			return
		}
		p = l.shelvedBefore(p)
	}
}

// shelvedBefore returns the last shelved job before p, which may be one past its slab's end.
func (l *Lane) shelvedBefore(p slabPos) slabPos {
	for p.slab != nil {
		for p.at--; p.at >= p.slab.head; p.at-- {
			if !p.record().taken {
				return p
			}
		}
		p.slab = l.slabStore.before(p.slab.firstSeq())
		if p.slab != nil {
			p.at = len(p.slab.jobs)
		}
	}
	return slabPos{}
}

// cursor iterates backwards over an order that does not change.
type cursor[T any] struct {
	runs []*run[T] // the last one is the current one
	at   int       // the index of the last visited place
}

func (o *order[T]) cursorBefore(number uint64) cursor[T] {
	if len(o.runs) == 0 {
		return cursor[T]{}
	}
	i := min(o.find(number), len(o.runs)-1)
	return cursor[T]{o.runs[:i+1], o.runs[i].find(number)}
}

func (c *cursor[T]) previous() *T {
	for len(c.runs) > 0 {
		r := c.runs[len(c.runs)-1]
		for c.at--; c.at >= r.head; c.at-- {
			if item := r.places[c.at].item; item != nil {
				return item
			}
		}
		c.runs = c.runs[:len(c.runs)-1]
		if len(c.runs) > 0 {
			c.at = len(c.runs[len(c.runs)-1].places)
		}
	}
	return nil
}

// FirstAfter returns a sequence number from which on all of the lane's jobs were accepted after a
// time, for use as Scan's before. After a migration that holds only as far as the cells' clocks
// agreed.
func (l *Lane) FirstAfter(at cell.Instant) uint64 {
	newest := l.previous(math.MaxUint64)
	if newest == nil || newest.Created <= at {
		return math.MaxUint64
	}
	low, high := uint64(1), newest.Seq // the job at or before high was created after at
	for low < high {
		middle := low + (high-low)/2
		if j := l.previous(middle + 1); j != nil && j.Created > at {
			high = j.Seq
		} else {
			low = middle + 1
		}
	}
	return high
}
