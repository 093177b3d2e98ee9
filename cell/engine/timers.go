package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// lanesByTimer orders open lanes by their first timer. This gives all timers one order, and lets a
// lane open or close with all of its timers at once.
type lanesByTimer struct{}

func (lanesByTimer) Index(l *Lane) *int32 { return &l.timed }

func (lanesByTimer) Before(l, m *Lane) bool {
	if a, b := l.timers.first(), m.timers.first(); a.due != b.due || a.seq != b.seq {
		return a.before(b)
	}
	return l.before(m)
}

// before orders lanes by name.
func (l *Lane) before(m *Lane) bool {
	if l.ID.Tenant != m.ID.Tenant {
		return l.ID.Tenant < m.ID.Tenant
	}
	return l.ID.Class < m.ID.Class
}

// retime updates the lane's position in State.agenda.timers.
func (s *State) retime(l *Lane) {
	s.agenda.timers.Place(l, l.keepsTime() && l.timers.first() != nil)
}

// disarm removes the job from the timers and link indexes, which depend on its state. Every call
// must be followed by arm or by the job's removal.
func (s *State) disarm(j *Job) {
	if j.Spec.Links != nil {
		s.indexLinks(j, -1)
	}
	if j.metering != nil {
		j.Lane.indexWaits(j, -1)
	}
	if l, first := j.Lane, j.timer == 1; j.timer != 0 {
		l.timers.remove(j)
		if first {
			s.retime(l)
		}
	}
}

// arm adds the job to the timers and link indexes that its state requires.
func (s *State) arm(j *Job) {
	if j.Spec.Links != nil {
		s.indexLinks(j, 1)
	}
	if j.metering != nil {
		j.Lane.indexWaits(j, 1)
	}

	s.freezeLater(j)
	l, due := j.Lane, j.timerAt()
	if due == 0 {
		return
	}
	if l.timers == nil {
		l.timers = &timerHeap{}
	}

	l.timers.add(due, j)
	if j.timer == 1 {
		s.retime(l)
	}
}

// fireTimers fires up to TimersPerEntryMax due timers.
func (s *State) fireTimers(a *Applied) {
	if !s.limits.TimerTurns {
		s.fireTimersInOrder(a)
		return
	}

	// Every lane has a turn before any has its second, so that one with a million jobs for the same
	// moment holds up no other's delays and retries. Turns double, so that there are few rounds.
	left := s.limits.TimersPerEntryMax
	for turn := 1; left > 0 && s.timerDue(s.agenda.timers.First()); turn *= 2 {
		for _, l := range s.dueLanes(left) {
			for n := min(turn, left); n > 0 && s.timerDue(l); n-- {
				s.fireTimer(l.timers.first().job.thaw(), a)
				left--
			}
		}
	}
}

// timerDue reports whether the lane, which may be nil, has a timer to fire.
func (s *State) timerDue(l *Lane) bool {
	return l != nil && l.timers.first() != nil && l.timers.first().due <= s.time
}

// dueLanes returns the first n lanes with timers to fire. It takes them off the heap and puts them
// back, because the heap's layout differs between replicas and only its order is the same.
func (s *State) dueLanes(n int) []*Lane {
	var lanes []*Lane
	for l := s.agenda.timers.First(); len(lanes) < n && s.timerDue(l); l = s.agenda.timers.First() {
		s.agenda.timers.Remove(l)
		lanes = append(lanes, l)
	}
	for _, l := range lanes {
		s.agenda.timers.Push(l)
	}
	return lanes
}

func (s *State) fireTimer(j *Job, a *Applied) {
	deadline := j.Expiry() != 0 && j.Expiry() <= s.time
	switch {
	case j.State.Ended():
		if kept := (j.keptForRetry() && s.keepForRetry(j)) || s.keepForParent(j); !kept {
			s.evict(j)
		}
	case j.IsPost():
		s.postAt(j, 0)
	case j.Spec.Links != nil && j.Spec.Links.RuledOut != "":
		s.touch(j)
		s.ownProgress(j)
		s.setError(j, j.Spec.Links.RuledOut)
		if s.limits.KeepStranded && s.awaitsFailure(j) {
			s.keepForRetry(j)
		}
		s.end(j, eventCancel, a)
	case deadline:
		s.end(j, eventExpire, a)
		a.Expired = append(a.Expired, j)
	case j.Parked():
		s.unpark(j)
		a.Woken = append(a.Woken, j)
	default:
		s.changeState(j, eventWake, false)
		a.Woken = append(a.Woken, j)
	}
}

// after returns at+d, saturating. The result is never before at, and never 0, which means never.
func after(at cell.Instant, d time.Duration) cell.Instant {
	return max(at.Add(max(d, 0)), 1)
}
