package worker

// flight is the account of the Reports that await their answers, which come in any order.
type flight struct {
	sent     int64 // the sequence of the newest Report
	answered int64 // every Report up to this sequence is answered
	ahead    uint8 // bit i says that Report answered+1+i is answered

	outcomes int // in the Reports that are not answered
	credit   int // jobs that those asked for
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

// wantsReport reports whether a Report is to leave now, with at most limit in flight.
func (l *ledger) wantsReport(limit int) bool {
	switch span := l.reports.span(); {
	case len(l.ended) == 0 || span >= limit:
		return false
	case span == 0:
		return true
	default:
		// A call costs as much as several jobs. One more is worth that if the cell gives all that is
		// asked, and the Report carries its share of the room or the slots are about to run dry.
		return !l.short && (len(l.ended) >= l.capacity/limit || len(l.queue) <= PrefetchDefault)
	}
}
