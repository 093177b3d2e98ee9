package worker

import "time"

// Stats holds a worker's current state and its counters since Run began.
type Stats struct {
	Slots   int
	Running int // handlers running now
	Stuck   int // handlers that have not returned after their timeouts or cancellation
	Queued  int // jobs held for a slot
	Pending int // outcomes not reported yet

	Prefetch int // how many jobs may be held beyond the slots now

	Leased     int64 // jobs leased
	Succeeded  int64 // outcomes reported, by verdict
	Failed     int64
	Released   int64 // including waits
	Refused    int64 // outcomes rejected because the lease was stale or its cell was deleted
	Unreported int64 // outcomes that never reached the cell
	Cancelled  int64 // handlers told to stop because the cell took the job back
	Lost       int64 // leases not extended in time, regardless of the outcome

	LeaseCalls  int64 // calls made, repeated ones counted once
	ReportCalls int64
	ExtendCalls int64

	BusyTime time.Duration // time in handlers
	SlotTime time.Duration // slots x time since Run began
}

// Utilisation returns the fraction of slot time spent in handlers, from 0 to 1.
func (s Stats) Utilisation() float64 {
	if s.SlotTime <= 0 {
		return 0
	}

	return min(1, float64(s.BusyTime)/float64(s.SlotTime))
}

// Stats returns the statistics of the current or most recent run.
func (w *Worker) Stats() Stats {
	w.mu.Lock()
	s := w.session
	w.mu.Unlock()

	if neverRan := s == nil; neverRan {
		return Stats{Slots: w.cfg.Slots, Prefetch: w.cfg.Prefetch}
	}
	return s.snapshot()
}

// snapshot returns the session's counters, together with its present state.
func (s *session) snapshot() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()

	stats := s.stats
	stats.Slots = s.cfg.Slots
	stats.Running = s.ledger.running
	stats.Stuck = s.ledger.stuckSlots()
	stats.Queued = len(s.ledger.queue)
	stats.Pending = s.ledger.unreported()
	stats.Prefetch = s.window.size

	// The counter has only the handlers that have returned. Without the running ones, a worker full
	// of long jobs would look idle.
	now := time.Now()
	for _, attempt := range s.ledger.held {
		if attempt.phase == phaseRunning {
			stats.BusyTime += now.Sub(attempt.started)
		}
	}

	stats.SlotTime = time.Duration(s.cfg.Slots) * now.Sub(s.began)
	return stats
}
