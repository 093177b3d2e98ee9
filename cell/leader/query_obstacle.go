package leader

import (
	"cmp"
	"iter"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// Obstacle is what holds up the oldest waiting job of a lane at this moment.
type Obstacle struct {
	sched.Why

	Job *engine.Job
	// OwnWorkers is set if only its tenant's own workers can run the job.
	OwnWorkers bool
}

// Obstacle returns a lane's obstacle. Unlike [Query.Explain], its cost does not grow with the number
// of workers. Job is nil if the scheduler has no queue for the lane, as under FIFO.
func (q *Query) Obstacle(now cell.Instant, c *Coverage, id cell.Lane) Obstacle {
	head, _ := q.core.sched.Query().LongestHead(id)
	why, waits := q.core.sched.Query().Explain(now, head)
	if !waits {
		return Obstacle{Why: sched.Why{Reason: cause.Turn}}
	}

	o := Obstacle{Why: why, Job: q.core.state.Job(head)}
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
	// SilentSince is the last contact with a silent worker, and 0 for any other.
	SilentSince cell.Instant
}

// Present yields the platform workers, unordered.
func (q *Query) Present(now cell.Instant) iter.Seq[Presence] {
	return func(yield func(Presence) bool) {
		for s := range q.platformSessions(now) {
			p := Presence{Session: s.id.Name, Name: s.worker, Slots: cmp.Or(s.listed, s.slots)}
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
