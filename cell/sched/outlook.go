package sched

import (
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// pace is how fast a queue's jobs have started. A queue exists only while jobs wait in it, so this
// is what it gets and not what it asks for.
type pace struct {
	since  cell.Instant // 0 before the first start
	starts int32        // after since
}

const (
	// A pace counts once it rests on paceStartsMin starts and on paceTimeMin.
	paceStartsMin = 4
	paceTimeMin   = time.Second
	// paceMemory is about how far back it looks, if enough jobs started in that time.
	paceMemory = 20 * time.Second

	// Outlook looks at outlookQueues queues of a lane, and at outlookSamples jobs of each.
	outlookQueues  = 16
	outlookSamples = 16
)

func (p *pace) start(now cell.Instant) {
	if p.since == 0 {
		p.since = now
		return
	}
	if p.starts++; p.starts >= 4*paceStartsMin && now.Sub(p.since) > paceMemory {
		p.since, p.starts = p.since.Add(now.Sub(p.since)/2), p.starts/2
	}
}

// rate returns starts per second, 0 when too little is known.
func (p *pace) rate(now cell.Instant) float64 {
	if p.starts < paceStartsMin || now.Sub(p.since) < paceTimeMin {
		return 0
	}
	return float64(p.starts) / now.Sub(p.since).Seconds()
}

// Outlook is how long a new job would wait if its lane went on as it has lately.
type Outlook struct {
	Wait  time.Duration
	Ahead int64   // about how many jobs it waits for
	Rate  float64 // at which those start, per second
}

// Outlook judges a job with a deadline before it is added. It errs towards a short wait, and
// returns the zero value where the past says nothing: few jobs have started, the lane is paused, or
// no worker offers the operation. Its work does not grow with what waits.
func (s *Scheduler) Outlook(it Item) Outlook {
	t, op, class := s.tenantOf(it.Lane.Tenant), s.offers.operations[it.Operation], it.Lane.Class
	if t == nil || op == nil {
		return Outlook{}
	}
	l := t.lanes[class.Index()]
	if it.Sidelined {
		l = s.sideline.of(t, class.Index())
	}
	if l == nil {
		return Outlook{}
	}
	sets := op.sets & s.offers.live & s.offers.of(l.hand())
	j := job{
		ID: it.ID, Seq: it.Seq, Created: it.Created, Priority: it.Priority,
		extras: &extras{deadline: it.Deadline},
	}
	var worst Outlook
	for _, q := range l.queues[:min(len(l.queues), outlookQueues)] {
		rate := q.pace.rate(s.now)
		if rate == 0 || q.paused || sets == 0 || sets&^q.operation.sets != 0 {
			continue // a worker that does not run this queue lets the job pass it
		}
		ahead := q.bare.aheadOf(&j)
		if len(it.Keys) == 1 {
			ahead += q.keyed[keySet{t.keys[it.Keys[0].Key]}].aheadOf(&j)
		}
		wait := time.Duration(min(float64(ahead)/rate*float64(time.Second), math.MaxInt64/2))
		if wait > worst.Wait {
			worst = Outlook{Wait: wait, Ahead: ahead, Rate: rate}
		}
	}
	return worst
}

// aheadOf estimates how many jobs of a strand, which may be nil, will start before j. Those that
// may wait less than half as long as j are left out: they expire before they make it late.
func (st *strand) aheadOf(j *job) int64 {
	if st == nil || st.jobs.len() == 0 {
		return 0
	}
	n, ahead := st.jobs.len(), 0
	samples := min(n, outlookSamples)
	for i := range samples {
		o := st.jobs.at((2*i + 1) * n / (2 * samples))
		if o.before(j) && o.due().Sub(o.Created) >= j.due().Sub(j.Created)/2 {
			ahead++
		}
	}
	return int64(n*ahead/samples + st.shelf.ahead(j)) // shelved jobs have no deadline
}
