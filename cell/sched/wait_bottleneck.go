package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file measures whether a budget's jobs wait for it or for slots. In a shortage, slots are
// freed together, and their next jobs exhaust even an ample budget for a moment.
//
// Suppose that 8 slots run jobs of 2 s under a limit of 10/s. The budget delays some start in every
// second, but most of it goes unused, so it is ample. A limit of 3/s is used in full, and is the
// bottleneck even if other jobs fill the remaining slots.
//
// Only a paced rate can be ample. A concurrency limit has free units between two jobs and beside a
// flood, even when it is the bottleneck.

const (
	// slackMax is how long an ample budget must be used in full to become the bottleneck again.
	// It outlasts the brief shortages of a cell's share, which the control plane corrects.
	slackMax = 4 * time.Second
	// slackGain makes a budget ample if more than a third of it goes unused.
	slackGain = 2
)

// attribution says how much of a queue's wait is attributed to the budget that it uses.
type attribution int

const (
	toSlots        attribution = iota // none, because the budget has not run out lately
	toBudget                          // all of it, because the budget is the bottleneck
	toBudgetIfIdle                    // the time in which a slot is free, because the budget is ample
	attributions
)

// budgetSlack is the record of how much of a budget has gone unused while it had jobs.
type budgetSlack struct {
	at cell.Instant
	// level rises while the budget has spare capacity, and falls otherwise. It stays between 0 and
	// slackMax, and only reaching one of those changes ample.
	level time.Duration
	ample bool
}

// measureSlack counts the time since the last review. Each new backlog begins as the budget's.
func (ws *waitStats) measureSlack(b *localBudget) {
	s, now, anyClaim := &b.slack, ws.now, b.claimWithout(attributions)

	// The pace saves up a little capacity, so a budget can be fully used without being exhausted.
	// Capacity is spare only if a lack of slots has left it unused.
	spareFrom := min(now, max(s.at, b.meter.SpareFrom(), b.due()))
	if b.exhausted || b.gatherer != nil || anyClaim == nil || ws.hasIdleSlot(anyClaim.queue) {
		spareFrom = now
	}

	s.level = max(0, s.level-spareFrom.Sub(s.at))
	s.level = min(slackMax, s.level+slackGain*min(slackMax, now.Sub(spareFrom)))
	if anyClaim == nil {
		s.level = 0
	}
	s.at, s.ample = now, s.level == slackMax || (s.ample && s.level > 0)
}

func (b *localBudget) attribution(now cell.Instant) attribution {
	switch {
	case !b.tight(now):
		return toSlots
	case b.slack.ample:
		return toBudgetIfIdle
	}
	return toBudget
}

// hasIdleSlot reports whether a slot is free that could run a queue's jobs.
func (ws *waitStats) hasIdleSlot(q *queue) bool {
	return q.shared != nil && !ws.workersFull(q.shared.pool)
}
