package leader

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// leaseTable holds the leases, indexed by job and by expiry. It keeps their sessions and the
// scheduler in step with them. The facts that end attempts are left to [outcomes].
type leaseTable struct {
	core       *core
	sessions   *sessionTable
	probations *probations

	byJob        map[cell.JobID]*lease
	heap         cell.Heap[*lease, byExpiry]
	liveLogBytes int // of all running attempts; see holdLog

	proven map[cell.Operation]bool // see noteProven
}

func (lt *leaseTable) len() int                 { return len(lt.heap) }
func (lt *leaseTable) get(id cell.JobID) *lease { return lt.byJob[id] }
func (lt *leaseTable) fix(le *lease)            { lt.heap.Fix(le) }
func (lt *leaseTable) first() *lease            { return lt.heap[0] }

func (lt *leaseTable) add(le *lease) {
	if lt.byJob[le.job] != nil {
		panic("leader: a second lease of " + le.job.String())
	}
	lt.byJob[le.job] = le
	lt.heap.Push(le)
}

func (lt *leaseTable) remove(le *lease) {
	delete(lt.byJob, le.job)
	lt.heap.Remove(le)
}

// due returns when the first lease expires, 0 for never.
func (lt *leaseTable) due() cell.Instant {
	if len(lt.heap) == 0 || lt.heap[0].expires == never {
		return 0
	}
	return lt.heap[0].expires
}

// never is the expiry of a frozen lease.
const never cell.Instant = math.MaxInt64

// graceAll gives every lease its full duration from now.
func (lt *leaseTable) graceAll(now cell.Instant) {
	for _, le := range lt.heap {
		if !le.undelivered() && !le.frozen() {
			le.expires = max(le.expires, now.Add(le.duration))
		}
	}
	lt.heap.Rebuild()
}

type byExpiry struct{}

func (byExpiry) Index(le *lease) *int32  { return &le.index }
func (byExpiry) Before(a, b *lease) bool { return a.expires < b.expires }

// adopt takes over a lease from the state and renews it in full. Until the session polls, which
// takes long if its jobs are long, it is assumed to have as many slots as leases. Otherwise its
// leases would count against other workers' slots and leave those idle.
func (lt *leaseTable) adopt(j *engine.Job, now cell.Instant) {
	id := SessionID{Name: j.Lease.Session}
	if j.Lease.Private {
		id.Tenant = j.Lane.ID.Tenant
	}
	s := lt.sessions.byID[id]
	if s == nil {
		s = &session{id: id, worker: j.Lease.Worker, duration: j.Lease.Duration, seen: now}
		lt.sessions.enter(s)
	}
	s.born = min(s.born, j.LeasedAt)
	s.expectPulse(now)

	// The response to the session's last call may have been lost. Repeating the call redelivers it.
	if j.Lease.Channel != engine.ChannelReport {
		s.pollSeq = max(s.pollSeq, j.Lease.Sequence)
	} else if !s.shared() { // a shared worker numbers its reports to each cell separately
		s.reportSeq = max(s.reportSeq, j.Lease.Sequence)
	}
	le := &lease{
		job: j.ID, laneState: lt.core.laneState(j.Lane.ID), session: s, token: j.Lease.Token,
		channel: j.Lease.Channel, sequence: j.Lease.Sequence,
		private: j.Lease.Private, charged: j.Lease.Charged, granted: min(now, j.LeasedAt),
		duration: j.Lease.Duration, operation: j.Spec.Operation,
		expires: now.Add(j.Lease.Duration),
	}
	if j.Lane.Mode == cell.ModeFenced {
		le.state = leaseFrozen
		le.expires = never
	}
	le.adopted = lt.chargedSince(le, now)
	le.mayHaveRun = true
	le.clock.from = now // it may have been prefetched until now
	lt.hold(le)
	le.measureAdopted(now)
	if !s.polled {
		lt.sessions.resize(s, max(s.slots, int64(len(s.leases))), 0)
	}
	lt.core.sched.AddLease(sched.Lease{
		Job: j.ID, Lane: j.Lane.ID, Operation: j.Spec.Operation, Seq: j.Seq, Private: le.private,
		Tier: tree.Tier(j.Lease.Tier), Charged: le.charged, Granted: le.adopted,
		Scheduling: lt.core.itemOf(j).Scheduling, Units: j.Metering().Units,
	})
	if s.offered { // otherwise its first poll does this
		lt.core.sched.Adopt(j.ID, s.offer, s.classes)
		lt.sessions.spare(le)
	}
}

func (lt *leaseTable) hold(le *lease) {
	lt.add(le)
	s := le.session
	le.at = len(s.leases)
	s.leases = append(s.leases, le)
	lt.sessions.countAbsent(s)
	if s.polled && s.running() > s.slots {
		s.waiting = append(s.waiting, le)
	} else {
		le.takeSlot(max(1, le.granted))
	}
}

// end removes a lease and frees its capacity.
func (lt *leaseTable) end(le *lease) {
	lt.remove(le)
	lt.unwithhold(le)
	lt.probations.endProbe(le)
	lt.holdLog(le, nil)
	s := le.session
	if s.trial == le {
		s.trial = nil
	}

	last := s.leases[len(s.leases)-1]
	s.leases[le.at], last.at = last, le.at
	s.leases[len(s.leases)-1] = nil
	s.leases = s.leases[:len(s.leases)-1]
	if le.revoked() {
		s.revoked--
	}
	if le.began == 0 {
		s.waiting = slices.DeleteFunc(s.waiting, func(w *lease) bool { return w == le })
	}

	le.leaveSlot(lt.core.draft.now)
	if le.lingering() {
		s.lingering--
		lt.sessions.resizeOffered(s)
	}

	if le.overstaying() {
		s.overstaying--
		lt.sessions.resizeOffered(s)
	}

	s.start(lt.core.draft.now)
	lt.sessions.setAsking(s, !s.stoppedAsking && lt.core.draft.now.Sub(s.seen) <= goneAfter)
	if !lt.core.sched.Drop(le.job) {
		panic("leader: a lease of " + le.job.String() + " that the scheduler does not know")
	}
}

// extend renews a lease for its full duration, unless it is frozen.
func (lt *leaseTable) extend(le *lease) {
	le.noteDelivery(deliverySent)
	if !le.frozen() {
		lt.expireAfter(le, le.duration)
	}
}

// expireAfter makes a lease expire after d, or when its attempt times out.
func (lt *leaseTable) expireAfter(le *lease, d time.Duration) {
	le.expires = min(lt.core.draft.now.Add(d), cmp.Or(le.clock.failsAt, never))
	lt.fix(le)
}

// revoke marks a lease that the cell has ended. It keeps its capacity until the worker is known to
// have stopped.
func (lt *leaseTable) revoke(le *lease) {
	if !le.revoked() {
		le.state = leaseStopping
		le.clock.failsAt = 0
		lt.startStopClock(le)
		lt.unwithhold(le)
		le.session.revoked++
		lt.core.sched.Stop(le.job)
	}
}

// grace renews a lease for its full duration, or for at most repeatGrace if it is undelivered.
func (lt *leaseTable) grace(le *lease, now cell.Instant) {
	d := le.duration
	if le.undelivered() {
		d = min(d, repeatGrace)
	}
	le.expires = now.Add(d)
	lt.fix(le)
}

// cancel revokes the lease of a cancelled job, if it has one, and returns the attempt's charge.
func (lt *leaseTable) cancel(id cell.JobID) cell.Cost {
	le := lt.get(id)
	if le == nil || le.revoked() {
		return 0
	}

	charged := lt.settle(le, le.ran(lt.core.draft.now))
	lt.revoke(le)
	return charged
}

// withdraw undoes the leader's early work for a job that turned out not to be ready: its queue
// entry in the scheduler, or its grant in an entry in flight.
func (lt *leaseTable) withdraw(id cell.JobID) {
	if lt.core.sched.Remove(id) {
		return
	}
	if le := lt.get(id); le != nil && le.token.Attempt == 0 {
		lt.setTotalCharge(le, 0)
		lt.end(le)
		le.state = leaseVoid
	}
}

// ofLane returns the leases of a lane, in the order of their jobs.
func (lt *leaseTable) ofLane(lane *laneState) []*lease {
	var leases []*lease
	for _, le := range lt.heap {
		if le.laneState == lane {
			leases = append(leases, le)
		}
	}
	slices.SortFunc(leases, func(x, y *lease) int { return slices.Compare(x.job[:], y.job[:]) })
	return leases
}
