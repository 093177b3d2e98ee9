package measure

import "slices"

// This file accounts for operations that only some of a pool's workers run.

// reachesMax limits the sets of offers that a pool tells apart. Lanes with a further set count all
// of the pool's held slots.
const reachesMax = 32

// reach sums up the lanes whose main operations have the same workers.
type reach struct {
	offers  uint64
	used    float64 // slots
	waiting float64 // slot-seconds
	idle    float64 // slots of those workers
}

func (p *pool) reachOf(offers uint64) int {
	return slices.IndexFunc(p.reaches, func(x reach) bool { return x.offers == offers })
}

// findReaches estimates the idle slots that each set of lanes can use. It assumes that a lane's jobs
// are spread evenly over its workers.
func (p *pool) findReaches(c *CellSample) {
	if len(c.Offers) == 0 || p.withheld == 0 {
		return
	}

	for _, lanes := range p.lanes {
		for _, data := range lanes {
			if i := p.reachOf(data.offers); i >= 0 {
				p.reaches[i].used += data.slots
				p.reaches[i].waiting += data.judged.Waiting
			} else if data.offers != 0 && len(p.reaches) < reachesMax {
				p.reaches = append(p.reaches,
					reach{offers: data.offers, used: data.slots, waiting: data.judged.Waiting})
			}
		}
	}

	for i := range p.reaches {
		own := &p.reaches[i]
		slots, _ := c.offered(own.offers)
		own.idle = float64(slots)
		for _, other := range p.reaches {
			shared, _ := c.offered(own.offers & other.offers)
			own.idle -= other.used * float64(shared) / float64(max(1, c.slotsOf(other.offers)))
		}
	}
}

// withheldFrom returns a lane's part of the idle held slots that can run its jobs.
func (p *pool) withheldFrom(data *laneData) float64 {
	part := p.withheld
	if i := p.reachOf(data.offers); i >= 0 {
		part = min(part, max(0, p.reaches[i].idle)/(p.reaches[i].waiting+idleSlots))
	}
	return part * data.judged.Waiting
}

// offered returns the slots of some offers in this cell, and those that serve other cells.
func (c *CellSample) offered(offers uint64) (slots, away int64) {
	for _, o := range c.Offers {
		if o.Bit&offers != 0 {
			slots, away = slots+o.Slots, away+o.Away
		}
	}
	return slots, away
}

// scarce reports whether some offers have workers, but fewer than half of the slots.
func (c *CellSample) scarce(offers uint64) bool {
	slots, away := c.offered(offers)
	return slots+away > 0 && 2*(slots+away) < c.Slots+c.Away
}
