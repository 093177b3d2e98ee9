package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A restriction is a gate that the scheduler's owner controls. It lets a fixed number of a tenant's
// jobs of one operation start. Like other gates, it does not apply under FIFO.

// restrictionRecheck is the time of a closed restriction's alarm. Only a call can open it.
const restrictionRecheck = time.Minute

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
