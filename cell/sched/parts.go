package sched

// attachParts gives each part its scheduler. A part keeps its own state, but works on the
// scheduler's jobs, leases and clock.
func (s *Scheduler) attachParts() {
	s.budgets.s = s
	s.throttles.s = s
	s.yields.s = s
	s.stats.s = s
	s.gates.s = s
}

// Budgets returns the part that enforces budgets.
func (s *Scheduler) Budgets() *Budgets { return &s.budgets }

// Throttles returns the part that reacts to rejections by the jobs' destinations.
func (s *Scheduler) Throttles() *Throttles { return &s.throttles }

// Yields returns the part that asks running jobs for their slots.
func (s *Scheduler) Yields() *Yields { return &s.yields }

// Query answers questions about a scheduler's jobs, leases and accounts. No query grants or charges
// a job, but some advance the clock or refresh caches, so they are not safe for concurrent use.
type Query struct{ s *Scheduler }

// Query returns the scheduler's queries.
func (s *Scheduler) Query() Query { return Query{s} }
