package sched

// A tenant is present while it competes for slots. Headroom counts the present tenants.

// present reports whether the tenant has a leased job, or a waiting job that is not paused.
func (t *tenant) present() bool {
	n := t.jobs
	for _, l := range t.lanes {
		if l != nil {
			n -= l.paused
		}
	}
	return n > 0
}

// updatePresence updates the count of present tenants after a change to t.
func (s *Scheduler) updatePresence(t *tenant, was bool) {
	switch is := t.present(); {
	case is == was:
		return
	case is:
		s.headroom.present++
	default:
		s.headroom.present--
	}
	s.headroom.stale = true
}
