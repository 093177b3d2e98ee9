package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A budget keeps units free for the job whose turn it is, so that the job can take the next slot.
// But that slot may be an hour away. Under "1/s", a report whose workers are full would then stop
// all mail for that hour, although the mail has workers of its own.
//
// Units that have been idle for loanTime are therefore lent to the other jobs for as long, and then
// kept again. Lending them for good would starve the report, because they would hardly ever be free
// at the same moment as a slot.
const loanTime = 20 * time.Second

// loan tracks the units that a budget keeps for one job. The zero value lends nothing.
type loan struct {
	idleSince cell.Instant // 0 until all of the units are free
}

// active reports whether other jobs may take the units.
func (l *loan) active(now cell.Instant) bool {
	idle := now.Sub(l.idleSince)
	return l.idleSince != 0 && idle >= loanTime && idle < 2*loanTime
}

// review records whether the units are free, and returns when active next changes, or 0.
func (l *loan) review(now cell.Instant, free bool) cell.Instant {
	if now.Sub(l.idleSince) >= 2*loanTime {
		l.idleSince = 0
	}
	if l.idleSince == 0 && free {
		l.idleSince = now
	}

	switch {
	case l.idleSince == 0:
		return 0
	case l.active(now):
		return l.idleSince.Add(2 * loanTime)
	default:
		return l.idleSince.Add(loanTime)
	}
}
