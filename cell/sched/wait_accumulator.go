package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Waits are measured with running sums, so that no event has to touch the waiting jobs. A wait pool
// adds each clock step to one part of the wait. Below the pool is a chain of accumulators, for the
// organization, the lane, the queue and the key group. Each reports its parent's sums, except that
// a blocked one attributes to its own reason all time of lower precedence. A job records a
// checkpoint of its accumulator when it arrives, and the grant subtracts that.

// scope selects the leases that count as delaying a wait pool's jobs.
type scope uint8

const (
	scopeWorkers scope = iota // leases on the pool's workers, while others have capacity
	scopeCell                 // all leases, while the class is below its nominal share
	scopeClass                // the class's leases
	scopes
)

// waitSlots is the index in waitSums of the time during which all slots were busy. That time is
// later divided by holder.
const waitSlots = cell.WaitOwnJobs

// unblocked is the reason of an accumulator that is not blocked.
const unblocked = cell.WaitUnknown

// waitSums is a reading of an accumulator. Only differences are meaningful, so the numbers may wrap
// around.
type waitSums struct {
	at   cell.Instant
	time [waitSlots + 1]time.Duration
	// gated is the part of the time for budgets that no other tenant can have caused.
	gated time.Duration
	// The remaining fields advance while slots are busy or held back: microseconds by scope, and
	// the slot-microseconds of the delaying leases. The series exclude reserved leases.
	scoped             [scopes]int64
	all, own, reserved int64
	series             [seriesCount]int64
}

// add adds an earlier reading, or subtracts it if sign is -1. It skips a series that has since been
// given to another tenant, because that restarted at zero in every accumulator.
func (s *waitSums) add(o *waitSums, sign int64, series *[seriesCount]tenantSeries) {
	for i := range o.time {
		s.time[i] += time.Duration(sign) * o.time[i]
	}

	for i := range o.scoped {
		s.scoped[i] += sign * o.scoped[i]
	}

	s.gated += time.Duration(sign) * o.gated
	s.all += sign * o.all
	s.own += sign * o.own
	s.reserved += sign * o.reserved

	for i := range o.series {
		if o.at >= series[i].since {
			s.series[i] += sign * o.series[i]
		}
	}
}

// shorten subtracts a duration from the parts, largest first.
func (s *waitSums) shorten(by time.Duration) {
	for range s.time {
		largest := &s.time[slices.Index(s.time[:], slices.Max(s.time[:]))]
		taken := min(by, *largest)
		*largest -= taken
		by -= taken
		if by == 0 {
			return
		}
	}
}

// blocker says to which part an accumulator attributes its time. The zero value is unblocked.
type blocker struct {
	reason cell.WaitPart
	gated  bool // the reason is a budget of the tenant alone
	// idle is set if there is no reason, but a free slot is idle because of a shared budget.
	idle bool
}

// waitAccumulator reports a linear function of its parent's sums, plus a base that keeps the result
// continuous when the function or the parent changes.
type waitAccumulator struct {
	parent *waitAccumulator // nil for a wait pool
	base   waitSums
	blocker
	own  [scopes]leaseCount // for a lane: its tenant's leases
	pool *waitPool
	// organization is set in an organization's accumulator.
	organization cell.OrganizationID
	users        int32 // child accumulators or queues, if it is shared
	latest       *checkpoint
}

// checkpoint is a reading shared by all jobs that reached an accumulator at the same instant, or at
// nearly the same instant in a long queue. It is shared because it is twice the size of a job.
type checkpoint struct {
	sums        waitSums
	accumulator *waitAccumulator
	jobs        int32
}

// read sets sums to the accumulator's current sums.
func (ws *waitStats) read(acc *waitAccumulator, sums *waitSums) {
	if acc.parent == nil {
		*sums = acc.base
		sums.at = ws.now
		return
	}

	ws.read(acc.parent, sums)
	if acc.idle {
		sums.time[cell.WaitBudget] += sums.time[cell.WaitUnasked]
		sums.time[cell.WaitUnasked] = 0
	}

	if acc.reason == unblocked {
		for i, count := range acc.own {
			sums.own += sums.scoped[i] * int64(count.all)
			sums.reserved -= sums.scoped[i] * int64(count.reserved)
		}
	} else {
		for p := acc.reason + 1; p <= waitSlots; p++ {
			sums.time[acc.reason] += sums.time[p]
			sums.time[p] = 0
		}
		*sums = waitSums{at: sums.at, time: sums.time}
		if acc.gated {
			sums.gated = sums.time[cell.WaitBudget]
		}
	}
	sums.add(&acc.base, 1, &ws.series)
}

// reconfigure applies a change to an accumulator without changing its current sums.
func (ws *waitStats) reconfigure(acc *waitAccumulator, change func()) {
	var before, after waitSums
	ws.read(acc, &before)
	change()
	acc.base = waitSums{}
	ws.read(acc, &after)
	before.add(&after, -1, &ws.series)
	acc.base = before
}

func (ws *waitStats) setReason(acc *waitAccumulator, reason cell.WaitPart) {
	ws.setBlocker(acc, blocker{reason: reason})
}

// setGate blocks an accumulator for the reason of a closed gate.
func (ws *waitStats) setGate(acc *waitAccumulator, closed *alarm) {
	ws.setBlocker(acc, blocker{reason: closed.reason, gated: closed.reason == cell.WaitBudget})
}

func (ws *waitStats) setBlocker(acc *waitAccumulator, to blocker) {
	if acc.blocker != to {
		ws.reconfigure(acc, func() { acc.blocker = to })
	}
}

// newAccumulator returns an unblocked accumulator with the same sums as its parent, so that
// checkpoints of the parent remain valid for it.
func (ws *waitStats) newAccumulator(parent *waitAccumulator) *waitAccumulator {
	acc := ws.spareAccumulators.get()
	acc.parent, acc.pool = parent, parent.pool
	return acc
}

func (ws *waitStats) freeAccumulator(acc *waitAccumulator) {
	if acc != nil {
		*acc = waitAccumulator{}
		ws.spareAccumulators.put(acc)
	}
}

// In a long queue, up to a sixteenth of the jobs share a checkpoint that is at most
// checkpointAgeMax old. A job's total wait stays exact, but its breakdown may be off by the
// checkpoint's age.
const (
	checkpointAgeMax   = time.Second
	checkpointQueueMin = 64
	checkpointPart     = 16
)

// checkpointAt returns a checkpoint of acc for a new job that waits behind the given number of
// jobs.
func (ws *waitStats) checkpointAt(acc *waitAccumulator, behind int) *checkpoint {
	m := acc.latest
	shared := m != nil && m.accumulator == acc && (m.sums.at == ws.now ||
		(behind >= checkpointQueueMin && int(m.jobs) < behind/checkpointPart &&
			ws.now.Sub(m.sums.at) <= checkpointAgeMax))
	if !shared {
		m = ws.spareCheckpoints.get()
		ws.read(acc, &m.sums)
		m.accumulator, acc.latest = acc, m
	}
	m.jobs++
	return m
}

// releaseCheckpoint releases a job's checkpoint, if it has one.
func (ws *waitStats) releaseCheckpoint(j *job) {
	m := j.checkpoint
	if m == nil {
		return
	}
	j.checkpoint = nil
	m.jobs--
	if m.jobs == 0 {
		m.accumulator = nil
		ws.spareCheckpoints.put(m)
	}
}
