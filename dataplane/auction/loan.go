package auction

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// Without a proof, one cell's failures say little about another cell's jobs. While those wait, the
// slowed worker is lent to their cell. It offers the operation again, but gets no turns with the
// cells that slow it for that operation.

const (
	// Before each loan, a bid and a free slot must both have waited for loanPause. In that time, the
	// slowing cells can use the slot for a trial job or for the worker's other operations.
	loanLasts, loanPause = time.Second, 500 * time.Millisecond
	// proofPatience is how long backlogs wait for a proof before they borrow a worker.
	proofPatience = 30 * time.Second
)

// loan is a slowed worker's current or last loan.
type loan struct {
	borrower *source
	until    cell.Instant // its end, or the start of the pause before the next one
	lenders  string       // while it lasts, the keys of the cells that it keeps away, after commas

	// The worker has been slowed between these times, apart from brief releases.
	slowedFrom, slowedUntil cell.Instant
}

// reviewLoan begins or ends the loan of a worker that is or was slowed.
func (b *Board) reviewLoan(now cell.Instant, w *worker) {
	l := &w.loan
	if l.slowedUntil == 0 || now.Sub(l.slowedUntil) > proofPatience {
		l.slowedFrom = now
	}
	l.slowedUntil = now

	switch {
	case b.lenderNeeds(w):
		l.until = min(l.until, now)
	case w.occupied >= w.Slots:
		l.until = max(l.until, now)
	case now.Sub(l.until) >= loanPause:
		if s := b.nextBorrower(now, w); s != nil {
			l.borrower, l.until = s, now.Add(loanLasts)
		}
	}
}

// lenderNeeds reports whether a loan could let a slowing cell's jobs of other operations expire.
func (b *Board) lenderNeeds(w *worker) bool {
	all := b.slowdowns[w.Session]
	runs := func(op cell.Operation) bool {
		slowed := slices.ContainsFunc(all, func(x slowdown) bool { return x.Operation == op })
		return !slowed && cell.Offers(w.Operations, op)
	}
	return slices.ContainsFunc(all, func(x slowdown) bool {
		return slices.ContainsFunc(x.source.status.Expiring, runs)
	})
}

// nextBorrower returns the cell with the best claim to a worker, or nil. Two cells that slow it for
// different operations take turns.
func (b *Board) nextBorrower(now cell.Instant, w *worker) (best *source) {
	priority := sharing.Priorities
	for _, s := range b.sources {
		for _, own := range s.bids {
			better := own.Priority < priority || (own.Priority == priority && best == w.loan.borrower)
			if better && b.claimsLoan(now, w, own) {
				best, priority = s, own.Priority
			}
		}
	}
	return best
}

// claimsLoan reports whether a bid has waited long enough for a slowed worker. A loan must not pass
// an equal bid for the worker's other operations, which may be a slowing cell's.
func (b *Board) claimsLoan(now cell.Instant, w *worker, own *bid) bool {
	all, narrowed := b.slowdowns[w.Session], b.totals[w.pool.id]
	rival := func(other *bid) bool { return other.Priority <= own.Priority }
	passes := narrowed != nil && slices.ContainsFunc(narrowed.bids, rival)
	if passes || now.Sub(own.since) < loanPause || !b.worthRisk(now, w, own) {
		return false
	}

	return slices.ContainsFunc(all, func(x slowdown) bool {
		unrelated := func(p *pool) bool {
			return p.id == own.Pool && !cell.Offers(p.Operations, x.Operation)
		}
		return b.mayBorrow(own.source, &w.Poll, x) && !slices.ContainsFunc(b.pools, unrelated)
	})
}

// worthRisk reports whether a bid needs a worker enough to find out whether it is broken. That costs
// a backlog at least ten jobs, which may have no other attempt.
func (b *Board) worthRisk(now cell.Instant, w *worker, own *bid) bool {
	if own.Priority <= sharing.Ahead {
		return true
	}

	proven := slices.ContainsFunc(b.slowdowns[w.Session], func(x slowdown) bool { return x.Proven })
	doublesSlots := own.Leases-w.Leases[own.source.ID] <= w.Slots
	return !proven && doublesSlots && now.Sub(w.loan.slowedFrom) >= proofPatience
}

// mayBorrow reports whether a loan to the cell s suspends a slowdown.
func (b *Board) mayBorrow(s *source, p *Poll, x slowdown) bool {
	proves := func(other slowdown) bool { return other.Proven && other.Operation == x.Operation }
	return s != nil && b.isBystander(s, p, x) && !slices.ContainsFunc(b.slowdowns[p.Session], proves)
}
