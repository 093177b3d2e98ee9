package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// passingLoad is the load of the everyday jobs that have passed one tenant's flood.
type passingLoad struct {
	demand  *demand // only the latest one; the load on other workers decays there
	byClass [2]headroom.Load
}

// addPassing records a finished job that has passed its tenant's flood. The flood leaves slots for
// such jobs as for a small tenant's.
func (hs *headroomState) addPassing(le *lease, ran time.Duration) {
	d, settings := le.demand, hs.headroomSettings()
	d.load.Finish(hs.now, settings, 1, ran)
	d.passing.Finish(hs.now, settings, 1, ran)

	h := le.job.owner.holder
	if h == nil {
		return
	}
	if h.passing == nil || h.passing.demand != d {
		h.passing = &passingLoad{demand: d}
	}
	h.passing.byClass[le.class()].Finish(hs.now, settings, 1, ran)
}

// forgetPassing removes the load of a suspended lane. After a migration, the new cell would take
// that load for other tenants', and keep the lane's everyday jobs out of the slots held for them.
func (hs *headroomState) forgetPassing(t *tenant, class int) {
	if t.holder == nil || t.holder.passing == nil {
		return
	}

	p, settings := t.holder.passing, hs.headroomSettings()
	own := &p.byClass[class]
	p.demand.load.Add(hs.now, settings, *own, -1)
	p.demand.passing.Add(hs.now, settings, *own, -1)
	*own = headroom.Load{}
	hs.invalidate()
}
