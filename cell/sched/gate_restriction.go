package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A restriction is a gate that the scheduler's owner controls. It lets a fixed number of a tenant's
// jobs of one operation start. Like other gates, it does not apply under FIFO.

// restrictionRecheck is the time of a closed restriction's alarm. Only a call can open it.
const restrictionRecheck = time.Minute

// Restrict lets only the given number of further jobs of a tenant's operation start, until the next
// call or [Scheduler.Unrestrict].
func (s *Scheduler) Restrict(id cell.TenantID, op cell.Operation, starts int64) {
	if s.fifoTenant != nil || s.tenant(id) == nil {
		return
	}

	t := s.tenant(id)
	g := t.ensureGates()
	if old, ok := g.starts[op]; ok && old == starts {
		return
	}
	if g.starts == nil {
		g.starts = map[cell.Operation]int64{}
	}
	g.starts[op] = starts

	s.upkeep.beginCall()
	s.queues.updateGates(t)
}

// Unrestrict undoes Restrict.
func (s *Scheduler) Unrestrict(id cell.TenantID, op cell.Operation) {
	t := s.tenantOf(id)
	if t == nil || t.gates() == nil {
		return
	}

	delete(t.gates().starts, op)
	s.upkeep.beginCall()
	s.queues.updateGates(t)
}

// restricts reports whether an operation has used up its starts. g may be nil.
func (g *gates) restricts(op cell.Operation) bool {
	if g == nil {
		return false
	}
	starts, restricted := g.starts[op]
	return restricted && starts <= 0
}

// passRestriction counts a starting job, and reports whether it is restricted. g may be nil.
func (g *gates) passRestriction(op cell.Operation) bool {
	if g == nil {
		return false
	}
	_, restricted := g.starts[op]
	if restricted {
		g.starts[op]--
	}
	return restricted
}
