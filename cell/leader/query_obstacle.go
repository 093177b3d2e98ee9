package leader

import (
	"cmp"
	"iter"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/sched"
)

// Obstacle is what holds up some late jobs of a lane at this moment.
type Obstacle struct {
	sched.Why

	Job    *engine.Job // the first of them; nil if the scheduler has no queue for the lane
	Jobs   int64
	Waited time.Duration // by Job
	// OwnWorkers is set if only its tenant's own workers can run the job.
	OwnWorkers bool
}

// Obstacles divides a lane's overdue jobs among their obstacles, that of the oldest job first. Jobs
// of one operation share an obstacle, unless only some wait for keys. Each such set gets a part in
// proportion to its size. Unlike [Query.Explain], it does not visit every worker.
func (q *Query) Obstacles(now cell.Instant, c *Coverage, s *measure.Standing) (all []Obstacle) {
	heads := q.core.sched.Query().LateHeads(s.Lane, s.Objective.Within)
	if len(heads) == 0 {
		heads = []sched.Head{{Jobs: 1}}
	}
	heads[0].Waited = s.Oldest

	var waiting int64
	for _, head := range heads {
		waiting += head.Jobs
	}

	for left := s.Overdue; left > 0; heads = heads[1:] {
		o := q.obstacle(now, c, s.Lane, heads[0].Job)
		o.Jobs, o.Waited = max(1, left*heads[0].Jobs/waiting), heads[0].Waited
		if heads[0].SeveralKeys {
			o.Key = ""
		}
		left -= o.Jobs
		waiting -= heads[0].Jobs
		all = append(all, o)
	}
	return all
}

func (q *Query) obstacle(now cell.Instant, c *Coverage, id cell.Lane, head cell.JobID) Obstacle {
	why, waits := q.core.sched.Query().Explain(now, head)
	o := Obstacle{Why: why, Job: q.core.state.Job(head)}
	if !waits || o.Job == nil {
		return Obstacle{}
	}

	if o.Reason == cause.NoWorker && c.hasOwnWorker(id, o.Job.Spec.Operation) {
		o.OwnWorkers = true
		q.explainPrivate(&Explanation{Job: o.Job}, &o.Why, now)
	}
	if p := q.probations.of(id.Tenant, o.Job.Spec.Operation); p != nil && p.active &&
		o.Reason == cause.Throttled {
		o.Reason = cause.Probation
	}
	return o
}

// OperationSlots returns the slots of the workers that offer an operation, and how many are in use.
// restricted is set if there are other workers too.
func (q *Query) OperationSlots(
	now cell.Instant, operation cell.Operation,
) (used, slots int64, restricted bool) {
	var shared uint64
	for s := range q.platformSessions(now) {
		switch {
		case s.silent(now):
		case !cell.Offers(s.operations, operation):
			restricted = true
		default:
			slots += s.slots
			used += min(s.running(), s.slots)
			if s.shared() {
				shared |= 1 << s.offer
			}
		}
	}
	return min(slots, used+q.awayIn(shared)), slots, restricted
}

// Presence is a platform worker that is connected, or that holds jobs and has fallen silent.
type Presence struct {
	Session, Name string
	Slots         int64
	Operations    []cell.Operation // sorted
	// SilentSince is the last contact with a silent worker, and 0 for any other.
	SilentSince cell.Instant
}

// Present yields the platform workers, unordered.
func (q *Query) Present(now cell.Instant) iter.Seq[Presence] {
	return func(yield func(Presence) bool) {
		for s := range q.platformSessions(now) {
			if s.unheard(now) {
				continue
			}

			p := Presence{
				Session: s.id.Name, Name: s.worker,
				Slots: cmp.Or(s.listed, s.slots), Operations: s.operations,
			}
			if len(s.leases) > len(s.withheld) && s.silent(now) {
				p.SilentSince = s.seen
			}
			if !yield(p) {
				return
			}
		}
	}
}

// platformSessions yields the sessions that serve this cell and have not exited, unordered.
func (q *Query) platformSessions(now cell.Instant) iter.Seq[*session] {
	return func(yield func(*session) bool) {
		for _, s := range q.sessions.byID { // order-free: documented as unordered
			foreign := s.pulse.followsMove && !s.polled
			if !s.private() && !foreign && !s.gone(now) && !yield(s) {
				return
			}
		}
	}
}
