package sched

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Waits are measured with running sums, so that no event touches the jobs that wait. A pool adds
// each step of the clock to one part. Gates hang below it: an organization's, a lane's, a queue's,
// a strand's. Each shows its parent's sums, but while it is closed it books the time that ranks
// behind its reason to that reason. A job notes what its gate shows, and the grant subtracts.

// scope says whose leases are in the way of a pool's jobs.
type scope uint8

const (
	scopeWorkers scope = iota // those on the pool's workers, while others have room
	scopeCell                 // all, while the class is below its nominal
	scopeClass                // the class's
	scopes
)

// waitSlots is where sums keep the time in which slots were used, until it is divided.
const waitSlots = cell.WaitOwnJobs

// unblocked is the reason of a gate that is open.
const unblocked = cell.WaitUnknown

// sums is a reading of a gate. Only differences mean anything, so the numbers may wrap around.
type sums struct {
	at   cell.Instant
	time [waitSlots + 1]time.Duration
	// The rest counts while slots are used or held back: microseconds by scope, and the
	// slot-microseconds of the leases in the way. Columns leave out what is reserved.
	scoped             [scopes]int64
	all, own, reserved int64
	columns            [columnCount]int64
}

// add adds an earlier reading, or with a sign of -1 subtracts it. A column that has changed hands
// since then began again at zero, in every gate.
func (x *sums) add(o *sums, sign int64, columns *[columnCount]column) {
	for i := range o.time {
		x.time[i] += time.Duration(sign) * o.time[i]
	}
	for i := range o.scoped {
		x.scoped[i] += sign * o.scoped[i]
	}
	x.all += sign * o.all
	x.own += sign * o.own
	x.reserved += sign * o.reserved
	for i := range o.columns {
		if o.at >= columns[i].since {
			x.columns[i] += sign * o.columns[i]
		}
	}
}

// shorten takes a time out of the parts, the largest first.
func (x *sums) shorten(by time.Duration) {
	for range x.time {
		largest := &x.time[slices.Index(x.time[:], slices.Max(x.time[:]))]
		taken := min(by, *largest)
		*largest -= taken
		if by -= taken; by == 0 {
			return
		}
	}
}

// gate shows a linear function of its parent's sums, plus a base that keeps the result continuous
// whenever the function or the parent changes.
type gate struct {
	parent *gate // nil for a pool's
	base   sums
	reason cell.WaitPart
	own    [scopes]leaseCount // of a lane's gate: its tenant's leases
	pool   *pool
	// organization is set in an organization's gate.
	organization cell.OrganizationID
	users        int32 // the gates or queues below, where it is shared
	latest       *mark
}

// mark is a reading that all jobs share which came to a gate at the same instant, or nearly so
// into a long queue: it takes twice the memory of a job.
type mark struct {
	sums sums
	gate *gate
	jobs int32
}

// read sets x to what a gate shows now.
func (s *Scheduler) read(g *gate, x *sums) {
	if g.parent == nil {
		*x = g.base
		x.at = s.now
		return
	}
	s.read(g.parent, x)
	if g.reason == unblocked {
		for i, n := range g.own {
			x.own += x.scoped[i] * int64(n.all)
			x.reserved -= x.scoped[i] * int64(n.reserved)
		}
	} else {
		for p := g.reason + 1; p <= waitSlots; p++ {
			x.time[g.reason] += x.time[p]
			x.time[p] = 0
		}
		*x = sums{at: x.at, time: x.time}
	}
	x.add(&g.base, 1, &s.watch.columns)
}

// alter changes how a gate counts from now on, and leaves what it shows as it is.
func (s *Scheduler) alter(g *gate, change func()) {
	var before, after sums
	s.read(g, &before)
	change()
	g.base = sums{}
	s.read(g, &after)
	before.add(&after, -1, &s.watch.columns)
	g.base = before
}

func (s *Scheduler) setReason(g *gate, reason cell.WaitPart) {
	if g.reason != reason {
		s.alter(g, func() { g.reason = reason })
	}
}

// newGate returns an open gate that shows what its parent does, so that jobs which have read the
// parent can go on with it.
func (s *Scheduler) newGate(parent *gate) *gate {
	g := s.spareGates.get()
	g.parent, g.pool = parent, parent.pool
	return g
}

func (s *Scheduler) freeGate(g *gate) {
	if g != nil {
		*g = gate{}
		s.spareGates.put(g)
	}
}

// A job that comes behind many others shares a mark of up to markAgeMax ago with a sixteenth of
// them at most. Its wait stays exact; how that is divided may be off by the mark's age.
const (
	markAgeMax   = time.Second
	markQueueMin = 64
	markPart     = 16
)

// markAt returns a reading of a gate for one more job, which waits behind so many.
func (s *Scheduler) markAt(g *gate, behind int) *mark {
	m := g.latest
	shared := m != nil && m.gate == g && (m.sums.at == s.now ||
		behind >= markQueueMin && int(m.jobs) < behind/markPart && s.now.Sub(m.sums.at) <= markAgeMax)
	if !shared {
		m = s.spareMarks.get()
		s.read(g, &m.sums)
		m.gate, g.latest = g, m
	}
	m.jobs++
	return m
}

// unmark lets go of a job's reading, if it has one.
func (s *Scheduler) unmark(j *job) {
	m := j.mark
	if m == nil {
		return
	}
	j.mark = nil
	if m.jobs--; m.jobs == 0 {
		m.gate = nil
		s.spareMarks.put(m)
	}
}
