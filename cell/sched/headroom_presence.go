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
func (hs *headroomState) updatePresence(t *tenant, was bool) {
	switch is := t.present(); {
	case is == was:
		return
	case is:
		hs.present++
	default:
		hs.present--
	}
	hs.invalidate()
}

// countPaused updates the paused count for jobs that entered or left q, if q is paused.
func (hs *headroomState) countPaused(q *queue, jobs int) {
	if !q.paused {
		return
	}
	t := q.lane.owner
	was := t.present()
	q.lane.paused += int32(jobs)
	hs.paused += jobs
	hs.updatePresence(t, was)
}
