package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// A tenant with a steady load of a slot or two often has more than quietJobs jobs by chance. It
// would then wait like a flood, beside idle slots that are held for that same load. Such a burst
// may use the slots of quiet tenants if its operation is cycling: many of its jobs are not short,
// but they finish so often that a borrowed slot is replaced within the target wait.

const (
	// A flow's burst ends when it has over burstSizeMax jobs, or has started burstStartsMax.
	burstSizeMax, burstStartsMax = 12, 48
	// An operation cycles only if more than one in longRunsPart of its runs is not short.
	longRunsPart = 8
	// A turnover covers about turnoverMemory completions, and needs at least turnoverMin.
	turnoverMemory, turnoverMin = 64, 8
	// turnoverLapse is the time without a completion that resets a turnover, in target waits.
	turnoverLapse = 3
)

// turnover summarizes an operation's recent completions.
type turnover struct {
	last          cell.Instant
	gaps          runs    // the times between completions
	all, longRuns float32 // decaying counts
	cycling       bool
	// borderline is set for a cycling operation whose run times straddle the limit of short jobs.
	// Its flows are overdue so often that they could rarely use slots that are held for short jobs.
	borderline bool
}

// noteTurnover records that a job of an operation has finished.
func (s *Scheduler) noteTurnover(op *operation, ran time.Duration) {
	t := &op.turnover
	if s.lapsed(t) {
		t.last, t.gaps, t.all, t.longRuns = s.now, runs{}, 0, 0
	}
	t.gaps.observe(s.now.Sub(t.last))
	t.last = s.now
	t.all += 1 - t.all/turnoverMemory
	t.longRuns -= t.longRuns / turnoverMemory
	if !s.isShort(ran) {
		t.longRuns++
	}
	part := float32(longRunsPart)
	if t.cycling {
		part *= 2 // hysteresis, because each change reclassifies every queue
	}
	s.setCycling(op, part*t.longRuns > t.all && t.all >= turnoverMin &&
		t.gaps.typical() <= s.startWithin() && s.cfg.Isolation != IsolationStrict)
}

func (s *Scheduler) lapsed(t *turnover) bool {
	return s.now.Sub(t.last) > turnoverLapse*s.startWithin()
}

func (s *Scheduler) setCycling(op *operation, cycling bool) {
	k, t := &s.headroom, &op.turnover
	borderline := cycling && s.isShort(op.runs.typical()/2)
	if t.cycling == cycling && t.borderline == borderline {
		return
	}
	t.cycling, t.borderline = cycling, borderline
	k.cycling = slices.DeleteFunc(k.cycling, func(o *operation) bool { return o == op })
	if cycling {
		k.cycling = append(k.cycling, op)
	}
	for _, d := range k.demands {
		if borderline && d.onlyShort == op { // its slots are now held for quiet tenants instead
			d.at[quick], d.load = 0, 0
			k.stale = true
		}
	}
	s.reclassifyAll(op)
}

// expireTurnovers ends the cycling of operations whose jobs have stopped finishing.
func (s *Scheduler) expireTurnovers() {
	for _, op := range slices.Backward(s.headroom.cycling) {
		if s.lapsed(&op.turnover) {
			s.setCycling(op, false)
		}
	}
}

// isBurst reports whether a backlogged lane's queue may use the slots of quiet tenants.
func (s *Scheduler) isBurst(q *queue) bool {
	return q.operation.turnover.cycling && s.headroom.crowding == 0 && q.flow.burstLeft > 0
}

// updateBurst begins or ends the burst of a flow that has just gained a job. Its tenant must have
// finished such a job before, which excludes the first jobs of a newcomer's flood.
func (s *Scheduler) updateBurst(t *tenant, f *flow) {
	switch {
	case f.jobs == quietJobs+1 && t.find(f.operation) != nil:
		f.burstLeft = burstStartsMax
	case f.jobs > burstSizeMax && f.burstLeft > 0:
		f.burstLeft = 0
		s.reclassify(t, f.operation)
	}
}
