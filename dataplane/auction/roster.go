package auction

import (
	"slices"
	"sort"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// The cells get the changes of a roster with their next watches. Those are interrupted only for a
// change of the fleet's size, and not when a worker merely comes from or goes to another gateway.
const (
	// rosterPause is the least time between two interruptions, for each worker of the gateway.
	rosterPause = 4 * time.Millisecond
	// departuresMax limits the departures that are remembered. A cell that has missed more gets the
	// whole roster.
	departuresMax = 1024
)

// roster holds the versions of the gateway's list of workers.
type roster struct {
	version  uint64
	oldest   uint64      // the first version whose changes are all known
	departed []departure // oldest first
	listings []listing   // oldest first; see compact

	urgent    bool // a change should interrupt the watches
	hurriedAt cell.Instant
}

// departure records that a worker is no longer listed in a pool.
type departure struct {
	pool    *pool
	session string
	version uint64
}

// listing records that a worker was listed with other slots.
type listing struct {
	worker  *worker
	version uint64
}

func (l listing) outdated() bool { return l.worker.listed == 0 || l.worker.listedIn != l.version }

// compact drops the outdated listings once they are the majority.
func (r *roster) compact(workers int) {
	if len(r.listings) > 2*workers {
		r.listings = slices.DeleteFunc(r.listings, listing.outdated)
	}
}

// listedSince returns the workers whose entries have changed since a version.
func (b *Board) listedSince(version uint64) (workers []*worker) {
	if version == 0 { // this needs no sorting
		for _, p := range b.pools {
			workers = append(workers, p.workers...)
		}
		return slices.DeleteFunc(workers, func(w *worker) bool { return w.listed == 0 })
	}

	listings := b.roster.listings
	from := sort.Search(len(listings), func(i int) bool { return listings[i].version > version })
	for _, l := range listings[from:] {
		if !l.outdated() {
			workers = append(workers, l.worker)
		}
	}

	slices.SortFunc(workers, compareWorkers)
	return workers
}

// departedSince returns the departures since a version, and none for the whole roster.
func (r *roster) departedSince(version uint64) []departure {
	if version == 0 {
		return nil
	}
	from := sort.Search(len(r.departed), func(i int) bool { return r.departed[i].version > version })
	return r.departed[from:]
}

// slotsToList returns a worker's slots for the roster. The jobs of an unreachable cell are missing
// from every sum, so their slots are left out too.
func (b *Board) slotsToList(now cell.Instant, w *worker) int64 {
	if !w.asking(now) {
		return 0
	}
	return max(0, b.usableSlots(w)-w.stranded())
}

// list updates a worker's entry in the roster.
func (b *Board) list(now cell.Instant, w *worker) {
	slots := b.slotsToList(now, w)
	if slots == w.listed {
		return
	}

	arrives := w.listed == 0 && w.Sequence > 1
	fallsSilent := !w.asking(now) && !w.Leaving
	b.roster.urgent = b.roster.urgent || (!arrives && !fallsSilent)
	if slots == 0 {
		b.delist(w)
		return
	}
	b.roster.version++
	w.pool.listed += slots - w.listed
	w.listed, w.listedIn = slots, b.roster.version
	b.roster.listings = append(b.roster.listings, listing{w, w.listedIn})
}

// delist takes a worker out of the roster.
func (b *Board) delist(w *worker) {
	if w.listed == 0 {
		return
	}

	r := &b.roster
	r.version++
	w.pool.listed -= w.listed
	w.listed = 0
	r.departed = append(r.departed, departure{w.pool, w.Session, r.version})
	if len(r.departed) > departuresMax {
		r.oldest = r.departed[0].version
		r.departed = r.departed[1:]
	}
}

// reset makes every cell get the whole roster.
func (r *roster) reset() {
	r.version++
	r.oldest, r.departed, r.urgent = r.version, nil, true
}

// stranded returns the number of a worker's slots that run jobs of unreachable cells.
func (w *worker) stranded() (slots int64) {
	for _, held := range w.leases {
		if held.source == nil || held.source.downSince != 0 {
			slots += held.count
		}
	}
	return slots
}

// RosterUrgent reports, once, that the cells should get the roster without waiting for their next
// watches.
func (b *Board) RosterUrgent(now cell.Instant) bool {
	r := &b.roster
	if !r.urgent || now.Sub(r.hurriedAt) < time.Duration(len(b.workers))*rosterPause {
		return false
	}
	r.urgent, r.hurriedAt = false, now
	return true
}

// RosterVersion identifies the current [Board.Roster].
func (b *Board) RosterVersion() uint64 { return b.roster.version }

// Roster returns the workers that may serve a cell. If possible, it has only the changes since the
// version that the cell has, which may be 0.
func (b *Board) Roster(id cell.ID, since uint64) sharing.Roster {
	s := b.source(id)
	if s == nil {
		return sharing.Roster{}
	}
	if since < b.roster.oldest {
		since = 0
	}

	roster := sharing.Roster{Since: since}
	add := func(p *pool, w sharing.Worker) {
		at := slices.IndexFunc(roster.Pools, func(entry sharing.Pool) bool { return entry.ID == p.id })
		if at < 0 {
			at = len(roster.Pools)
			roster.Pools = append(roster.Pools, sharing.Pool{
				ID: p.id, Operations: p.Operations, Classes: p.Classes, Group: p.groupIn(s),
			})
		}
		roster.Pools[at].Workers = append(roster.Pools[at].Workers, w)
	}

	// Departures come first, because their workers may have returned.
	for _, d := range b.roster.departedSince(since) {
		if d.pool.serves(s) {
			add(d.pool, sharing.Worker{Session: d.session})
		}
	}
	for _, w := range b.listedSince(since) {
		if w.pool.serves(s) {
			add(w.pool, sharing.Worker{Session: w.Session, Name: w.Name, Slots: w.listed})
		}
	}
	return roster
}
