package health

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// EventsMax limits the events that a roster returns. Earlier ones are left out.
	EventsMax = 256
	// DrainMax is how long before a worker leaves its replacement may have joined.
	DrainMax = 5 * time.Minute
	// Workers that appear within settleTime of the first observation were already there. They need
	// that long to find a new leader.
	settleTime = 15 * time.Second
	// A worker has left once it has been absent for absenceMin, which is longer than a reconnection.
	absenceMin = 5 * time.Second
)

// Change is a worker's most recent event. The API carries these names. A worker that has been
// there from the beginning counts as Joined, and a silent one stays Silent after it has gone.
type Change string

// The changes.
const (
	Joined Change = "joined"
	Left   Change = "left"
	Silent Change = "silent" // it stopped reporting while it held jobs
)

// Worker is a worker session as the cell's leader sees it.
type Worker struct {
	Session, Name string
	Slots         int64
	Operations    []cell.Operation // never modified
	// SilentSince is the last contact with a silent worker, and 0 for any other.
	SilentSince cell.Instant
}

// Event is the latest change of a worker.
type Event struct {
	Worker

	Change Change
	At     cell.Instant // 0 if the worker has been there from the beginning
	First  cell.Instant // when it was first seen

	seen cell.Instant
}

// Roster remembers which workers have joined or left in the last [Window]. The zero value is empty.
type Roster struct {
	began     cell.Instant
	bySession map[string]*Event
}

// Observe takes in the workers that are connected or silent now.
func (r *Roster) Observe(now cell.Instant, workers iter.Seq[Worker]) {
	if r.began == 0 {
		r.began, r.bySession = now, map[string]*Event{}
	}

	for w := range workers {
		e := r.bySession[w.Session]
		if e == nil {
			e = &Event{First: now}
			r.bySession[w.Session] = e
		}

		switch {
		case w.SilentSince != 0:
			e.Change, e.At = Silent, w.SilentSince
		case e.Change == "" && now.Sub(r.began) < settleTime:
			e.Change = Joined
		case e.Change != Joined:
			e.Change, e.At = Joined, now
		}

		w.Slots = max(w.Slots, e.Slots) // a worker that is going keeps only those of its jobs
		e.Worker, e.seen = w, now
	}

	for _, e := range r.bySession { // order-free: each worker is handled alone
		if e.Change == Joined && now.Sub(e.seen) >= absenceMin {
			e.Change, e.At = Left, e.seen
		}
	}
	maps.DeleteFunc(r.bySession, func(_ string, e *Event) bool { return now.Sub(e.seen) > Window })
}

// Events returns the changes of the last [Window], the latest first. Joins are kept for [DrainMax]
// longer, or the end of a deploy would look like a loss once its beginning is forgotten.
func (r *Roster) Events(now cell.Instant) []Event {
	var events []Event
	for _, e := range r.bySession { // order-free: sorted below
		age := now.Sub(e.At)
		if e.At != 0 && (age <= Window || (e.Change == Joined && age <= Window+DrainMax)) {
			events = append(events, *e)
		}
	}

	// The replacement of a worker that went this early would seem to have been there all along.
	for i, e := range events {
		if e.Change != Joined && e.At.Sub(r.began) < settleTime {
			events[i].Slots = 0
		}
	}

	slices.SortFunc(events, func(a, b Event) int {
		return cmp.Or(cmp.Compare(b.At, a.At), cmp.Compare(a.Session, b.Session))
	})
	return events[:min(len(events), EventsMax)]
}
