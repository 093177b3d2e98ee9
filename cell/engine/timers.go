package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// jobsByTimer orders a lane's jobs by their next change by time, then by acceptance, so that every
// replica fires them in one order. See State.arm.
type jobsByTimer struct{}

func (jobsByTimer) Index(j *Job) *int32   { return &j.timer }
func (jobsByTimer) Before(a, b *Job) bool { return a.due < b.due || a.due == b.due && a.Seq < b.Seq }

// lanesByTimer orders open lanes by their first timer, so that all timers fire in one order, and a lane comes and goes with all of its own at
// once.
type lanesByTimer struct{}

func (lanesByTimer) Index(l *Lane) *int32 { return &l.timed }

func (lanesByTimer) Before(l, m *Lane) bool {
	if a, b := l.timers[0], m.timers[0]; a.due != b.due || a.Seq != b.Seq {
		return jobsByTimer{}.Before(a, b)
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

// retime puts the lane where its first timer wants it.
func (s *State) retime(l *Lane) { s.timing.Place(l, l.serves() && len(l.timers) > 0) }

// disarm takes the job out before its state changes, since the order depends on it. Every call
// is followed by one of arm, or by the job's removal.
func (s *State) disarm(j *Job) {
	if j.Spec.Links != nil {
		s.indexLinks(j, -1)
	}
	if l := j.Lane; l.timers.Has(j) {
		l.timers.Remove(j)
		s.retime(l)
	}
}

// arm puts the job where its state wants it.
func (s *State) arm(j *Job) {
	if j.Spec.Links != nil {
		s.indexLinks(j, 1)
	}
	if j.due = j.timerAt(); j.due != 0 {
		j.Lane.timers.Push(j)
		s.retime(j.Lane)
	}
}

// fireTimers brings the state up to its time, at most TimersPerEntryMax jobs at once.
func (s *State) fireTimers(a *Applied) {
	for range s.limits.TimersPerEntryMax {
		if len(s.timing) == 0 || s.timing[0].timers[0].due > s.time {
			return
		}
		j := s.timing[0].timers[0]
		deadline := j.Spec.Deadline != 0 && j.Spec.Deadline <= s.time
		switch {
		case j.State.Ended():
			s.forget(j)
		case j.IsPost():
			s.postAt(j, 0)
		case j.Spec.Links != nil && j.Spec.Links.RuledOut != "":
			s.touch(j)
			s.ownProgress(j)
			j.Error = j.Spec.Links.RuledOut
			s.end(j, eventCancel, a)
		case deadline:
			s.end(j, eventExpire, a)
			a.Expired = append(a.Expired, j)
		default:
			s.move(j, eventWake, false)
			a.Woken = append(a.Woken, j)
		}
	}
}

// after returns the instant d later than at: never before it, never past the last there is, and never 0, which would mean never.
func after(at cell.Instant, d time.Duration) cell.Instant {
	return max(at.Add(max(d, 0)), 1)
}
