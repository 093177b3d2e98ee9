package leader

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
)

// Applied takes the result of the oldest entry in flight, once it is committed, and returns the
// calls that it finished. An error means that the leader and the state disagree.
func (l *Leader) Applied(now cell.Instant, a engine.Applied) ([]*Call, error) {
	f := l.popFlight()
	l.core.draft.done = nil
	l.core.draft.now = now

	// The entry is committed, so every step runs even if an earlier one fails.
	factErr := l.settleFacts(f, a.Results)
	l.measureApplied(f, &a)
	migrationErr := l.migrations.follow(now, &a)
	timerErr := l.followTimers(&a)
	l.calls.reviewOpened(a.Lanes)

	for _, c := range f.answer {
		l.workforce.answer(c)
	}
	return l.core.draft.done, cmp.Or(factErr, migrationErr, timerErr)
}

// settleFacts passes each fact's result to its call or lease, and returns the first error.
func (l *Leader) settleFacts(f *flight, results []engine.Result) (first error) {
	for i := range results {
		if err := l.calls.settle(f, i, &results[i]); err != nil && first == nil {
			first = fmt.Errorf("fact %d, %T: %w", i, f.entry.Facts[i], err)
		}
	}
	return first
}

// followTimers queues the jobs that an entry woke and withdraws those that it expired. It returns
// the first error.
func (l *Leader) followTimers(a *engine.Applied) (first error) {
	for _, j := range a.Woken {
		l.core.more = true
		l.calls.noteWoken(j)
		first = cmp.Or(first, l.addWoken(j))
	}
	for _, j := range a.Expired {
		l.workforce.leases.withdraw(j.ID)
	}
	return first
}

// Failed abandons the entries in flight, which failed or whose fate is unknown. Every call,
// including open polls, fails with err. The leader must be discarded and a new one built from the
// state.
func (l *Leader) Failed(err error) []*Call {
	var done []*Call
	fail := func(c *Call) {
		if c != nil && !c.done {
			c.Err = err
			c.done = true
			done = append(done, c)
		}
	}

	for l.InFlight() {
		f := l.popFlight()
		for _, r := range f.refs {
			fail(r.call)
		}
		for _, c := range f.answer {
			fail(c)
		}
	}

	for _, c := range slices.Concat(l.queue, l.migrations.dropQueued(), l.workforce.dropWaiting()) {
		fail(c)
	}
	l.queue = nil
	return done
}

// addWoken queues a job whose delay has ended. A timer is very late only if the cell had no leader
// or the lane was on hold or not open.
func (l *Leader) addWoken(j *engine.Job) error {
	_, err := l.core.add(l.core.itemOf(j))
	switch {
	case l.core.state.Time().Sub(j.WakeAt) < waitLoggedMin:
	case j.WakeAt < l.core.laneState(j.Lane.ID).resumed:
		l.core.sched.Backdate(j.ID, readySince(j), cell.WaitPaused)
	case j.WakeAt < l.migrations.opened:
		l.core.sched.Backdate(j.ID, readySince(j), cell.WaitSuspended)
	default:
		l.core.sched.Backdate(j.ID, readySince(j), cell.WaitUnknown)
	}
	return err
}

// measureApplied counts the effects of an applied entry. It must run before the lane states take on
// the entry's mode changes.
func (l *Leader) measureApplied(d *flight, a *engine.Applied) {
	m := l.core.measuresAt(d.entry.Time)
	if m == nil {
		return
	}

	for i, f := range d.entry.Facts {
		switch f := f.(type) {
		case *engine.GrantFact:
			if le := d.refs[i].lease; le != nil {
				le.laneState.use.granting = max(0, le.laneState.use.granting-1)
			}
		case *engine.SubmitFact:
			if a.Results[i].Duplicate {
				continue
			}
			lane := cell.Lane{Tenant: f.Tenant, Class: f.Class}
			m.Submitted(measure.Job{
				Lane: lane, Operation: f.Spec.Operation, Sidelined: f.Spec.Sidelined,
			})
		case *engine.PolicyFact:
			m.SetObjectives(&f.Policy)
		}
	}

	for _, j := range a.Woken {
		if d.entry.Time.Sub(j.WakeAt) >= waitLoggedMin || j.Spec.Sidelined { // matches addWoken
			l.core.measureFound(j)
		} else {
			m.Ready(j.Lane.ID, d.entry.Time)
		}
	}

	for _, j := range a.Expired {
		m.Dropped(jobOf(j), measure.Expired, d.entry.Time.Sub(readySince(j)))
	}

	for _, j := range a.Replaced {
		m.Dropped(jobOf(j), measure.Cancelled, 0) // its successor inherits the wait
	}

	for _, j := range a.Imported {
		l.core.measureFound(j)
	}

	for _, id := range a.Lanes {
		m.Watch(id)
		if l.core.state.Lane(id).Mode == cell.ModeOpen && !ownsLeases(l.core.laneState(id).mode) {
			m.Arrived(id)
		}
	}
}
