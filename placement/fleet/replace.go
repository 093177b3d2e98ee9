package fleet

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
)

// A new worker often replaces one that has died unnoticed or is about to shut down, and the fleet
// cannot tell which. A backlog would fill the new worker with long jobs at once. So new workers
// take over the protected slots of the other cells, and the older workers there move to the backlog
// when they next call.

func (s *share) backlogged() bool { return s.demand.backlog.value >= 1 }

// takeOver returns the cell whose protected slots a new worker should take over, or nil.
func (f *Fleet) takeOver(now cell.Instant, p *pool) *share {
	return p.best(func(s *share) bool {
		return !s.backlogged() && f.admits(now, s, false) &&
			!s.protectedBy(func(w *worker) bool { return within(now, w.started, f.cfg.Interval) })
	}, func(a, b *share) int {
		return cmp.Compare(a.lastStart(), b.lastStart())
	})
}

// takingOver reports whether a new worker must stay, because the older ones may yet count as lost.
func (f *Fleet) takingOver(now cell.Instant, w *worker) bool {
	return within(now, w.started, f.cfg.lostAfter()+f.cfg.Tick()) && !w.share.backlogged() &&
		!w.share.protectedBy(func(x *worker) bool { return x != w && x.started >= w.started })
}

// protectedBy reports whether the selected workers provide the cell's floor and protected slots.
func (s *share) protectedBy(selected func(*worker) bool) bool {
	workers, slots := 0, 0
	for _, w := range s.workers {
		if selected(w) {
			workers++
			slots += w.slots
		}
	}
	return workers >= s.floor && float64(slots) >= s.protected(keepMargin)
}

// lastStart returns when the cell's newest worker started.
func (s *share) lastStart() (last cell.Instant) {
	for _, w := range s.workers {
		last = max(last, w.started)
	}
	return last
}
