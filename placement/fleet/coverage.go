package fleet

import (
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// offerMemory is how long an offer counts after its last worker has stopped. A deploy or a weekend
// without those workers must not make all cells look alike.
const offerMemory = 7 * 24 * time.Hour

// noteLocalOffers records the work that a cell gets from workers that some other cell cannot use.
func (f *Fleet) noteLocalOffers(now cell.Instant, c *cellState) {
	maps.DeleteFunc(c.local, func(_ workKey, seen cell.Instant) bool {
		return now.Sub(seen) > offerMemory
	})

	for _, p := range c.usage().Pinned {
		c.noteLocal(now, p.Offer)
	}
	for _, p := range f.pools {
		if p.workers > 0 && len(p.shares) < len(f.cells) && p.share(c.ID) != nil {
			c.noteLocal(now, p.Offer)
		}
	}
}

func (c *cellState) noteLocal(now cell.Instant, o Offer) {
	for _, op := range o.Operations {
		for _, class := range cell.Classes() {
			if o.Classes[class.Index()] && !op.IsExclusion() {
				c.local[workKey{op, class}] = now
			}
		}
	}
}

// uncovered returns Staffing.Uncovered. The map caches the results of cellsWithout.
func (f *Fleet) uncovered(c *cellState, without map[workKey][]int) (ids []cell.ID) {
	lacks := make([]bool, len(f.cells))
	for key := range c.local { // order-free: it only sets flags
		if _, known := without[key]; !known {
			without[key] = f.cellsWithout(key)
		}
		for _, i := range without[key] {
			lacks[i] = true
		}
	}

	// A new leader may not have heard from the workers that a cell's labels exclude.
	early := f.updated.Sub(f.began) < f.cfg.patience()
	for i, other := range f.cells {
		if other != c && (lacks[i] || early && !Eligible(c.Labels, other.Labels, len(f.cells))) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// cellsWithout returns the indexes of the cells in which no live worker can run some work.
func (f *Fleet) cellsWithout(key workKey) (cells []int) {
	w := &Work{Operation: key.operation, Class: key.class}
	pinned := func(p Pinned) bool { return p.runs(w) }

	for i, c := range f.cells {
		floating := func(p *pool) bool { return p.workers > 0 && p.share(c.ID) != nil && p.runs(w) }
		if !slices.ContainsFunc(c.usage().Pinned, pinned) && !slices.ContainsFunc(f.pools, floating) {
			cells = append(cells, i)
		}
	}
	return cells
}
