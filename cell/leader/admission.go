package leader

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// admission decides whether the cell accepts more jobs and data. It cannot reach a worker or a
// lease.
type admission struct {
	core *core

	shedder  *shed.Shedder
	served   served
	drain    drainRate
	disk     diskSpace
	rejected uint64 // submissions that this leader has rejected
}

// checkSubmission checks a completed fact. It returns true, with the result, if the submission is
// rejected or is a duplicate. The order of the checks decides which error the caller sees.
func (ad *admission) checkSubmission(
	s *Submit, lane *laneState, f *engine.SubmitFact, more growth, extra engine.Extra,
) (engine.Result, bool) {
	r, done := ad.core.state.Precheck(f, extra)
	if r.Duplicate {
		if err := ad.checkDuplicate(lane.lane, f, r.JobID); err != nil {
			return engine.Result{JobID: r.JobID, Err: err}, true
		}
	}

	// These two errors come from the call, and replace some of the state's results.
	if late := s.Late[f.ID]; late != nil && (!done || errors.As(r.Err, new(*cell.LimitError))) {
		r, done = engine.Result{Err: late}, true
	}
	if err := s.behindRejection(f); err != nil && !r.Duplicate &&
		!errors.As(r.Err, new(*engine.KeyTakenError)) {
		return engine.Result{JobID: f.ID, Err: err}, true
	}

	if !done {
		r.Err = ad.checkTenantRules(s, lane, f)
		done = r.Err != nil
	}
	if ad.share(lane, more, &r, done) {
		return r, true
	}

	r.Err = ad.screen(s, lane, f)
	return r, r.Err != nil
}

// checkTenantRules checks a submission against pauses, its other class, links, budgets, the limit on
// operations and the tenant's allowance.
func (ad *admission) checkTenantRules(s *Submit, lane *laneState, f *engine.SubmitFact) error {
	err := cmp.Or(ad.refusePaused(f), ad.checkOtherClass(lane, &f.Spec),
		ad.checkLinks(lane, f.Spec.Links), ad.refuseBudgets(f))
	if err != nil {
		return err
	}
	if err := ad.checkOperation(lane, f.Spec.Operation); err != nil {
		return err
	}
	return ad.checkAllowance(s, lane, f)
}

// refusal completes the result of a submission that is not logged.
func (ad *admission) refusal(s *Submit, lane *laneState, r engine.Result) engine.Result {
	if r.Err == nil || errors.As(r.Err, new(*engine.LaneError)) {
		return r // the cell that owns the lane will take it
	}
	if !s.Again {
		ad.rejected++
	}

	// Rate limits and quotas set their own RetryAfter.
	if limit := TemporaryLimit(r.Err); limit != nil && limit.Scope != cell.ScopeTenant {
		r.Err = ad.withRetryAdvice(lane, limit)
	}
	return r
}

// withRetryAdvice returns a copy of a capacity limit that says when to retry. Capacity returns as
// jobs finish, so the delay depends on the backlog of the lane or the cell.
func (ad *admission) withRetryAdvice(ls *laneState, limit *cell.LimitError) *cell.LimitError {
	jobs, _ := ad.core.state.Live()
	advised, delay := *limit, ad.drain.wait(jobs)
	if lane := ad.core.state.Lane(ls.lane); lane != nil && limit.Scope == cell.ScopeLane {
		jobs, _ = lane.Live()
		delay = ad.laneRetryDelay(ls.lane, jobs)
		advised.Remedy += ad.untilKeyExpires(limit.Limit, lane) + pinnedRemedy(limit.Limit, lane)
	}

	advised.RetryAfter = max(advised.RetryAfter, delay)
	return &advised
}

// TemporaryLimit returns the limit in err if waiting can overcome it, and otherwise nil.
func TemporaryLimit(err error) *cell.LimitError {
	if limit, ok := errors.AsType[*cell.LimitError](err); ok && limit.RetryAfter > 0 {
		return limit
	}
	return nil
}

// refusePaused returns a *tenancy.PausedError for a new job if an operator has paused submissions.
// A duplicate of an existing job is still reported as a duplicate.
func (ad *admission) refusePaused(f *engine.SubmitFact) error {
	ps := ad.core.state.Tenant(f.Tenant).Policy.Pauses
	if p, refused := ps.Refusing(f.Class, f.Spec.Operation); refused {
		return &tenancy.PausedError{Tenant: f.Tenant, Pause: p}
	}
	return nil
}

func (ad *admission) refuseBudgets(f *engine.SubmitFact) error {
	return CheckBudgets(ad.core.state, &ad.core.state.Tenant(f.Tenant).Policy, f.Spec.Budgets)
}

// untilKeyExpires describes when a lane at its idempotency key limit can add a key again, which may
// take a day.
func (ad *admission) untilKeyExpires(limit string, lane *engine.Lane) string {
	if limit != "key_records_max" && limit != "keys_max" {
		return ""
	}
	at, hasParent := lane.KeyExpires()
	if at == 0 {
		return "; no idempotency key expires before its job has finished"
	}

	text := fmt.Sprintf("; the next idempotency key expires in %v",
		short(max(0, at.Sub(ad.core.last))))
	if hasParent {
		text += " or later, because a handler's keys last while its job can be retried"
	}
	return text
}
