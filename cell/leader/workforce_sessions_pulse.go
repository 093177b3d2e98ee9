package leader

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// silenceMin is the shortest significant silence of a busy worker. The SDKs report every three
// seconds.
const silenceMin = 5 * time.Second

// pulse tracks how regularly a worker calls, as sampled by statistics rounds. It is used only to
// explain waits and does not affect lease expiry.
type pulse struct {
	quiet time.Duration // at the last round
	usual time.Duration // the longest silence from which the worker returned
	// unheard is how far polls that timed out have advanced the session's seen since its last call.
	unheard time.Duration
	// adopted is when the worker, which had no job here, got one from another cell or leader.
	adopted cell.Instant
	// followsMove is set once a migration has brought one of its jobs here.
	followsMove bool
	// cellSlots is the cell's number of slots at the worker's last call, or 0 if that is unknown.
	cellSlots int64
}

// notePulse records a call of a session's worker.
func (st *sessionTable) notePulse(s *session) {
	s.pulse.unheard = 0
	s.pulse.cellSlots = st.slots
}

// expectPulse must be called before a session adopts a lease. A shared worker has no reason to call
// a cell whose jobs it does not run, so its silence until now means nothing.
func (s *session) expectPulse(now cell.Instant) {
	if !s.runsJobsHere() {
		s.pulse.adopted = now
		s.pulse.cellSlots = 0
	}
}

// runsJobsHere reports whether a worker has a job that has not moved to another cell.
func (s *session) runsJobsHere() bool {
	return slices.ContainsFunc(s.leases, func(le *lease) bool { return !le.parted() })
}

// slotsExpected returns the slots that the cell has once a dead worker is replaced. The present
// number may include both, because a death takes a lease to notice.
func (st *sessionTable) slotsExpected(dead *session) int64 {
	if dead.pulse.cellSlots == 0 {
		return st.slots
	}
	return min(st.slots, dead.pulse.cellSlots)
}

// runningFor returns how long a lease is known to have run. It ends at the worker's last call, so
// that a death does not look like a hang.
func (le *lease) runningFor() time.Duration {
	return max(0, le.session.seen.Sub(le.began)-le.session.pulse.unheard)
}

// unstarted reports whether an SDK's last call came before it had a lease's job and a slot for it.
func (le *lease) unstarted() bool {
	s := le.session
	return le.sequence != 0 && (le.began == 0 || le.began > s.seen.Add(-s.pulse.unheard))
}

// quiet returns how long a worker that holds jobs has been silent. It returns 0 for a worker that
// does not number its calls, which is not an SDK and may stay silent until its job finishes.
func (s *session) quiet(now cell.Instant) time.Duration {
	if s.poll != nil || !s.runsJobsHere() || !s.polled || s.pollSeq == 0 {
		return 0
	}
	return now.Sub(max(s.seen, s.pulse.adopted))
}

// silent reports whether a worker seems to have died with its jobs, whose leases have yet to end.
func (s *session) silent(now cell.Instant) bool { return s.quiet(now) > s.patience() }

// stalled is like silent, but does not take an open poll for a sign of life. A lost machine leaves its
// poll open, so this notices it sooner. It is less certain, so only the diagnosis uses it.
func (s *session) stalled(now cell.Instant) bool {
	if s.silent(now) {
		return true
	}

	heard := max(s.seen.Add(-s.pulse.unheard), s.pulse.adopted)
	if !s.polled && !s.pulse.followsMove { // it has not found this leader
		ofSDK := func(le *lease) bool { return !le.parted() && le.sequence != 0 }
		return now.Sub(heard) > s.patience() && slices.ContainsFunc(s.leases, ofSDK)
	}

	unreported := func(le *lease) bool { return !le.parted() && now.Sub(le.granted) > s.patience() }
	return s.polled && s.pollSeq != 0 && now.Sub(heard) > s.patience() &&
		slices.ContainsFunc(s.leases, unreported)
}

// unheard reports whether a worker has leases from an earlier leader, and is overdue with this one.
func (s *session) unheard(now cell.Instant) bool { return !s.polled && s.stalled(now) }

// patience returns how long a busy worker may go without a call.
func (s *session) patience() time.Duration {
	patience := max(silenceMin, 2*s.pulse.usual)
	if s.duration > 0 { // it is unknown until a shared worker polls this cell
		patience = min(patience, s.duration/2)
	}
	return patience
}

// silentSlots updates every worker's pulse and returns the slots of the silent ones, and the
// longest time for which any has been quiet.
func (st *sessionTable) silentSlots(now cell.Instant) (slots int64, longest time.Duration) {
	for _, s := range st.byID { // order-free: a sum
		quiet := s.quiet(now)
		if quiet < s.pulse.quiet {
			s.pulse.usual = max(s.pulse.usual, s.pulse.quiet)
		}
		s.pulse.quiet = quiet
		if s.private() {
			continue
		}

		longest = max(longest, quiet)
		if s.silent(now) {
			slots += s.slots
		}
	}
	return slots, longest
}

// doubtfulSlots returns the slots of the platform's stalled workers, and of those that are known only
// by the jobs that they got from another leader or cell.
func (st *sessionTable) doubtfulSlots(now cell.Instant) (stalled, unpolled int64) {
	for _, s := range st.byID { // order-free: sums
		switch {
		case s.private():
		case s.stalled(now):
			stalled += s.slots
		case !s.polled && len(s.leases) > 0:
			unpolled += s.slots
		}
	}
	return stalled, unpolled
}
