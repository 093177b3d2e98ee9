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
// at the same moment as a slot. So would long jobs that borrow them, unless the units are then kept
// for as long as they were away.
const loanTime = 20 * time.Second

// loan tracks the units that a budget keeps for one job. The zero value lends nothing.
type loan struct {
	start cell.Instant // of the next or latest loan; 0 until all of the units have been free
}

// active reports whether other jobs may take the units.
func (l *loan) active(now cell.Instant) bool {
	return l.start != 0 && now >= l.start && now < l.start.Add(loanTime)
}

// review records whether the units are free, and returns when active next changes, if it is known.
func (l *loan) review(now cell.Instant, free bool) cell.Instant {
	switch away := now.Sub(l.start); {
	case free && l.start == 0:
		l.start = now.Add(loanTime)
	case free && away >= loanTime:
		l.start = now.Add(away)
	}

	if l.active(now) {
		return l.start.Add(loanTime)
	}
	return l.start
}
