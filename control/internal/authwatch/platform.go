package authwatch

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// callsMin is the number of rejections that make a problem. Fewer are a mistyped command, or an
	// operator's check that a revocation has worked.
	callsMin = 5
	// expiryNotice is how long before its expiry a platform key is a problem. A key whose whole
	// lifetime is no longer was meant to expire, and is exempt.
	expiryNotice = 14 * 24 * time.Hour
	// logEvery limits the log to one line for each rejected platform key in this time.
	logEvery = 10 * time.Minute
)

// Problems returns the problems of API keys.
func (w *Watch) Problems(now cell.Instant, v state.View) (all []*pb.Problem) {
	for k := range v.KeysOf("", "") {
		if !ofPlatform(k) {
			continue
		}

		if p := w.rejectedKey(now, v, k); p != nil {
			all = append(all, p)
		}
		if expiresSoon(now, k) {
			p := keyProblem(problem.ExpiringKeys, k, k.Expires.Add(-expiryNotice))
			describeExpiry(p, now, k, w.LastUse(k))
			all = append(all, p)
		}
	}

	if p := w.lockedOutTenants(now, v); p != nil {
		all = append(all, p)
	}
	return all
}

func expiresSoon(now cell.Instant, k state.Key) bool {
	longLived := k.Expires != 0 && k.Expires.Sub(k.Created) > expiryNotice
	return longLived && k.LiveAt(now) && k.Expires.Sub(now) <= expiryNotice
}

func keyProblem(kind pb.ProblemKind, k state.Key, since cell.Instant) *pb.Problem {
	p := problem.Of(kind, problem.Warning, &pb.ProblemSubject{KeyId: string(k.ID)})
	p.Name, p.StartTime = string(k.ID), wire.Time(since)
	return p
}

// rejectedKey returns the problem of a platform key's rejections, or nil. It is critical unless
// another platform key may do the same work. Only the cells know whether it does, so a workers' key
// remains as a note; see [problem.SettleWorkersKeys].
func (w *Watch) rejectedKey(now cell.Instant, v state.View, k state.Key) *pb.Problem {
	r := w.rejected[k.ID]
	if r == nil || revokedObserver(k, r) {
		return nil
	}

	repeated := r.calls >= callsMin
	ongoing := repeated && within(recent, r.last, now)

	// Workers give up after a minute, or at once on a start, but their jobs keep waiting.
	workersRejected := within(recent, r.work, now) || (repeated && within(remembered, r.work, now))
	noWorkers := workersRejected && !w.workersReplaced(now, v, k, r.work)
	if !ongoing && !workersRejected {
		return nil
	}

	p := keyProblem(problem.RejectedKeys, k, r.first)
	p.Count, p.Subjects[0].Count = r.calls, r.calls
	p.Subjects[0].StopsWorkers = workersRejected
	switch {
	case noWorkers:
		p.Severity = problem.Critical
	case !ongoing:
		p.Severity = problem.Note
	case within(recent, r.submit, now) && !w.platformSubmits(now, v, r.first):
		p.Severity, p.Subjects[0].StopsWorkers = problem.Critical, false
	}

	describeRejections(p, k, r)
	return p
}

// revokedObserver reports whether an operator has shut out a caller that no job depends on, such as
// a forgotten dashboard. The operator may be unable to stop its calls, so they are only logged.
func revokedObserver(k state.Key, r *rejections) bool {
	servesJobs := slices.ContainsFunc(k.Permissions, func(p cell.Permission) bool {
		return p != cell.PermissionRead && p != cell.PermissionOperate
	})
	return r.reason == revoked && !servesJobs && len(r.needed()) == 0
}

// workersReplaced reports whether workers with another key may run k's operations. They count if
// they are running now, or if they outlasted those that were rejected.
func (w *Watch) workersReplaced(
	now cell.Instant, v state.View, k state.Key, rejected cell.Instant,
) bool {
	for id, at := range w.worked { // order-free: any key suffices
		other, _ := v.Key(id)
		running := other.LiveAt(now) && within(recent, at, now)
		overlaps := len(k.Operations) == 0 ||
			slices.ContainsFunc(k.Operations, other.Caller().MayLease)

		if overlaps && (running || at > rejected) {
			return true
		}
	}
	return false
}

// platformSubmits reports whether a valid platform key has submitted recently, and after since.
func (w *Watch) platformSubmits(now cell.Instant, v state.View, since cell.Instant) bool {
	for _, s := range w.submitted { // order-free: any tenant suffices
		if s.at < since || !within(recent, s.at, now) {
			continue
		}
		if k, ok := v.Key(s.key); ok && ofPlatform(k) && k.LiveAt(now) {
			return true
		}
	}
	return false
}

// Notice describes a rejected platform key for the log.
type Notice struct {
	Key    state.Key
	Reason string // see [Failure]
	Calls  int64
}

// Notices returns the rejections that are due to be logged, and counts them as logged. A single
// call suffices, because a nightly script may make no more.
func (w *Watch) Notices(now cell.Instant, v state.View) (due []Notice) {
	for k := range v.KeysOf("", "") {
		r := w.rejected[k.ID]
		if r != nil && ofPlatform(k) && r.last > r.logged && !within(logEvery, r.logged, now) {
			r.logged = now
			due = append(due, Notice{k, r.reason, r.calls})
		}
	}
	return due
}
