package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// length is how long jobs of an operation run. Each of the first two is a tier of its own, with a
// bound on how long they wait.
type length uint8

const (
	quick length = iota // at most twice the first tier's Bulkhead.StartWithin
	brief               // at most twice the second's
	long                // longer, or nobody knows
)

// tiers is how many lengths are short.
const tiers = int(long)

// startWithin returns a tier's bound, 0 where it is off.
func (s *Scheduler) startWithin(tier int) time.Duration {
	if b := &s.cfg.Bulkheads[tier]; b.LendAfter > 0 && s.everybody == nil {
		return b.StartWithin
	}
	return 0
}

// keeps reports whether any tier is on.
func (s *Scheduler) keeps() bool { return s.startWithin(0) > 0 || s.startWithin(1) > 0 }

// lengthOf returns the length of jobs that run for so long.
func (s *Scheduler) lengthOf(ran time.Duration) length {
	for tier := range tiers {
		if within := s.startWithin(tier); within > 0 && ran <= 2*within {
			return length(tier)
		}
	}
	return long
}

// runs is how long jobs of an operation ran of late: sums over the latest runsMemory or so, in
// seconds.
type runs struct{ sum, squares float32 }

// runsMemory is how many jobs the sums are about: enough to notice that one in twenty takes a
// hundred times as long.
const runsMemory = 256

// observe takes in how long another job ran.
func (r *runs) observe(ran time.Duration) {
	t := float32(max(ran, time.Microsecond).Seconds())
	r.sum += t - r.sum/runsMemory
	r.squares += t*t - r.squares/runsMemory
}

// typical is how long the job runs that a slot is found with at a random moment: each job counts by
// its own time. The mean would call jobs short that hold their slots for long now and then.
func (r runs) typical() time.Duration {
	return time.Duration(float64(r.squares) / float64(r.sum) * float64(time.Second))
}

// ownRunsMin is how many of its own jobs tell how long a tenant's run; before that everybody's of
// the operation do.
const ownRunsMin = 16

// typical returns how long a tenant's jobs of an operation run; false when nobody knows. What jobs
// declare does not count.
func (s *Scheduler) typical(t *tenant, op *operation) (time.Duration, bool) {
	e := t.find(op.name)
	switch {
	case e != nil && e.runs.sum > 0 && e.cost().Samples >= ownRunsMin:
		return e.runs.typical(), true
	case op.runs.sum > 0:
		return op.runs.typical(), true
	case e != nil && e.runs.sum > 0:
		return e.runs.typical(), true
	}
	return 0, false
}

// judge returns the length of a tenant's jobs of an operation: as long as one runs that has turned
// out long, they all are.
func (s *Scheduler) judge(t *tenant, op *operation) length {
	if !s.keeps() {
		return quick // which says nothing then
	}
	l := long
	if ran, known := s.typical(t, op); known {
		l = s.lengthOf(ran)
	}
	if len(s.keep.slow) > 0 {
		for tier, n := range s.keep.slow[slowID{t, op.name}] {
			if n > 0 {
				l = max(l, length(tier+1))
			}
		}
	}
	return l
}

// slowID names a tenant's jobs of an operation.
type slowID struct {
	tenant    *tenant
	operation cell.Operation
}

// Ran takes in how long the attempt ran that a lease was for; call it before Drop. It does nothing
// when the job is not held, or privately.
func (s *Scheduler) Ran(id cell.JobID, ran time.Duration) {
	le := s.leaseOf(id)
	if le == nil || le.private || !s.keeps() {
		return
	}
	j := le.job
	t := j.owner
	s.learn(t, j.operation.name, t.estimate(j.operation.name))
	t.estimates[0].runs.observe(ran)
	op := s.offers.present(j.operation)
	if op == nil {
		return
	}
	was, first := op.length, op.runs.sum == 0
	op.runs.observe(ran)
	if op.length = s.lengthOf(op.runs.typical()); first || op.length != was {
		if op.unjudged == 0 {
			s.keep.judging.push(op)
		}
		op.unjudged = len(op.queues)
	}
	s.rejudge(t, j.operation.name)
	if l := s.judge(t, op); !j.counted && l < long {
		s.came(j, op, l) // when it came nobody knew that it was short
	}
}

// rejudge looks again at how long a tenant's jobs of an operation run.
func (s *Scheduler) rejudge(t *tenant, name cell.Operation) {
	op := s.offers.operations[name]
	for _, l := range t.lanes {
		if l == nil || op == nil {
			continue
		}
		for q := l.queue(op); q != nil; q = q.sibling {
			s.setLength(q, s.judge(t, op))
		}
	}
}

// setLength makes a queue's jobs of a length, and its lane wait among the short where they are.
func (s *Scheduler) setLength(q *queue, l length) {
	if q.length == l {
		return
	}
	q.length = l
	for sets := q.lane.active & q.sets; sets != 0; sets &= sets - 1 {
		s.refresh(q.lane, first(sets))
	}
}

// growOrder is the order in which leases turn out longer than was known.
type growOrder struct{}

func (growOrder) Before(a, b *lease) bool {
	return a.grows < b.grows || a.grows == b.grows && compareAge(a.job, b.job) < 0
}
func (growOrder) Index(le *lease) *int32 { return &le.growsAt }

// measure notes of what length a lease is when it is made.
func (s *Scheduler) measure(le *lease, l length) {
	le.length, le.known = l, l
	s.schedule(le)
}

// schedule notes when a lease will have run for longer than is known of it.
func (s *Scheduler) schedule(le *lease) {
	if s.keeps() && le.length < long {
		le.grows = le.granted.Add(2*s.startWithin(int(le.length)) + 1)
		s.leases.growing.Push(le)
	}
}

// grow takes in which leases have run for longer than was known.
func (s *Scheduler) grow() {
	for {
		le := s.leases.growing.First()
		if le == nil || le.grows > s.now {
			return
		}
		s.leases.growing.Remove(le)
		s.weigh(le, -1)
		id := slowID{le.job.owner, le.job.operation.name}
		n := s.keep.slow[id]
		for is := max(le.length+1, s.lengthOf(s.now.Sub(le.granted))); le.length < is; le.length++ {
			n[le.length]++
		}
		s.keep.slow[id] = n
		s.weigh(le, 1)
		s.schedule(le)
		s.rejudge(le.job.owner, le.job.operation.name)
	}
}

// shrink takes in that a lease ends: whatever it turned out to be says nothing any more.
func (s *Scheduler) shrink(le *lease) {
	if le.private || !s.keeps() {
		return
	}
	if le.length < long {
		s.leases.growing.Remove(le)
	}
	if le.length == le.known {
		return
	}
	id := slowID{le.job.owner, le.job.operation.name}
	n := s.keep.slow[id]
	for l := le.known; l < le.length; l++ {
		n[l]--
	}
	if s.keep.slow[id] = n; n == [tiers]int32{} {
		delete(s.keep.slow, id)
	}
	s.rejudge(le.job.owner, le.job.operation.name)
}
