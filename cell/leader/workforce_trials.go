package leader

import (
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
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
// and the trial are each limited by trialLimit, which grows with every loss. Only the last trial,
// which can quarantine the job, waits until its worker is empty, so no job is quarantined for a
// crash that it shared. A worker without a peer stays in service for most of that wait.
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
	// A last trial waits idleWaitFactor times its limit for a worker without a peer to become idle.
	// The job then runs without a trial, because it may be harmless. At first, that is 32 minutes, of
	// which the worker takes no new jobs for 20 seconds.
	idleWaitFactor = 16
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
	losses := max(0, suspiciousLosses(j)-suspectAfter)
	if j.Checkpoint().Kind != engine.PayloadNone {
		losses = max(0, suspiciousLosses(j)-lossesTolerated)
	}
	return trialMin << (2 * min(losses, 8))
}

// isLast reports whether a crash in its next trial would quarantine a job.
func (ts *trials) isLast(j *engine.Job) bool {
	crash := engine.Ending{Kind: engine.OutcomeCrash}
	decided := engine.Decide(ts.core.state.Standing(j), crash)
	return !decided.RunsAgain() && !j.Spec.Retry.AtMostOnce()
}

// blockLimit returns how long a suspect may keep other jobs from a worker.
func (ts *trials) blockLimit(s *session, j *engine.Job) time.Duration {
	limit := ts.trialLimit(j)
	if j == nil || !ts.indispensable(s) {
		return limit
	}
	if ts.probations.of(j.Lane.ID.Tenant, j.Spec.Operation).needsTrial() {
		return limit
	}
	return limit / briefTrialParts
}

// indispensable reports whether a trial on a worker would leave other tenants without any.
func (ts *trials) indispensable(s *session) bool {
	runsOneJob := s.offeredSlots <= 1 && !s.shared()
	return !s.private() && !runsOneJob && !ts.sessions.hasPeer(s, 0)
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
	emptying := s.setAside && s.awaitsTrial() && (!s.shared() || c.Poll == nil)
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
			(o.awaitsTrial() || o.onTrial(ts.core.draft.now)) {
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

	needed := s.awaitsTrial() || s.onTrial(ts.core.draft.now)
	s.setAside = needed && (s.setAside || ts.maySetAside(s))
	ts.sessions.countAbsent(s)
	ts.shared.noteSummons(s)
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
