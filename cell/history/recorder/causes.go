package recorder

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/hours"
)

// causeHoursMax limits the hours that Causes reads. Earlier ones are left out.
const causeHoursMax = 48

// LaneCause is the cause of a lane's late jobs in the hour that had most of them.
type LaneCause struct {
	cause.Diagnosis

	Lane cell.Lane
	Late int64
}

// Causes returns the lanes that had late jobs in the hours of a period, those with the most first.
// Hours that cannot be read are left out.
func (r *Recorder) Causes(ctx context.Context, from, to cell.Instant) ([]LaneCause, error) {
	from = hours.Start(max(from, to.Add(-causeHoursMax*time.Hour)))
	worst, read := map[cell.Lane]LaneCause{}, map[cell.Instant]bool{}
	add := func(start cell.Instant, s *sums) {
		read[start] = true
		for _, w := range s.Waits {
			if late := w.Waits.AllLate(); len(w.Blames) > 0 && late >= worst[w.Lane].Late {
				diagnosis, _ := w.diagnosis()
				worst[w.Lane] = LaneCause{Diagnosis: diagnosis, Lane: w.Lane, Late: late}
			}
		}
	}

	err := r.look(ctx, func() {
		for start, s := range r.ledger.open {
			if from <= start && start <= to {
				add(start, &s.sums)
			}
		}
	})
	if err != nil {
		return nil, err
	}

	for start := from; start <= to && ctx.Err() == nil; start = start.Add(time.Hour) {
		if read[start] {
			continue
		}
		if s, err := readSums(r.cfg.Dir, start); err == nil {
			add(start, &s)
		}
	}

	return slices.SortedFunc(maps.Values(worst), func(a, b LaneCause) int {
		return cmp.Or(cmp.Compare(b.Late, a.Late), cmp.Compare(a.Lane.Tenant, b.Lane.Tenant))
	}), ctx.Err()
}

// lastReport is the latest report of backlogs, which may have taken several entries.
type lastReport struct {
	at    cell.Instant
	lanes []engine.Lateness
}

func (l *lastReport) add(now cell.Instant, lanes []engine.Lateness) {
	const entriesApartMax = 2 * time.Second // reports are further apart

	if now.Sub(l.at) > entriesApartMax {
		l.lanes = nil
	}
	l.at, l.lanes = now, append(l.lanes, lanes...)
}

// Backlog is what a leader has reported of a lane's backlog.
type Backlog struct {
	Lane  cell.Lane
	Cause cause.Reason
	Wait  cause.Parts
	Slots int64
}

// Backlogs returns the latest report, unless it is older than since. A new leader continues its
// ledgers.
func (r *Recorder) Backlogs(since cell.Instant) (all []Backlog) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reported.at < since {
		return nil
	}

	for _, l := range r.reported.lanes {
		all = append(all, Backlog{l.Lane, cause.Numbered(uint32(l.Cause)), partsOf(l.Wait), l.Slots})
	}
	return all
}
