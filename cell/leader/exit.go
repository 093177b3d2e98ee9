package leader

// noteExit ends the leases of a worker whose supervisor has seen it exit. They expire at once, and
// count as they would have later: as losses, or as a crash of a job that was on trial.
func (l *Leader) noteExit(id SessionID, cause string) {
	s := l.sessions[id]
	if s == nil {
		return
	}

	s.exit = cause
	if s.poll != nil {
		l.closePoll(s.poll)
	}
	for _, le := range s.leases {
		if !le.frozen() {
			l.expireAfter(le, 0)
		}
	}
}
