package fleet

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Usage is a cell's own measurement of its demand.
type Usage struct {
	Work   []Work
	Pinned []Pinned
	// PinnedPoll is when a pinned worker last polled the cell, or 0.
	PinnedPoll cell.Instant
	// Slots is the number that workers offer the cell now. A worker that has moved there offers a
	// slot only when its former cell's job in that slot ends. It is infinite if unknown.
	Slots        float64
	ReservedIdle float64 // slots that recently active tenants have reserved and do not hold
	Slowed       float64 // idle slots of floating workers that get few jobs because they fail them
	BatchShare   float64 // the batch class's nominal part of the slots
}

// Work is the demand for one operation in one class, from tenants with a similar demand per weight.
type Work struct {
	Operation cell.Operation // empty if unknown
	Class     cell.Class
	// Needed is the number of slots that would meet the SLOs. Backlog is the number of further
	// slots that tenants beyond their fair share could use.
	Needed, Backlog float64
	Ready           bool // jobs are waiting for a slot
	// Reserved and Shared are the slots that the tenants could use now, within their reservations and
	// beyond them. Short is the average part of Shared that runs short jobs without a backlog.
	Reserved, Shared, Short float64
	Instant                 float64 // the part of Shared that needs no headroom, because its jobs end within moments
	// Small is set for tenants with only a few jobs each. Peak is their recent peak demand.
	Small bool
	Peak  float64
	// The default weight counts as 1.
	Weight, OrganizationWeight float64
	Organization               string
}

// Pinned is the total of a cell's pinned workers that have the same offer.
type Pinned struct {
	Offer
	Slots int
}

func (o Offer) runs(w *Work) bool {
	offered := cell.Offers(o.Operations, w.Operation)
	return o.Classes[w.Class.Index()] && (offered || w.Operation == "")
}

func (c *cellState) usage() *Usage {
	if c.Usage == nil {
		return &Usage{}
	}
	return c.Usage
}

func (c *cellState) pinnedSlots() (slots int) {
	for _, p := range c.usage().Pinned {
		slots += p.Slots
	}
	return slots
}

// unmet returns the cell's work without the part that its pinned workers can do.
func (c *cellState) unmet() []Work {
	work := slices.Clone(c.usage().Work)
	for _, p := range c.usage().Pinned {
		left := float64(p.Slots)
		for _, amount := range []func(*Work) *float64{
			func(w *Work) *float64 { return &w.Needed }, func(w *Work) *float64 { return &w.Backlog },
		} {
			total := 0.0
			for i := range work {
				if p.runs(&work[i]) {
					total += *amount(&work[i])
				}
			}

			for i := range work {
				if total > 0 && p.runs(&work[i]) {
					*amount(&work[i]) *= max(0, 1-left/total)
				}
			}
			left = max(0, left-total)
		}
	}
	return work
}

// covers reports whether pinned workers run everything in an offer.
func covers(pinned []Pinned, o Offer) bool {
	for _, op := range o.Operations {
		for _, class := range cell.Classes() {
			w := &Work{Operation: op, Class: class}
			runs := func(p Pinned) bool { return p.runs(w) }
			if o.runs(w) && !slices.ContainsFunc(pinned, runs) {
				return false
			}
		}
	}
	return true
}

// sums caches a cell's totals over all pools, which every pool needs in turn.
type sums struct {
	known              bool
	pools              []*pool // that may serve the cell
	eligible, assigned float64 // slots
	byWork             map[workKey]float64
}

type workKey struct {
	operation cell.Operation
	class     cell.Class
}

// forgetSums must be called before the sums are used, if any worker has come, gone or moved.
func (f *Fleet) forgetSums() {
	for _, c := range f.cells {
		c.sums.known = false
	}
}

func (f *Fleet) sumsOf(c *cellState) *sums {
	if c.sums.known {
		return &c.sums
	}

	c.sums = sums{known: true, byWork: map[workKey]float64{}, pools: c.sums.pools[:0]}
	for _, p := range f.pools {
		if s := p.share(c.ID); s != nil {
			c.sums.eligible += p.slots
			c.sums.assigned += s.slots
			c.sums.pools = append(c.sums.pools, p)
		}
	}
	return &c.sums
}

// slotsFor returns the slots of the pools that may serve a cell, and run w unless it is nil.
func (f *Fleet) slotsFor(c *cellState, w *Work) float64 {
	sums := f.sumsOf(c)
	if w == nil {
		return sums.eligible
	}

	key := workKey{w.Operation, w.Class}
	slots, known := sums.byWork[key]
	if !known {
		for _, p := range sums.pools {
			if p.runs(w) {
				slots += p.slots
			}
		}
		sums.byWork[key] = slots
	}
	return slots
}

// partOf returns a pool's part of a cell's work. Work that several pools can run is divided in
// proportion to their slots.
func (f *Fleet) partOf(p *pool, c *cellState, w *Work) float64 {
	if !p.runs(w) {
		return 0
	}
	return p.slots / f.slotsFor(c, w)
}

// partOfAny is like partOf for demand that may turn out to be of any operation. Pools with
// unrelated operations must each be ready for all of it.
func (f *Fleet) partOfAny(p *pool, c *cellState) (part float64) {
	for _, op := range p.Operations[:min(1, len(p.Operations))] {
		for _, class := range cell.Classes() {
			part = max(part, f.partOf(p, c, &Work{Operation: op, Class: class}))
		}
	}
	return part
}

// pinnedFor returns the slots of a cell's pinned workers that stand in for a pool's. Their idle
// slots count only if they can run everything that the pool can.
func (f *Fleet) pinnedFor(p *pool, c *cellState) (slots float64) {
	for _, pinned := range c.usage().Pinned {
		all, ours := epsilon, epsilon*f.partOfAny(p, c)
		for _, w := range c.usage().Work {
			if asked := w.Reserved + w.Shared + w.Peak; pinned.runs(&w) {
				all, ours = all+asked, ours+asked*f.partOf(p, c, &w)
			}
		}

		useful := float64(pinned.Slots) * ours / all
		if !covers([]Pinned{pinned}, p.Offer) {
			useful = min(useful, ours)
		}
		slots += useful
	}
	return slots
}
