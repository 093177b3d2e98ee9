package leader

// A free slot is headroom only if its worker would accept a job in it. An SDK with a free slot
// always asks for jobs, so one that has stopped asking is draining or dead. Its free slots are
// absent until it asks again. Other workers may poll at intervals, and are never absent. The
// free slots of a worker that is set aside for trials, or may be a bad machine, are absent too. For
// a shared worker, the gateways decide.

// setAsking records whether a session's worker is asking for jobs.
func (st *sessionTable) setAsking(s *session, asking bool) {
	s.stoppedAsking = !asking && s.poll == nil && s.pollSeq > 0 && !s.shared()
	st.countAbsent(s)
}

// countAbsent must be called after a session's slots or leases have changed.
func (st *sessionTable) countAbsent(s *session) {
	absent := int64(0)
	if s.offered && (s.stoppedAsking || s.doubtful || (s.setAside && !s.shared())) {
		absent = max(0, s.freeLeases(false))
	}
	if absent != s.absent {
		st.core.sched.AddAbsent(s.offer, s.classes, absent-s.absent)
		s.absent = absent
	}
}
