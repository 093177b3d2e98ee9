package recorder

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// Any tenant may request its hours. After each read, all readers wait tenantRest times its
// duration, and at least tenantRestMin, which limits them to a quarter of a CPU core.
const (
	tenantRest    = 3
	tenantRestMin = 10 * time.Millisecond
)

var errClosed = errors.New("the recorder is closed")

// Tenant returns a tenant's hours that begin at or after from, the oldest first. Hours that cannot
// be read are left out. Its time does not grow with the number of tenants, and it syncs nothing.
func (r *Recorder) Tenant(
	ctx context.Context, id cell.TenantID, from cell.Instant,
) ([]hours.Record, error) {
	if err := r.tenantReads.Acquire(ctx, 1); err != nil {
		return nil, err
	}

	rest := tenantRestMin
	defer func() { time.AfterFunc(rest, func() { r.tenantReads.Release(1) }) }()
	found, err := r.openHours(ctx, id, from)
	if err != nil {
		return nil, err
	}

	began := time.Now()
	files, _ := list(r.cfg.Dir, sumsSuffix) // a listing error shows as unrecorded time
	for _, f := range files {
		if _, open := found[f.begins]; open || f.begins < from {
			continue
		}
		if s, err := readSumsOf(r.cfg.Dir, f.begins, id); err == nil {
			found[f.begins] = s.recordOf(f.begins, id)
		}
	}

	rest = max(rest, tenantRest*time.Since(began))
	return slices.SortedFunc(maps.Values(found), func(a, b hours.Record) int {
		return cmp.Compare(a.Start, b.Start)
	}), nil
}

// openHours asks the writer for the hours that are newer in memory than on disk.
func (r *Recorder) openHours(
	ctx context.Context, id cell.TenantID, from cell.Instant,
) (map[cell.Instant]hours.Record, error) {
	found := map[cell.Instant]hours.Record{}
	err := r.look(ctx, func() {
		for start, s := range r.ledger.open {
			if start >= from {
				found[start] = s.recordOf(start, id)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// look calls read on the writer's goroutine. After an error, read may still be running.
func (r *Recorder) look(ctx context.Context, read func()) error {
	done := make(chan struct{})
	look := func() {
		defer close(done)
		read()
	}

	for looks := r.looks; ; {
		select {
		case looks <- look:
			looks = nil
		case <-done:
			return nil
		case <-r.stopped:
			return errClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *sums) recordOf(start cell.Instant, id cell.TenantID) hours.Record {
	r := hours.Record{Start: start, Recorded: s.Hour.Recorded}
	lane := func(c cell.Class) *hours.Lane {
		r.Lanes[c.Index()] = cmp.Or(r.Lanes[c.Index()], &hours.Lane{})
		return r.Lanes[c.Index()]
	}
	for _, u := range s.Hour.Lanes {
		if u.Payer.Tenant == id && u.Class.Valid() && u.Settled() {
			l := lane(u.Class)
			l.Used, l.Reserved = l.Used+u.Direct+u.Retried, l.Reserved+u.Reservation
		}
	}

	for _, w := range s.Waits {
		if w.Lane.Tenant == id && w.Lane.Class.Valid() {
			l := lane(w.Lane.Class)
			l.Waits, l.Wait = w.Waits, w.Charges.Wait.Known()
			l.Diagnosis, l.Beyond = w.diagnosis()
		}
	}
	return r
}
