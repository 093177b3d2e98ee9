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
	// A burst is under slow start, because jobs that arrive together may be unlike earlier ones. It
	// may have burstSizeFirst jobs, plus one for each completion.
	burstSizeFirst = 5
	// An operation cycles only if more than one in longRunsPart of its runs is not short.
	longRunsPart = 8
	// It is borderline only if more than one in steadyPart is outside any backlog. After an outage,
	// for example, all tenants have backlogs and need every slot.
	steadyPart = 3
	// A turnover covers about turnoverMemory completions, and needs at least turnoverMin.
	turnoverMemory, turnoverMin = 64, 8
	// turnoverLapse is the time without a completion that resets a turnover, in target waits.
	turnoverLapse = 3
)

// turnover summarizes an operation's recent completions.
type turnover struct {
	began, last   cell.Instant
	gaps          runs // the times between completions
	all, longRuns recentCount
	steady        recentCount // completions outside any backlog
	cycling       bool
	// borderline is set for a cycling operation whose run times straddle the limit of short jobs.
	// Its flows are overdue so often that they could rarely use slots that are held for short jobs.
	borderline bool
}

// noteTurnover records that a job of a flow has finished.
func (s *Scheduler) noteTurnover(op *operation, f *flow, ran time.Duration) {
	t := &op.turnover
	if s.lapsed(t) {
		s.setCycling(op, false, false)
		*t = turnover{last: s.now, began: s.now}
	}
	t.gaps.observe(s.now.Sub(t.last))
	t.last = s.now
	t.all.observe(true)
	t.longRuns.observe(!s.isShort(ran))
	t.steady.observe(f.jobs <= quietJobs || f.burstLeft > 0)

	// Equal jobs finish in waves, which say nothing about the time until the next one.
	lasting := t.all >= turnoverMin && s.now.Sub(t.began) >= op.runs.typical()
	frequent := lasting && t.gaps.typical() <= s.startWithin()
	cycling := frequent && t.longRuns.exceeds(t.all/longRunsPart, t.cycling) &&
		s.cfg.Isolation != IsolationStrict
	borderline := cycling && s.isShort(op.runs.typical()/2) &&
		t.steady.exceeds(t.all/steadyPart, t.borderline)
	s.setCycling(op, cycling, borderline)
}

// recentCount counts the last turnoverMemory or so completions that met a condition.
type recentCount float32

func (c *recentCount) observe(met bool) {
	*c -= *c / turnoverMemory
	if met {
		*c++
	}
}

// exceeds compares with hysteresis, because each change of the result reclassifies every queue.
func (c *recentCount) exceeds(limit recentCount, exceeded bool) bool {
	return *c > limit || exceeded && *c > limit/2
}

func (s *Scheduler) lapsed(t *turnover) bool {
	return s.now.Sub(t.last) > turnoverLapse*s.startWithin()
}

func (s *Scheduler) setCycling(op *operation, cycling, borderline bool) {
	k, t := &s.headroom, &op.turnover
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
		}
	}
	k.stale = true
	s.reclassifyAll(op)
}

// expireTurnovers ends the cycling of operations whose jobs have stopped finishing.
func (s *Scheduler) expireTurnovers() {
	for _, op := range slices.Backward(s.headroom.cycling) {
		if s.lapsed(&op.turnover) {
			s.setCycling(op, false, false)
		}
	}
}

// freedSoon returns how many of the workers' slots cycling operations free within the target wait.
// Those need not be held. For random completions, the estimate is half of the average.
func (s *Scheduler) freedSoon(w workers) int64 {
	freed := 0.0
	for _, op := range s.headroom.cycling {
		if op.sets&s.offers.live&^(w.both|w.one) != 0 {
			continue // other workers may be running them
		}
		t := &op.turnover
		completions := float64(s.startWithin()) / float64(max(1, t.gaps.typical()))
		if !t.borderline { // its short jobs may run in slots that count as free already
			completions *= float64(t.longRuns / t.all)
		}
		freed += completions
	}
	return int64(freed)
}

// isBurst reports whether a backlogged lane's queue may use the slots of quiet tenants.
func (s *Scheduler) isBurst(q *queue) bool {
	f := q.flow
	return q.operation.turnover.cycling && s.headroom.crowding == 0 &&
		f.burstLeft > 0 && f.jobs <= burstSizeFirst+f.burstProven
}

// updateBurst begins or ends the burst of a flow that has just gained a job. Its tenant must have
// finished such a job before, which excludes the first jobs of a newcomer's flood.
func (s *Scheduler) updateBurst(t *tenant, f *flow) {
	switch {
	case f.jobs == quietJobs+1 && t.find(f.operation) != nil:
		f.burstLeft = burstStartsMax
	case f.jobs > burstSizeFirst && f.burstLeft > 0:
		if f.jobs > burstSizeMax {
			f.burstLeft = 0
		}
		s.reclassify(t, f.operation)
	}
}
