package sched

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// loadPartsMax limits the sums in which one owner's part is remembered. A forgotten part stays in
// its sum and decays there.
const loadPartsMax = 4

// loadParts lists a tenant's or an operation's parts of the loads of some workers or budgets, so
// that they can be taken out of those sums for a while.
type loadParts struct{ first *loadPart }

type loadPart struct {
	sum  *headroom.Load
	own  headroom.Load
	next *loadPart
}

// of returns the part of a sum, and moves it to the front of the list.
func (p *loadParts) of(sum *headroom.Load) *headroom.Load {
	link := &p.first
	for n := 1; *link != nil && (*link).sum != sum && n < loadPartsMax; n++ {
		link = &(*link).next
	}

	part := *link
	if part == nil {
		part = &loadPart{}
	}
	*link = part.next
	if part.sum != sum {
		*part = loadPart{sum: sum}
	}
	part.next, p.first = p.first, part
	return &part.own
}

// move adds the parts to their sums, or subtracts them if times is -1.
func (p *loadParts) move(now cell.Instant, s headroom.Settings, times float64) {
	for part := p.first; part != nil; part = part.next {
		part.sum.Add(now, s, part.own, times)
	}
}

// slots returns the mean load of all parts together.
func (p *loadParts) slots(now, began cell.Instant, s headroom.Settings) (slots float64) {
	for part := p.first; part != nil; part = part.next {
		slots += part.own.Slots(now, began, s)
	}
	return slots
}
