package leader

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sharing"
)

// When a worker dies, any of its jobs may be the cause. A job that was lost suspectAfter times
// therefore gets a trial: it runs alone on a worker, and only a loss there counts as a crash.
//
// The job is scheduled like any other. If the worker has other jobs, the lease is withheld from it
// and the worker gets nothing else until they have finished. Only [sharing.TrialWorkersMax] workers
// are set aside like that, so that the others stay in service. Further suspects queue on those
// workers, or are deferred on another. The gateways apply that limit to shared workers, because
// only they see the trials of all cells.
//
// Most suspects are innocent, and must not block a worker for the length of a long job. The wait
// and the trial are each limited by trialLimit, which grows with every loss. Only the trial that
// can quarantine the job has no limit, so no job is quarantined for a crash that it shared.
//
// A new worker may be a bad machine, whose death would prove nothing. If there are established
// workers, a trial therefore waits until its worker is one too.
const (
	suspectAfter = 2
	trialMin     = 30 * time.Second
	// briefTrialParts divides the limits on a worker without a peer, where a trial stops everyone.
	// It also shortens a trial beside other jobs, which proves less.
	briefTrialParts = 6
	// lossesTolerated is the number of losses after which a checkpointed job's trials grow.
	// Such a job is long and so is often lost innocently, and it resumes close to any crash.
	lossesTolerated = 10
	// withheldCheck is how often a withheld lease checks that its worker is alive.
	withheldCheck = 2 * time.Second
)

// trials decides where and when suspects run alone.
type trials struct {
	core       *core
	sessions   *sessionTable
	probations *probations
	shared     *sharedWorkers
	leases     *leaseTable
	polls      *pollTable

	tried []*session // sessions with trials or withheld leases, oldest first
}

// suspect reports whether a job that is being granted needs a trial. It does not once its handler
// has returned since its last loss, as when it yields.
func (ts *trials) suspect(id cell.JobID) bool {
	j := ts.core.state.Tried(id)
	return j != nil && suspiciousLosses(j) >= suspectAfter && j.State != engine.Leased &&
		(j.Ran == 0 || j.LastOutcome == engine.OutcomeLoss || j.LastOutcome == engine.OutcomeCrash)
}

// trialLimit returns the longest that a suspect waits for an empty worker, and then runs alone. j
// is nil for a probe that this entry submits.
func (ts *trials) trialLimit(j *engine.Job) time.Duration {
	if j == nil || j.Spec.Retry.AtMostOnce() { // no trial can quarantine it
		return trialMin
	}
	crash := engine.Ending{Kind: engine.OutcomeCrash}
	if !engine.Decide(ts.core.state.Standing(j), crash).RunsAgain() {
		return math.MaxInt64
	}
	losses := max(0, suspiciousLosses(j)-suspectAfter)
	if j.Checkpoint().Kind != engine.PayloadNone {
		losses = max(0, suspiciousLosses(j)-lossesTolerated)
	}
	return trialMin << (2 * min(losses, 8))
}

// blockLimit returns how long a suspect may keep other jobs from a worker.
func (ts *trials) blockLimit(s *session, j *engine.Job) time.Duration {
	limit := ts.trialLimit(j)
	if j == nil || limit == math.MaxInt64 || s.private() || s.offeredSlots <= 1 && !s.shared() {
		return limit
	}

	probe := ts.probations.of(j.Lane.ID.Tenant, j.Spec.Operation).needsTrial()
	if probe || ts.sessions.hasPeer(s, 0) {
		return limit
	}
	return limit / briefTrialParts
}

// suspicionOf says why a job needs a trial.
func suspicionOf(j *engine.Job) string {
	if suspiciousLosses(j) < suspectAfter {
		return "its operation is on probation"
	}
	return fmt.Sprintf("it was lost %d times", j.Lost)
}

// isolated reports whether a call gets no jobs because of a trial. A gateway offers no turn with a
// worker that it is emptying.
func (ts *trials) isolated(c *Call) bool {
	s := c.session
	emptying := len(s.withheld) > 0 && s.setAside && (!s.shared() || c.Poll == nil)
	return emptying || s.onTrial(ts.core.draft.now)
}

// onTrial reports whether a trial keeps other jobs from the worker.
func (s *session) onTrial(now cell.Instant) bool {
	return s.trial != nil && now.Sub(s.trialBegan) < s.trialBlocks
}

// begin starts the trial of a lease, beside some other jobs that have not finished in time.
func (ts *trials) begin(le *lease, others int64) {
	s, j := le.session, ts.core.state.Job(le.job)
	le.suspect = true
	s.trial, s.trialBegan = le, ts.core.draft.now
	s.trialLimit, s.trialBlocks = ts.trialLimit(j), ts.blockLimit(s, j)
	if others > 0 && le.probation == nil {
		s.trialBlocks = s.trialLimit / briefTrialParts
	}
	if s.shared() {
		s.trialLimit = s.trialBlocks // the cell would not notice the arrival of other cells' jobs
	}
	ts.noteTried(s)
}

// hostFor returns the session for the trial of a job that was picked for s, or nil if the job
// runs without one. It prefers an idle worker, and then one that is set aside anyway.
func (ts *trials) hostFor(s *session, it *sched.Item) *session {
	if !ts.suspect(it.ID) && !ts.probations.of(it.Lane.Tenant, it.Operation).needsTrial() {
		return nil
	}
	if s.private() || ts.startsAtOnce(s) {
		return s
	}

	mayTakeAnother := !s.shared() && ts.maySetAside(s)
	hasSpace := func(o *session) bool {
		return o.resembles(s) && ts.sessions.mayAsk(o) && o.freeLeases(false) > 0 &&
			int64(len(o.withheld)) < o.offeredSlots
	}
	for c := ts.polls.platform.first; c != nil && mayTakeAnother; c = c.next {
		if len(c.session.leases) == 0 && !c.gone() && hasSpace(c.session) {
			return c.session
		}
	}
	for _, o := range ts.tried {
		if o.setAside && hasSpace(o) {
			return o
		}
	}
	return s
}

// startsAtOnce reports whether a suspect need not be withheld from a worker.
func (ts *trials) startsAtOnce(s *session) bool {
	return len(s.leases) == 0 && !s.shared() && ts.maySetAside(s) && !ts.sessions.tooNew(s)
}

// resembles reports whether two platform workers run the same jobs.
func (s *session) resembles(other *session) bool {
	return !s.private() && s.offered && s.offer == other.offer && s.classes == other.classes
}

// maySetAside reports whether the limit on workers for trials allows one more like s. A worker with
// one slot always runs its job alone.
func (ts *trials) maySetAside(s *session) bool {
	if s.private() || s.shared() || s.slots <= 1 {
		return true
	}

	var aside, peers int64
	for _, o := range ts.tried {
		if o.setAside && o.resembles(s) && ts.sessions.mayAsk(o) &&
			(len(o.withheld) > 0 || o.onTrial(ts.core.draft.now)) {
			aside++
		}
	}
	if aside == 0 {
		return true
	}
	for _, o := range ts.sessions.byID { // order-free: a count
		if o.resembles(s) && !o.gone(ts.core.draft.now) {
			peers++
		}
	}
	return aside < sharing.TrialWorkersMax(peers)
}

// noteTried sets a worker aside for its suspects, or defers them if too many workers are.
func (ts *trials) noteTried(s *session) {
	if !slices.Contains(ts.tried, s) {
		ts.tried = append(ts.tried, s)
	}

	s.setAside = s.setAside || ts.maySetAside(s)
	ts.sessions.countAbsent(s)
	ts.shared.noteSummons(s)
}

// withhold keeps a new lease from its worker until deliverWithheld hands it over.
func (ts *trials) withhold(le *lease) {
	s := le.session
	le.delivery = deliveryWithheld
	le.suspect = true
	ts.leases.expireAfter(le, withheldCheck)
	s.withheld = append(s.withheld, le)
	ts.noteTried(s)
	ts.sessions.fit(s)
}

// queued returns the number of suspects that wait behind the session's next one. Each gets a slot
// of its own, because it would otherwise keep a real one idle.
func (s *session) queued() int64 { return int64(max(0, len(s.withheld)-1)) }

// deliverWithheld starts the trials whose workers are ready, and returns workers to service.
func (ts *trials) deliverWithheld() {
	before := len(ts.tried)
	ts.tried = slices.DeleteFunc(ts.tried, func(s *session) bool {
		if len(s.withheld) > 0 || s.onTrial(ts.core.draft.now) {
			return false
		}
		s.setAside = false
		ts.sessions.countAbsent(s)
		return true
	})

	for _, s := range ts.tried {
		if !s.setAside && len(ts.tried) < before {
			ts.noteTried(s)
		}
		if len(s.withheld) > 0 && s.poll != nil && !s.poll.gone() && !s.onTrial(ts.core.draft.now) {
			ts.deliver(s.withheld[0], s.poll)
		}
	}
}

// deliver hands a withheld lease to its worker's poll if the worker is empty, or the job has waited
// for long enough. A job whose worker was never set aside then runs without a trial.
func (ts *trials) deliver(le *lease, c *Call) {
	s := le.session
	if le.frozen() || le.token.Attempt == 0 || ts.sessions.tooNew(s) {
		return
	}

	others, alone := int64(len(s.leases)-len(s.withheld)), s.setAside
	if t := c.Poll.Turn; t != nil {
		others, alone = others+t.Away, t.Exclusive
	}
	if others >= s.offeredSlots {
		return
	}
	j := ts.core.state.Job(le.job)
	waitMax := ts.blockLimit(s, j)
	if (others > 0 || !alone) && le.elapsed(ts.core.draft.now) < waitMax {
		return
	}

	ts.leases.unwithhold(le)
	le.channel, le.sequence, le.clock.from = engine.ChannelLease, c.Poll.Sequence, ts.core.draft.now
	ts.leases.extend(le)

	// The only worker is not blocked again for each suspect that cannot have it to itself anyway.
	spared := waitMax < ts.trialLimit(j) && ts.core.draft.now.Sub(s.trialBegan) < ts.trialLimit(j)
	s.trial = nil
	if alone && (others == 0 || !spared) {
		ts.begin(le, others)
	}
	c.Poll.Leases = append(c.Poll.Leases, ts.leases.leasedOf(le, j))
	ts.polls.close(c)
}

// sessionTrials is a session's part in the trials of suspects.
type sessionTrials struct {
	withheld    []*lease // oldest first
	trial       *lease   // the suspect, until the session is given another job
	trialBegan  cell.Instant
	trialLimit  time.Duration
	trialBlocks time.Duration // how long the trial keeps other jobs out
	setAside    bool          // it takes no jobs but its suspects
}
