package mover

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/migrate"
)

// concurrencyLimit limits concurrent migrations and decides which queued one starts next.
type concurrencyLimit struct {
	most, byCell int

	mu       sync.Mutex
	ready    map[cell.MigrationID]bool // blocked only by the limit
	admitted map[cell.MigrationID]bool // admitted, but the record does not show it yet
}

func newConcurrencyLimit(most, byCell int) *concurrencyLimit {
	return &concurrencyLimit{
		most: most, byCell: byCell,
		ready: make(map[cell.MigrationID]bool), admitted: make(map[cell.MigrationID]bool),
	}
}

// active reports whether a migration counts against the limit because it is copying or rolling
// back. After the cutover it does not, since its reverse stream is small and may last a day.
func active(r *migrate.Record) bool {
	return !r.Queued() && !r.Done() && r.State != migrate.CutOver && r.State != migrate.Draining
}

// gate reports whether the queued migration r may start. ready means that its other gates pass;
// only then does it take a slot or block others.
func (t *concurrencyLimit) gate(r *migrate.Record, live []migrate.Record, ready bool) migrate.Gate {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.admitted, r.ID)
	t.ready[r.ID] = ready
	all, in, declared := t.countLocked(r, live)
	no := func(why string) migrate.Gate {
		return migrate.Gate{Name: migrate.GateTurn, Verdict: migrate.Fail, Evidence: why}
	}
	if why := t.full(r, all, in); why != "" {
		return no(why)
	}
	under := all
	for _, o := range declared {
		if before(o, r) > 0 {
			break
		}
		if t.full(o, all, in) != "" {
			continue
		}
		all++
		in[o.Source]++
		in[o.Target]++
		if t.full(r, all, in) != "" {
			return no(fmt.Sprintf("migration %s of tenant %s goes first", o.ID, o.Tenant))
		}
	}
	if ready {
		t.admitted[r.ID] = true
	}
	return migrate.Gate{Name: migrate.GateTurn, Verdict: migrate.Pass, Evidence: fmt.Sprintf(
		"%d of at most %d are in progress", under, t.most)}
}

// countLocked counts the active migrations other than r, in total and by cell, and returns the
// ready queued ones in start order.
func (t *concurrencyLimit) countLocked(
	r *migrate.Record, live []migrate.Record,
) (all int, in map[cell.ID]int, declared []*migrate.Record) {
	in = make(map[cell.ID]int)
	for i := range live {
		o := &live[i]
		waits := o.Queued() && o.Held == ""
		if !waits {
			delete(t.admitted, o.ID)
		}
		switch {
		case o.ID == r.ID:
		case active(o) || t.admitted[o.ID]:
			all++
			in[o.Source]++
			in[o.Target]++
		case waits && t.ready[o.ID]:
			declared = append(declared, o)
		}
	}
	slices.SortFunc(declared, before)
	return all, in, declared
}

// leave forgets a migration whose driver has ended.
func (t *concurrencyLimit) leave(id cell.MigrationID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.admitted, id)
	delete(t.ready, id)
}

// full describes the limit that blocks r, or returns "".
func (t *concurrencyLimit) full(r *migrate.Record, all int, in map[cell.ID]int) string {
	if all >= t.most {
		return fmt.Sprintf("%d migrations are in progress, and the limit is %d", all, t.most)
	}
	for _, id := range []cell.ID{r.Source, r.Target} {
		if in[id] >= t.byCell {
			return fmt.Sprintf("%d migrations from or to %s are in progress, and the limit is %d",
				in[id], id, t.byCell)
		}
	}
	return ""
}

// before orders migrations that wait: the highest priority, then the oldest.
func before(a, b *migrate.Record) int {
	return cmp.Or(cmp.Compare(b.Options.Priority, a.Options.Priority),
		cmp.Compare(a.Created, b.Created), cmp.Compare(a.ID, b.ID))
}
