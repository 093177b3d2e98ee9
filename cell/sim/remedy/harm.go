package remedy

import (
	"time"

	"github.com/fairlead/fairlead/cell/sim/replay"
)

// A tenant's policy covers all of its jobs. Slowing the neighbor's flood is the purpose of a
// mitigation, but slowing its everyday jobs only moves the incident.

// floodPartMin is the size, relative to the largest, from which an operation is part of a flood.
const floodPartMin = 0.1

// Harm is the reason to withhold a mitigation, whatever it does for the affected lanes.
type Harm uint8

// The harms.
const (
	Harmless       Harm = iota
	DelaysOthers        // it makes other tenants' jobs late
	DelaysEveryday      // it delays the neighbor's everyday jobs
	Uncounted           // it restrains everyday jobs whose waits the trial does not cover
)

// findEveryday separates the neighbor's flood, which is its large operations of one class, from its
// everyday jobs.
func (comp *comparer) findEveryday() {
	seconds, arrives := map[*replay.Stream]float64{}, map[*replay.Stream]bool{}
	for _, r := range comp.Work.Running {
		seconds[r.Stream] += r.Run.Seconds()
	}
	for _, b := range comp.Work.Batches {
		seconds[b.Stream] += float64(b.Jobs) * b.Run.Seconds()
		arrives[b.Stream] = arrives[b.Stream] || b.Expected
	}

	var own []*replay.Stream
	var largest *replay.Stream
	for _, s := range comp.Work.Streams {
		if s.Lane.ID.Tenant != comp.Neighbour {
			continue
		}
		own = append(own, s)
		if largest == nil || seconds[s] > seconds[largest] {
			largest = s
		}
	}

	comp.everyday = map[*replay.Stream]bool{}
	for _, s := range own {
		if s.Lane != largest.Lane || seconds[s] < floodPartMin*seconds[largest] {
			comp.everyday[s], comp.Everyday = true, s
			comp.unforeseen = comp.unforeseen || (comp.Work.Forecast && !arrives[s])
		}
	}
}

// harm compares the lanes outside the incident with and without a mitigation. More workers take
// nothing from anybody, so the few late jobs that they add by chance are only their price.
func (comp *comparer) harm(r *Remedy) Harm {
	base := comp.Nothing
	restrains := len(r.Policies) > 0 && r.Policies[0].Tenant == comp.Neighbour
	tolerated := (1+slack)*base.everydayOverdue + time.Second.Seconds()

	switch {
	case len(r.Policies) > 0 && r.everydayOverdue > tolerated:
		return DelaysEveryday
	case restrains && (comp.unforeseen || r.everydayWaits):
		return Uncounted
	case len(r.Policies) > 0 && r.LateOthers-base.LateOthers > max(0, base.Late-r.Late)/10:
		return DelaysOthers
	}
	return Harmless
}
