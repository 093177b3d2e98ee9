package leader

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// Applied takes the result of the oldest entry in flight, once it is committed, and returns the
// calls that it finished. An error means that the leader and the state disagree.
func (l *Leader) Applied(now cell.Instant, a engine.Applied) ([]*Call, error) {
	f := l.popFlight()
	l.draft.done = nil
	l.draft.now = now

	// The entry is committed, so every step runs even if an earlier one fails.
	factErr := l.settleFacts(f, a.Results)
	l.measureApplied(f, &a)
	migrationErr := l.follow(now, &a)
	timerErr := l.followTimers(&a)

	for _, c := range f.answer {
		if c.Report != nil {
			l.closeReport(c)
		}
		l.finish(c)
	}
	return l.draft.done, cmp.Or(factErr, migrationErr, timerErr)
}

// settleFacts passes each fact's result to its call or lease, and returns the first error.
func (l *Leader) settleFacts(f *flight, results []engine.Result) (first error) {
	for i := range results {
		if err := l.settleFact(f, i, &results[i]); err != nil && first == nil {
			first = fmt.Errorf("fact %d, %T: %w", i, f.entry.Facts[i], err)
		}
	}
	return first
}

// followTimers queues the jobs that an entry woke and withdraws those that it expired. It returns
// the first error.
func (l *Leader) followTimers(a *engine.Applied) (first error) {
	for _, j := range a.Woken {
		l.more = true
		l.noteWoken(j)
		first = cmp.Or(first, l.addWoken(j))
	}
	for _, j := range a.Expired {
		l.withdraw(j.ID)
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

	queued := slices.Concat(l.calls, l.moves.modeChanges, l.moves.copies, l.shared.watches)
	for _, c := range queued {
		fail(c)
	}
	l.calls = nil
	l.moves.modeChanges = nil
	l.moves.copies = nil

	for _, polls := range []*pollList{&l.polls, &l.privatePolls} {
		for c := polls.first; c != nil; c = c.next {
			fail(c)
		}
		*polls = pollList{}
	}
	return done
}

// finish hands a call back to its owner.
func (l *Leader) finish(c *Call) {
	if c.done {
		return
	}
	c.done = true
	if c.Poll != nil && c.Poll.abandoned {
		l.undelivered(c.Poll, l.draft.now)
	}
	l.draft.done = append(l.draft.done, c)
}
