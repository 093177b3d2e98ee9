package worker

// flight tracks the Reports in flight, whose responses arrive in any order.
type flight struct {
	sent     int64 // the sequence of the newest Report
	answered int64 // every Report up to this sequence is answered
	ahead    uint8 // bit i is set if Report answered+1+i is answered

	outcomes int // outcomes in unanswered Reports
	credit   int // jobs requested by unanswered Reports
}

// span counts from the oldest Report that is not answered to the newest. The bound is on the span
// because the cell repeats a lost answer only for the newest [ReportsInFlightMax] sequences.
func (f *flight) span() int { return int(f.sent - f.answered) }

// open adds a Report, and returns its sequence.
func (f *flight) open(outcomes, credit int) int64 {
	f.outcomes += outcomes
	f.credit += credit
	f.sent++
	return f.sent
}

// close removes a Report that was answered, or never will be.
func (f *flight) close(sequence int64, outcomes, credit int) {
	f.outcomes -= outcomes
	f.credit -= credit
	f.ahead |= 1 << (sequence - f.answered - 1)
	for ; f.ahead&1 == 1; f.ahead >>= 1 {
		f.answered++
	}
}

// wantsReport reports whether to send a Report now, with at most limit in flight.
func (l *ledger) wantsReport(p *pipeline, limit int) bool {
	switch span := p.reports.span(); {
	case len(p.ended) == 0 || span >= limit:
		return false
	case span == 0:
		return true
	default:
		// A call costs as much as several jobs. Another is worthwhile only if the cell is granting
		// all requested jobs, and the Report is large enough or the queue is almost empty.
		return !p.short && (len(p.ended) >= l.capacity/limit || len(l.queue) <= PrefetchDefault)
	}
}
