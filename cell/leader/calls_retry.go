package leader

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// ConditionError is returned when a retry cannot keep one of the job's conditions.
type ConditionError struct {
	JobID   cell.JobID
	Problem string
	// Override is the field of the request that removes the condition: now or drop_deadline. It is
	// empty if no request can remove it.
	Override string
	// Remedy applies without an Override. If it is empty too, only an operator can help.
	Remedy string
}

func (e *ConditionError) Error() string {
	if e.Override == "" {
		return fmt.Sprintf("%v was not retried because %s: %s", e.JobID, e.Problem,
			cmp.Or(e.Remedy, "ask an operator to change that, or submit a new job"))
	}
	return fmt.Sprintf("%v was not retried because %s: to run it anyway, retry it with --%s (%s "+
		"in the API)", e.JobID, e.Problem, strings.ReplaceAll(e.Override, "_", "-"), e.Override)
}

// retry adds a retry to the entry, or says in x.Result why the job cannot be retried.
func (cs *callSealer) retry(x *Retry, to ref) sealResult {
	d := &cs.core.draft
	f := &engine.RetryFact{ID: x.JobID, Tenant: x.Tenant, Timed: cs.core.level() >= cell.Level8}
	if cs.core.level() >= cell.Level6 {
		f.KeepConditions, f.Overrides = true, x.Overrides
	}
	j := cs.core.state.JobOf(x.Tenant, x.JobID)
	if j == nil {
		x.Result = cs.core.state.PrecheckRetry(f, d.cell)
		return sealed
	}
	if k := j.Spec.Links; k != nil && cs.changesBatch(x.Tenant, k.Batch) {
		return deferred // the batch may be cancelled
	}
	b := cs.core.laneState(j.Lane.ID)
	f.Epoch = x.Epochs.of(j.Lane.ID.Class)
	x.Result = cs.core.state.PrecheckRetry(f, d.extra(b))
	// A bulk retry waits at a full backlog, which is pointless for a job that will be rejected.
	if x.Result.Err == nil || errors.As(x.Result.Err, new(*cell.LimitError)) {
		if err := cmp.Or(cs.admission.checkRetriedBudgets(j), cs.checkConditions(j, x.Overrides),
			cs.admission.checkRetriedSequence(j)); err != nil {
			x.Result.Err = err
			return sealed
		}
	}
	more := growth{jobs: 1, bytes: j.Bytes(), footprint: j.LiveFootprint()}
	if j.Spec.Key != "" && !cs.core.state.HasKey(j) {
		more.setKey(j.Spec.KeyWindow)
	}
	if !cs.admission.share(b, more, &x.Result, x.Result.Err != nil) {
		x.Result.Err = cs.admission.checkOperation(b, j.Spec.Operation)
	}
	if x.Result.Err != nil {
		return sealed
	}
	// The job takes its idempotency key again, which a submission in this entry may have taken.
	if d.keyTaken(b, j.Spec.Key) || d.uniqueTaken(b, j.Spec.Operation, j.Spec.Links) ||
		!d.claim(x.JobID) {
		return deferred
	}
	if j.Attempt == 0 {
		d.takeUnique(b, j.Spec.Operation, j.Spec.Links, false)
	}
	if j.Ordering().Sequence != "" {
		d.accepted++ // its new place
	}
	d.takeKey(b, j.Spec.Key)
	cs.core.grow(b, more)
	cs.admission.takeOperation(b, j.Spec.Operation)
	spec := j.Spec.Whole()
	x.Overrides.Apply(&spec)
	if !spec.Links.Delays() && spec.NotBefore <= d.entry.Time {
		// If a cancelled attempt still has its lease, the scheduler parks the job until it ends.
		it := cs.core.itemOf(j)
		it.Deadline, it.Keys = spec.Deadline, boundsNow(j.Lane.Tenant, spec.Keys)
		it.Delayed = int32(min(max(0, d.entry.Time.Sub(j.Created)/time.Second), math.MaxInt32))
		cs.core.mustAdd(it)
	}
	d.add(f, factBytes, to)
	return sealed
}

// checkConditions rejects a retry that would silently drop a condition or ignore an override.
func (cs *callSealer) checkConditions(j *engine.Job, o engine.RetryOverrides) error {
	now, spec := cs.core.draft.entry.Time, &j.Spec
	at := func(t cell.Instant) string { return t.Time().UTC().Format(time.RFC3339) }
	known, forgotten := cs.core.state.Unmet(j)
	switch {
	case spec.Deadline != 0 && spec.Deadline <= now && !o.DropDeadline:
		return &ConditionError{
			JobID: j.ID, Problem: "its deadline passed at " + at(spec.Deadline),
			Override: "drop_deadline",
		}
	case len(forgotten) > 0 && !o.Now:
		return &ConditionError{
			JobID: j.ID, Override: "now",
			Problem: fmt.Sprintf("it runs after %v, whose outcome is no longer kept", forgotten[0]),
		}
	case cs.core.level() >= cell.Level6:
		return nil
	}
	// Below level 6, a retry drops a deadline only if it has passed, and a delay only if the job
	// has no dependencies. It keeps everything else.
	delayed, linked := spec.NotBefore > now, spec.Links.Delays()
	switch {
	case o.DropDeadline && spec.Deadline > now,
		o.Now && (delayed && linked || len(known) > 0 ||
			slices.ContainsFunc(spec.Keys, engine.IsOverlapKey)):
		return &cell.LevelError{Feature: "overriding this condition of the job", Level: cell.Level6}
	case delayed && !linked && !o.Now:
		problem := "it is delayed until " + at(spec.NotBefore) +
			", and keeping the delay needs feature level 6"
		return &ConditionError{JobID: j.ID, Problem: problem, Override: "now"}
	default:
		return nil
	}
}

// settleRetry brings the scheduler in line with the result of a retry.
func (cs *callSealer) settleRetry(result *engine.Result) {
	if result.Err != nil {
		// An earlier fact of the entry evicted the job or filled its lane.
		cs.workforce.leases.withdraw(result.JobID)
	} else if j := cs.core.state.Job(result.JobID); j != nil {
		cs.core.syncKeyLimits(j)
	}
}
