package worker

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// The limits of one Report. An outcome has at most 64 KiB, so reportBytesMax keeps a Report well
// below the gateway's request size limit.
const (
	reportOutcomesMax   = 500
	reportExtensionsMax = 500
	reportBytesMax      = 1 << 20
	// reportShareMin is the largest number of outcomes that is never split across calls.
	reportShareMin = 64
)

// askMax is the most jobs that the cell lets one call ask for.
const askMax = 1_000

// leaseKey names a lease.
type leaseKey struct{ job, token string }

// leaseRef is implemented by the messages that name a lease.
type leaseRef interface {
	GetJobId() string
	GetToken() string
}

func keyOf(r leaseRef) leaseKey { return leaseKey{r.GetJobId(), r.GetToken()} }

// phase is the state of a held lease.
type phase uint8

const (
	phaseQueued   phase = iota // waits for a slot
	phaseStarting              // has a slot, and waits for the cell to confirm its start
	phaseRunning               // a handler has it
	phaseEnded                 // its outcome waits for a Report, or is in one
)

// attempt is one lease that the worker holds.
type attempt struct {
	lease    *pb.JobLease
	entry    string // of the worker's offer: the lease's operation, or a prefix of it
	key      leaseKey
	pipeline *pipeline     // to the cell that granted it
	duration time.Duration // how long an extension lasts
	expires  time.Time     // when the lease ends unless it is extended
	phase    phase
	granted  time.Time
	started  time.Time
	cancel   context.CancelCauseFunc // of the running handler
	revoked  bool                    // the cell took it back: it is reported as released
	overdue  bool                    // it was not extended in time
	report   report                  // once it ended
	progress progress
	usage    atomic.Pointer[usage] // set when its handler starts

	checkpoints checkpoints
	log         taskLog
	goroutine   string    // that runs the handler; see goroutineName
	stuck       bool      // it was reported as failed, but its handler has not returned
	revokedAt   time.Time // set by watchCancelled if its handler is running
	lingers     bool      // its handler has ignored the revocation for cancelGrace
	defiant     bool      // and for Config.TimeoutGrace, so that it counts as stuck

	decided    chan struct{} // closed when it leaves phaseStarting
	unanswered chan struct{} // capacity 1: a request to start has brought no decision

	endedAt time.Time // zero unless its outcome can stall
	stalled bool      // its outcome is overdue, and it no longer takes a slot

	stallWake chan struct{} // capacity 1: it has stalled; nil unless its failure hook waits
	answered  chan struct{} // closed when its Report ends; nil unless its failure hook waits
	jobFailed bool          // the cell's answer, set before answered is closed
}

// report is an outcome in its wire form.
type report struct {
	verdict Verdict
	outcome *pb.Outcome
	bytes   int   // about its size
	cause   error // the handler's, for the log; may be nil
}

func reportOf(lease *pb.JobLease, o Outcome) report {
	const fixed = 128
	bytes := fixed + len(o.Error) + len(o.Result.Body()) + len(o.Checkpoint.Body()) +
		len(o.Log.Text) + len(o.ResultError)
	return report{verdict: o.Verdict, outcome: o.proto(lease), bytes: bytes}
}

// ledger tracks the leases that a worker holds and decides which call to make next. It does no I/O,
// and session.mu guards it.
type ledger struct {
	capacity int // slots + prefetch
	held     map[leaseKey]*attempt
	queue    []*attempt // not started, in the order of their grants; revoked ones are skipped
	stalled  int        // held leases that do not count against the capacity

	visit *visit      // the current one
	home  *pipeline   // the current visit's only pipeline; nil if the visit is shared
	due   []*pipeline // those with new outcomes

	running   int
	runningOf map[string]int // by tenant
	lingering int            // running handlers that ignore their cancellation
	stuck     []*attempt     // their handlers occupy slots but no longer count as running
	draining  bool
	leasing   bool // a Lease is under way
	parked    bool // a shared Lease had no free slot, and none has been freed since
	leaving   bool // the drain waits for the Lease that announces it

	shortJobsOwed int // before the worker prefetches again; see releaseOverdue

	entries []string           // the operations and prefixes that have handlers, sorted
	outages map[string]*outage // by entry
	stale   bool               // the offered operations changed since the last Lease

	partialOutages map[string]*outage // by operation, for those that a prefix offers
	excluded       []string           // those of them that the offer leaves out
	proven         map[string]bool    // the operations of prefixes that have run here
	unableJobs     map[string]bool    // the jobs of prefixes that were unable to run here
}

func newLedger(capacity int, first *visit) ledger {
	l := ledger{capacity: capacity, held: make(map[leaseKey]*attempt, capacity)}
	l.runningOf = map[string]int{}
	l.outages, l.partialOutages = map[string]*outage{}, map[string]*outage{}
	l.proven, l.unableJobs = map[string]bool{}, map[string]bool{}
	l.enter(first)
	return l
}

// counted returns how many leases count against the capacity. A finished attempt counts until it is
// reported or stalls.
func (l *ledger) counted() int { return len(l.held) - l.stalled }

// room returns how many more leases may be held.
func (l *ledger) room() int { return max(0, l.capacity-l.counted()) }

func (l *ledger) hold(a *attempt) {
	l.held[a.key] = a
	a.pipeline.visit.counted++
}

func (l *ledger) forget(a *attempt) {
	delete(l.held, a.key)
	if a.stalled {
		a.stalled = false
		l.stalled--
	} else {
		l.uncount(a)
	}
}

func (l *ledger) uncount(a *attempt) {
	a.pipeline.visit.counted--
	l.parked = false
}

// leaseSize returns how many jobs a Lease should request.
func (l *ledger) leaseSize() int {
	if l.degraded() { // the cell may believe that a cancelled handler's slot is free
		return min(max(1, l.room()), askMax)
	}
	return min(l.capacity, askMax)
}

// jobsToRequest returns how many jobs a Report of n outcomes should request from the home cell:
// the capacity that is free once it and the Reports in flight are answered.
func (l *ledger) jobsToRequest(n int) int {
	if l.draining || l.stale { // the cell would hand out what the last Lease offered
		return 0
	}
	held := l.counted() - n - l.home.reports.outcomes + l.home.reports.credit
	return min(max(0, l.capacity-held), askMax)
}

// unreported counts the finished attempts whose outcomes the cell has not acknowledged.
func (l *ledger) unreported() int {
	n := 0
	for _, a := range l.held {
		if a.phase == phaseEnded {
			n++
		}
	}
	return n
}

// wantsLease reports whether to open a Lease. The worker must have capacity, and either no pending
// Report requests jobs or the last one that did got none. A shared worker does not wait for
// Reports, because each asks only one cell.
func (l *ledger) wantsLease() bool {
	if l.draining || l.leasing || l.room() == 0 {
		return false
	}
	if l.visit.shared {
		return !l.parked
	}
	fetched := l.home.reports.credit > 0 || len(l.home.ended) > 0
	return l.home.starved || l.stale || !fetched
}

// grant adds leases and returns how many were new, since a replayed response repeats them. It
// releases them immediately during a drain or if their operation cannot run here.
func (l *ledger) grant(
	p *pipeline, leases []*pb.JobLease, now time.Time, defaultDuration time.Duration,
) int {
	n := 0
	for _, lease := range leases {
		key := keyOf(lease)
		if l.held[key] != nil {
			continue
		}

		n++
		a := &attempt{
			lease: lease, key: key, pipeline: p, duration: lease.GetLeaseDuration().AsDuration(),
		}
		a.entry, _ = cell.MatchOffer(l.entries, lease.GetOperation())
		if a.duration <= 0 {
			a.duration = defaultDuration
		}

		a.granted, a.expires = now, now.Add(a.duration)
		l.hold(a)
		full := l.degraded() && l.running+len(l.queue) >= l.capacity // the cell has not heard yet
		if l.draining || full {
			l.release(a)
		} else if !l.divert(a, now) {
			l.queue = append(l.queue, a)
		}
	}
	return n
}

// release gives a job back, with the log of its handler if that has started.
func (l *ledger) release(a *attempt) { l.releaseFor(a, 0) }

// releaseFor is release with a delay. A job that runs at most once may get one only if it has not
// started, because the cell takes a delay as the handler's request to run again.
func (l *ledger) releaseFor(a *attempt, delay time.Duration) {
	a.phase = phaseEnded
	out := Outcome{Verdict: VerdictRelease, Delay: delay, Log: a.log.take(true)}
	if a.lease.GetAtMostOnce() && !a.started.IsZero() {
		out.RunTime = max(time.Since(a.started), 1) // tells the cell that the handler has started
	}
	if u := a.usage.Load(); u != nil && a.revoked {
		out.Used = u.soFar() // it still counts against budgets and quotas
	}
	a.report = reportOf(a.lease, out)
	l.enqueue(a)
}

// next takes the oldest lease that may start, or returns nil.
func (l *ledger) next(now time.Time) *attempt {
	for len(l.queue) > 0 {
		at := l.startable()
		if at < 0 {
			return nil
		}

		a := l.queue[at]
		copy(l.queue[1:], l.queue[:at])
		l.queue[0] = nil
		l.queue = l.queue[1:]
		if a.revoked {
			continue
		}

		l.countRunning(a, 1)
		if a.lease.GetConfirmStart() {
			a.phase = phaseStarting
			a.decided, a.unanswered = make(chan struct{}), make(chan struct{}, 1)
		} else {
			a.phase, a.started = phaseRunning, now
		}
		return a
	}
	l.queue = nil
	return nil
}

// end records the outcome of a's handler and reports whether it needs a Report.
func (l *ledger) end(a *attempt, r report) bool {
	if a.phase != phaseRunning { // already abandoned
		if a.stuck {
			l.releaseStuck(a)
		}
		return false
	}

	l.countRunning(a, -1)
	if a.lingers {
		l.lingering--
	}

	a.phase, a.report, a.cancel = phaseEnded, r, nil
	if a.revoked && !a.stuck { // the cell keeps the slot empty until the handler has stopped
		l.release(a)
		return true
	}

	l.enqueue(a)
	return true
}

// takeEnded takes one Report's share of the outcomes, which stay held until it is answered. If one
// Report took them all, the worker and the cell would alternate instead of overlapping.
func (l *ledger) takeEnded(p *pipeline, reports int) []*attempt {
	n, bytes := 0, 0
	most := min(max(reportShareMin, (l.capacity+reports-1)/reports), reportOutcomesMax)
	for n < len(p.ended) && n < most &&
		(n == 0 || bytes+p.ended[n].report.bytes <= reportBytesMax) {
		bytes += p.ended[n].report.bytes
		n++
	}

	batch := p.ended[:n:n]
	p.ended = p.ended[n:]
	if len(p.ended) == 0 {
		p.ended = nil
	}
	return batch
}

// settle forgets leases whose outcomes were reported, or never can be.
func (l *ledger) settle(batch []*attempt) {
	for _, a := range batch {
		l.forget(a)
	}
}

// amend queues an outcome again without the part that the cell rejected, and reports whether it
// did. Otherwise the lease would expire and the job would rerun to the same end.
func (l *ledger) amend(a *attempt, why *pb.Rejection) bool {
	switch was := a.report.outcome; {
	case why.GetReason() != rejection.ReasonBadField:
		return false
	case was.GetResources() != nil && strings.Contains(why.GetField(), "resources"):
		was.Resources = nil
	case a.report.verdict == VerdictSuccess:
		a.replaceResult(clip("the cell rejected the result: " + why.GetMessage()))
	case a.report.verdict == VerdictWait:
		a.replaceResult(clip("the cell rejected the wait: " + why.GetMessage()))
	default:
		return false
	}

	l.hold(a)
	l.enqueue(a)
	return true
}

// replaceResult puts the problem in the place of a success's result. If the outcome has no result
// to replace, the job fails.
func (a *attempt) replaceResult(problem string) {
	was := a.report.outcome
	out := Outcome{Verdict: VerdictSuccess, ResultError: problem, Log: a.log.take(true)}
	sent := was.GetSuccess().GetResult()
	if sent == nil || sent.GetContentType() == cell.ResultErrorType {
		out = Outcome{Verdict: VerdictFailure, Fatal: true, Error: problem, Log: out.Log}
	}

	a.report = reportOf(a.lease, out)
	a.report.outcome.RunTime, a.report.outcome.Resources = was.GetRunTime(), was.GetResources()
}

// revoke records that the cell revoked a lease, and returns the cancel function of its handler if
// that is running. It ignores finished attempts, which the cell answers when they are reported.
func (l *ledger) revoke(ref *pb.LeaseRef) context.CancelCauseFunc {
	a := l.held[keyOf(ref)]
	if a == nil || a.revoked || a.phase == phaseEnded {
		return nil
	}
	a.revoked = true
	if a.phase == phaseStarting {
		l.abandonStart(a)
		return nil
	}
	if a.phase == phaseQueued {
		l.release(a)
	}
	return a.cancel
}

// recall releases a lease if it has not started, and reports whether it did.
func (l *ledger) recall(ref *pb.LeaseRef) bool {
	a := l.held[keyOf(ref)]
	if a != nil && a.phase == phaseStarting {
		l.abandonStart(a)
		return true
	}
	if a == nil || a.revoked || a.phase != phaseQueued {
		return false
	}
	l.queue = slices.DeleteFunc(l.queue, func(queued *attempt) bool { return queued == a })
	l.release(a)
	return true
}

// expire returns p's running attempts whose leases have expired. It also drops and counts expired
// attempts that have not started, since another worker may have those jobs.
func (l *ledger) expire(p *pipeline, now time.Time) (running []*attempt, dropped int) {
	for _, a := range l.held {
		if a.pipeline != p || a.revoked || a.overdue || a.phase == phaseEnded ||
			now.Before(a.expires) {
			continue
		}

		a.overdue = true
		switch a.phase {
		case phaseQueued:
			dropped++
			a.revoked = true
			l.forget(a)
		case phaseStarting: // the cell may have logged the start, and only a release undoes that
			dropped++
			l.abandonStart(a)
		case phaseRunning, phaseEnded:
			running = append(running, a)
		}
	}
	return running, dropped
}

// extendable returns p's leases to extend. They include finished attempts that are not yet
// reported, and expired ones, since only the cell knows whether it reassigned the job. A revoked or
// stuck attempt is extended while its handler runs, to keep its concurrency keys and its sequence.
func (l *ledger) extendable(p *pipeline) []*attempt {
	var list []*attempt
	for _, a := range l.held {
		if a.pipeline == p && (!a.revoked || a.phase == phaseRunning) {
			list = append(list, a)
		}
	}
	for _, a := range l.stuck {
		if a.pipeline == p && l.held[a.key] == nil {
			list = append(list, a)
		}
	}
	return list
}

// refs names a visit's leases, for a Lease. The cell frees the slots of all others.
func (l *ledger) refs(v *visit) []*pb.LeaseRef {
	refs := make([]*pb.LeaseRef, 0, len(l.held))
	for _, a := range l.held {
		if a.pipeline.visit == v && (v.shared || !a.revoked || a.stopping()) {
			refs = append(refs, &pb.LeaseRef{
				JobId: a.key.job, Token: a.key.token,
				Cell: a.pipeline.cell, Stalled: v.shared && a.stalled,
			})
		}
	}
	return refs
}

// drain stops new attempts from starting and releases the queued ones.
func (l *ledger) drain() {
	l.draining = true
	for _, a := range l.held {
		if a.phase == phaseStarting {
			l.abandonStart(a)
		}
	}

	l.leaving = l.visit.shared || l.running > 0
	l.trim(0)
}

// stoppers returns the cancel functions of all running handlers.
func (l *ledger) stoppers() []context.CancelCauseFunc {
	var stop []context.CancelCauseFunc
	for _, a := range l.held {
		if a.phase == phaseRunning && a.cancel != nil {
			stop = append(stop, a.cancel)
		}
	}
	return stop
}

// giveUp releases the attempts that are still running and returns their number.
func (l *ledger) giveUp() int {
	n := 0
	for _, a := range l.held {
		if a.phase != phaseRunning {
			continue
		}

		n++
		l.countRunning(a, -1)
		if a.revoked {
			a.phase = phaseEnded
			l.forget(a)
			continue
		}
		l.release(a)
	}
	return n
}

// drained reports whether nothing runs and nothing is left to report.
func (l *ledger) drained() bool {
	return l.running == 0 && len(l.held) == 0 && !l.leasing && !l.leaving
}
