package measure

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// FleetShare is a cell's part in a fleet of workers that serves several cells.
type FleetShare struct {
	Slots   int64   // of all workers that may serve the cell
	Due     float64 // the slots that the cell's tenants are entitled to and could use
	Flooded cell.ID // the other cell whose backlog has the most of those workers, if any
	// Labels are required of the cell's workers. Barred lists, in order, the operations that only
	// workers without them offer.
	Labels, Barred []string
}

func (f *FleetShare) missingLabels(op cell.Operation) []string {
	if cell.Offers(f.Barred, string(op)) {
		return f.Labels
	}
	return nil
}

// MissingLabels returns the cell's labels if only workers without them offer an operation. c may be
// nil.
func (c *Cell) MissingLabels(op cell.Operation) []string {
	if c == nil {
		return nil
	}
	share := c.fleetShare()
	return share.missingLabels(op)
}

// fleetShareAgeMax is how long the slots that are due count without word from the control plane.
const fleetShareAgeMax = time.Minute

// JoinFleet records the control plane's latest figures.
func (c *Cell) JoinFleet(f FleetShare) { c.fleet, c.fleetHeard = f, c.now }

// fleetShare returns the figures that still apply.
func (c *Cell) fleetShare() FleetShare {
	if c.now.Sub(c.fleetHeard) > fleetShareAgeMax {
		return FleetShare{Slots: c.fleet.Slots}
	}
	return c.fleet
}

// awaySlots returns a pool's part of the slots that are due to the cell but serve other cells.
func (r *Round) awaySlots(p *pool) float64 {
	away := r.fleet.Due - float64(r.cell.Slots)
	if away < 1 {
		return 0
	}
	return away * float64(max(1, p.slots)) / float64(max(1, r.cell.Slots))
}

// isLight reports whether a pool has only small lanes, whose jobs its part of the fleet could run
// all at once.
func (r *Round) isLight(p *pool) bool {
	var jobs int64
	for _, l := range p.all {
		if !l.small && l.running+l.ready > 0 {
			return false
		}
		jobs += l.running + l.ready
	}

	part := p.installed / max(1, p.installed, float64(r.cell.Slots+r.cell.Away))
	return float64(jobs) <= part*float64(r.fleet.Slots)
}

// ShortLoad is the average usage of a lane's short jobs, for which the scheduler holds slots.
type ShortLoad struct {
	Operation cell.Operation // of the latest one
	Slots     float64
}

// standingBacklog is the number of waiting jobs per slot beyond which a short operation is a flood
// instead of load, as in the scheduler.
const standingBacklog = 4

// countShort adds a finished attempt to its lane's short load, if it belongs there.
func (c *Cell) countShort(a *activity, op cell.Operation, ran time.Duration) {
	if ran > c.shortMax {
		return
	}
	if most := standingBacklog * c.summary.Slots; a.ready > most {
		for _, o := range a.operations {
			if o.Operation == "" || (o.Operation == op && o.Jobs > most) {
				return
			}
		}
	}
	a.short.Operation = op
	a.short.Slots += ran.Seconds() / useSpan.Seconds()
}

// ShortLoad returns a lane's load of short jobs.
func (c *Cell) ShortLoad(id cell.Lane) ShortLoad {
	if l := c.activeLane(id); l != nil {
		return l.activity.short
	}
	return ShortLoad{}
}
