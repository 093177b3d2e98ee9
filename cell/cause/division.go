package cause

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/allocate"
)

// Thresholds for diagnosing a wait for slots.
const (
	lostMax = 0.15 // of the cell's slot time; more is a fault
	// A tenant whose fair share covers all but shortMax of its demand did not ask for too much.
	shortMax = 0.05
	// Demand per weight, relative to the other tenants' median, is ordinary below ordinaryMax and a
	// flood above floodMin.
	ordinaryMax, floodMin = 1.25, 2
	// In between, the cause is too few workers if more than spreadMax of the unmet demand belongs
	// to neither the tenant nor the largest other tenant.
	spreadMax = 0.1
)

// Class holds the recent statistics of one class.
type Class struct {
	// Span is the averaging window.
	Span time.Duration
	// Lost is the fraction of the cell's slot time that was lost in that window, from 0 to 1.
	Lost float64
	// Lent is the other class's usage of this class's slots. It is divided too. Otherwise a tenant
	// that waits behind the other class would have no share, and be blamed for exceeding it.
	Lent cell.Rate
	// Away is the capacity that is due to the cell but serves other cells. It is divided too, for
	// the same reason. Flooded is set if one of those cells has a backlog.
	Away    cell.Rate
	Flooded bool
	// Light is set if the cell has so few jobs that none would wait if it had the fleet to itself.
	Light         bool
	Lanes         []Lane // all that ran or waited
	Organizations []allocate.Organization
}

// Lane is one tenant's usage and backlog.
type Lane struct {
	// Claim holds the tenant's name and entitlements. Divide computes its Demand.
	Claim   allocate.Claim
	Used    cell.Rate     // on average over the span, running jobs included
	Backlog cell.Cost     // the expected cost of its ready jobs
	Oldest  time.Duration // the longest wait among them
}

// pace compares how fast a lane's waiting jobs arrived with how fast it is served.
type pace struct{ arrived, served float64 }

// asked returns the rate at which the lane has submitted work.
func (p pace) asked() float64 { return max(p.arrived, p.served) }

// Division is a fair division of a class's usage among its lanes, by their demands.
type Division struct {
	// Claims and Shares are in the order of Class.Lanes.
	Claims []allocate.Claim
	Shares []allocate.Share

	paces    []pace
	lost     float64
	loads    []float64    // demand per weight of the lanes with demand, sorted
	short    float64      // all unmet demand
	shortest [2]cell.Rate // the two largest unmet demands
	// away is set if other cells have more of the lanes' capacity than any local flood or the other
	// class.
	away, flooded bool
	// crowdedOut is set if the lanes wait only because another cell is flooded. A share of a slot or
	// two is too coarse to say that they ask for too much.
	crowdedOut bool
}

// Divide prepares the diagnosis of a class in O(n log n) time. It returns the errors of
// allocate.Allocate.
func Divide(c Class) (*Division, error) {
	d := &Division{lost: c.Lost, flooded: c.Flooded, Claims: make([]allocate.Claim, len(c.Lanes))}
	d.paces, d.loads = make([]pace, 0, len(c.Lanes)), make([]float64, 0, len(c.Lanes))
	used := min(c.Lent+c.Away, cell.RateMax)
	for i := range c.Lanes {
		l := &c.Lanes[i]
		d.Claims[i] = l.Claim
		arrived := float64(l.Backlog) / max(c.Span, l.Oldest, time.Millisecond).Seconds()
		d.paces = append(d.paces, pace{arrived, float64(l.Used)})
		// At this rate the lane would have had no backlog. Round up, or a starved lane of very
		// short jobs would get no share and be blamed for exceeding it.
		d.Claims[i].Demand = cell.Rate(min(float64(l.Used)+math.Ceil(arrived), float64(cell.RateMax)))
		used = min(used+l.Used, cell.RateMax)
	}
	plan, err := allocate.Allocate(used, d.Claims, c.Organizations)
	if err != nil {
		return nil, fmt.Errorf("dividing the class's usage: %w", err)
	}
	d.Shares = plan.Claims
	d.away, d.crowdedOut = c.Away > c.Lent, c.Light && c.Flooded
	for i, s := range d.Shares {
		d.away = d.away && (d.modest(i) || c.Lanes[i].Used < c.Away)
		if d.Claims[i].Demand > 0 {
			d.loads = append(d.loads, d.loadOf(i))
		}
		d.short += float64(s.Short)
		d.shortest[1] = max(d.shortest[1], min(d.shortest[0], s.Short))
		d.shortest[0] = max(d.shortest[0], s.Short)
	}
	slices.Sort(d.loads)
	return d, nil
}

// loadOf returns a lane's demand per unit of weight.
func (d *Division) loadOf(lane int) float64 {
	return d.paces[lane].asked() / float64(max(1, d.Claims[lane].Weight))
}

// Diagnosis returns the cause of a lane's late waits. lane is an index in Class.Lanes.
func (d *Division) Diagnosis(lane int, e *Evidence) Diagnosis {
	switch c, direct := e.directCause(); {
	case c == Drained:
		return Diagnosis{Cause: c, Neighbour: e.drainer}
	case direct:
		return Diagnosis{Cause: c}
	case e.Cap > 0: // a lane at its running cap could not use more slots
		return Diagnosis{Cause: OwnLimit}
	case d.lost > lostMax:
		return Diagnosis{Cause: Fault}
	case d.Displaced(lane) && d.flooded:
		return Diagnosis{Cause: Neighbour}
	case d.Displaced(lane):
		return Diagnosis{Cause: TooFewWorkers}
	case d.modest(lane) && e.seconds[Neighbour] > e.seconds[OwnVolume]:
		return Diagnosis{Cause: Neighbour, Neighbour: e.suspects.names[0]}
	case d.standsOut(lane):
		return Diagnosis{Cause: OwnVolume}
	default:
		return Diagnosis{Cause: TooFewWorkers}
	}
}

// modest reports whether a lane asks for no more than its share.
func (d *Division) modest(lane int) bool {
	return (1-shortMax)*d.paces[lane].asked() <= float64(d.Shares[lane].Final)
}

// Displaced reports whether a lane is within its share, but its slots serve other cells.
func (d *Division) Displaced(lane int) bool { return d.crowdedOut || d.away && d.modest(lane) }

// CatchingUp reports whether an already late lane's earlier cause still applies, because the lane
// is clearing its backlog faster than it arrived. If it were diagnosed again, every victim would be
// blamed as the flood that it then resembles.
func (d *Division) CatchingUp(lane int, e *Evidence, was Cause) bool {
	if _, plain := e.directCause(); plain || was == Unknown || d.lost > lostMax && !was.Own() {
		return false
	}
	if e.Cap > 0 {
		return !was.Own() && float64(e.Cap) > d.paces[lane].arrived
	}
	if was.Own() && d.Displaced(lane) {
		return false // the control plane reports the missing slots a few seconds late
	}
	p := d.paces[lane]
	if c := d.Diagnosis(lane, e).Cause; was == Neighbour && c != Neighbour {
		// The lane has slots again, but its average service rate does not show that yet.
		return max(p.served, ordinaryMax*float64(d.Shares[lane].Final)) > p.arrived
	}
	return p.served > p.arrived
}

// Noisy reports whether a lane asks for more than its share, and for much more than the others.
func (d *Division) Noisy(lane int) bool {
	return !d.crowdedOut && d.exceeds(lane) && d.standsOut(lane)
}

func (d *Division) exceeds(lane int) bool {
	return float64(d.Shares[lane].Short) > shortMax*float64(d.Claims[lane].Demand)
}

func (d *Division) standsOut(lane int) bool {
	own := d.loadOf(lane)
	median := d.medianWithout(own)
	if own < ordinaryMax*median || own > floodMin*median {
		return own > floodMin*median
	}
	short, other := d.Shares[lane].Short, d.shortest[0]
	if short == other {
		other = d.shortest[1]
	}
	return d.short-float64(short+other) <= spreadMax*d.short
}

// medianWithout returns the median load of the other lanes, or 0 if there are none.
func (d *Division) medianWithout(own float64) float64 {
	if len(d.loads) < 2 {
		return 0
	}
	middle := (len(d.loads) - 2) / 2
	if d.loads[middle] >= own {
		middle++
	}
	return d.loads[middle]
}
