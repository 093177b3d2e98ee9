package sched

// A large tenant's short jobs pass its backlog of long ones, and count as a burst. Its
// notifications would otherwise wait for all of its exports.

// reviewPassing must be called when a lease has begun or ceased to count as long.
func (s *Scheduler) reviewPassing(le *lease) {
	if t := le.job.owner; t.large {
		s.reclassify(t, s.offers.present(le.job.operation))
	}
}
