package leader

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// sealResult is a call's progress in the entry being sealed.
type sealResult uint8

const (
	sealed   sealResult = iota // the call is completely sealed
	partly                     // the call used up its share of the entry
	deferred                   // its next item conflicts with this entry and must wait
)

// sealCalls adds calls to the entry in rounds until it is full. In each round a tenant's calls may
// fill one share. If not all calls fit, the next entry starts with the tenant that has waited
// longest, so many large calls from one tenant do not delay another's single call.
//
// While several tenants are active, each gets at most tenantSharesMax shares of an entry even if
// space remains. One tenant then never fills an entry, so no second entry is sealed ahead for it,
// and the next caller waits for one entry only.
func (l *Leader) sealCalls() {
	d := &l.draft
	if len(l.turns.last) > 0 {
		slices.SortStableFunc(l.calls, func(a, b *Call) int {
			return cmp.Compare(l.turns.last[a.tenant()], l.turns.last[b.tenant()])
		})
	}
	l.turns.entry++
	beside := l.turns.contention.note(l.calls, d.now)
	mixed := beside &&
		slices.ContainsFunc(l.calls, func(c *Call) bool { return c.tenant() != l.calls[0].tenant() })
	waiting, sharesMax := l.calls, l.entryScale()*tenantSharesMax
	var deferrals []*Call
	for round := 0; len(waiting) > 0 && !l.full(); round++ {
		allowed := l.cfg.CallBytesPerEntry // the bytes that a tenant may have in d.parts
		if round == 0 {
			allowed = tenantPartFirst
		} else if beside {
			allowed *= min(round, sharesMax)
		}
		if !beside {
			clear(d.parts)
		}
		filled := d.bytes
		var left []*Call
		for i, c := range waiting {
			if l.full() {
				left = append(left, waiting[i:]...)
				break
			}
			tenant := c.tenant()
			if tenant != "" && d.parts[tenant] >= allowed || mixed && l.mustYield(c, round) {
				left = append(left, c)
				continue
			}
			before, part := d.bytes, allowed
			if tenant != "" {
				part -= d.parts[tenant]
			}
			switch l.sealCall(c, l.partOf(c, round, part)) {
			case partly:
				left = append(left, c)
			case deferred:
				deferrals = append(deferrals, c)
			case sealed:
			}
			d.parts[tenant] += d.bytes - before
			l.turns.last[tenant] = l.turns.entry
		}
		waiting = left
		if round == 0 && l.turns.hurry(d.parts) {
			sharesMax = tenantSharesMax
		}
		if beside && d.bytes == filled && round >= sharesMax {
			break // every tenant has had its share
		}
	}
	if len(waiting) == 0 {
		clear(l.turns.last)
	}
	if len(deferrals)+len(waiting) == 0 {
		clear(l.calls)
		l.calls = l.calls[:0]
		return
	}
	l.calls = append(deferrals, waiting...)
}

// partOf returns how many bytes a call may add in a round with the given share. With a single
// active tenant, reports are sealed one after another. With equal shares they would all complete at
// the end, and the cell and its workers would alternate in waiting for each other.
func (l *Leader) partOf(c *Call, round, part int) int {
	if d := &l.draft; c.Report != nil && round > 0 && !l.turns.contention.several(d.now) {
		return max(1, (l.cfg.EntryBytesAloneMax-d.bytes-d.outcomes*factBytes)/2)
	}
	return min(part, l.cfg.CallBytesPerEntry)
}

// mustYield reports whether a call must let others go first because its next job is larger than its
// share. Such a job goes last, and each further large job of the call first skips an entry. The
// delay is limited in case the others keep filling entries.
func (l *Leader) mustYield(c *Call, round int) bool {
	const entriesMax = 8
	s := c.Submit
	if s == nil || s.next >= len(s.Items) || submitBytes(&s.Items[s.next]) <= l.cfg.CallBytesPerEntry {
		return false
	}
	if s.since == 0 {
		s.since = l.turns.entry
	}
	waited := l.turns.entry - s.since
	return waited == 0 && s.next > 0 || round == 0 && waited < entriesMax
}

// tenantPartFirst is a tenant's share of bytes in the first round. An entry of the default size
// fits about sixty such shares.
const tenantPartFirst = 512

// tenantSharesMax is how many shares of one entry a tenant gets while others are active. With the
// defaults that is three quarters of the entry, or about 64 small jobs. See also entryScale.
const tenantSharesMax = 3

// contentionDetector detects whether several tenants are using the cell.
type contentionDetector struct {
	last         cell.TenantID // the tenant of the last call
	at, othersAt cell.Instant  // last call by last, and by any other tenant; 0 for never
}

// contentionWindow is how long a tenant counts as active after a call.
const contentionWindow = 10 * time.Second

// note records calls and reports whether more than one tenant is active.
func (c *contentionDetector) note(calls []*Call, now cell.Instant) bool {
	for _, call := range calls {
		switch call.tenant() {
		case "":
			continue
		case c.last:
		default:
			c.last, c.othersAt = call.tenant(), c.at
		}
		c.at = now
	}
	return c.several(now)
}

// several reports whether more than one tenant is active.
func (c *contentionDetector) several(now cell.Instant) bool {
	return c.othersAt != 0 && now.Sub(c.othersAt) < contentionWindow
}

// full reports whether calls have used all of their space in the entry.
func (l *Leader) full() bool {
	d := &l.draft
	if l.turns.contention.several(d.now) {
		return d.bytes >= l.entryScale()*l.cfg.EntryBytesMax
	}
	return d.bytes+d.outcomes*factBytes >= l.cfg.EntryBytesAloneMax // each may bring a grant
}

// tenant returns the calling tenant, or "" for a platform call such as a worker's.
func (c *Call) tenant() cell.TenantID {
	switch {
	case c.Submit != nil && len(c.Submit.Items) > 0:
		return c.Submit.Items[0].Tenant
	case c.Cancel != nil:
		return c.Cancel.Tenant
	case c.Retry != nil:
		return c.Retry.Tenant
	case c.Bulk != nil:
		return c.Bulk.Tenant
	case c.Change != nil:
		return c.Change.Object.Lane.Tenant
	case c.Link != nil:
		return c.Link.Tenant
	default:
		return ""
	}
}

// sealCall adds a call to the entry, up to part bytes.
func (l *Leader) sealCall(c *Call, part int) sealResult {
	switch {
	case c.Submit != nil:
		return l.sealSubmit(c, c.Submit, part)
	case c.Report != nil:
		return l.sealReport(c, c.Report, part)
	case c.Poll != nil:
		l.openPoll(c, c.Poll)
		return sealed
	case c.Watch != nil:
		l.openWatch(c, c.Watch)
		return sealed
	case c.Cancel != nil:
		return l.finishSealed(c, l.cancel(c.Cancel, ref{call: c}))
	case c.Retry != nil:
		return l.finishSealed(c, l.retry(c.Retry, ref{call: c}))
	case c.Bulk != nil:
		return l.sealBulk(c, c.Bulk, part)
	case c.Change != nil:
		return l.sealChange(c, c.Change)
	case c.Link != nil:
		return l.sealLink(c, c.Link)
	case c.Budgets != nil:
		return l.sealBudgets(c, c.Budgets)
	case c.Policy != nil:
		return l.sealPolicy(c, c.Policy, part)
	default:
		panic("leader: a call that asks for nothing")
	}
}

// finishIdle finishes the call unless it has facts in flight.
func (l *Leader) finishIdle(c *Call) sealResult {
	if c.pending == 0 {
		l.finish(c)
	}
	return sealed
}

const (
	// factBytes approximates the size of a fact in the log, excluding its payload.
	factBytes = 160
	// policyBytes is the size charged for a policy. Editing a plan produces one per tenant, and an
	// entry holds about 170. Fewer would mean more disk syncs, and more would hold the lock longer.
	policyBytes = 192
	// refusalBytes is the size charged for a submission that is not logged, since it takes time
	// too.
	refusalBytes = 40
)

func (l *Leader) sealSubmit(c *Call, s *Submit, part int) sealResult {
	d := &l.draft
	if s.Results == nil {
		s.Results = make([]engine.Result, len(s.Items))
	}
	limit := d.bytes + part
	for ; s.next < len(s.Items); s.next++ {
		if d.bytes >= limit {
			return partly
		}
		s.since = 0
		if l.submit(s, &s.Items[s.next], &s.Results[s.next], ref{call: c, item: s.next}) == deferred {
			return deferred
		}
	}
	s.Standings = l.standingsOf(c.tenant())
	return l.finishIdle(c)
}

// submit adds a job to the entry and directs its result to ref to. For a rejection or duplicate it
// sets result instead.
func (l *Leader) submit(s *Submit, f *engine.SubmitFact, result *engine.Result, to ref) sealResult {
	d := &l.draft
	b := l.laneState(cell.Lane{Tenant: f.Tenant, Class: f.Class})
	if d.keyTaken(b, f.Spec.Key) || l.linksWait(f) {
		return deferred
	}
	if r, handled := l.submitUnique(s, b, f, to); handled {
		return r
	}
	more := l.complete(s, f)
	if r, done := l.checkSubmission(s, b, f, more, d.extra(b)); done {
		if _, opening := d.tenants[f.Tenant]; opening && errors.Is(r.Err, engine.ErrTenantUnknown) {
			return deferred
		}
		*result = l.refusal(s, b, r)
		d.bytes += refusalBytes
	} else if !l.accept(s, b, f, more, to) {
		*result = l.refusal(s, b, engine.Result{JobID: f.ID, Err: engine.ErrJobIDTaken})
	}
	s.noteRejection(f, result.Err)
	return sealed
}

// complete fills in the parts of a submission's fact that depend on the call and the feature level.
// It returns the job's growth, which is costly to compute.
func (l *Leader) complete(s *Submit, f *engine.SubmitFact) growth {
	f.Epoch, f.Packed = s.Epochs.of(f.Class), l.Level() >= cell.Level4
	if l.Level() < cell.Level2 {
		f.Spec.KeyWindow = 0 // The first release would ignore it and keep the key longer.
	}
	if l.Level() < cell.Level6 {
		f.Spec.Retry.FailedRetentionSeconds = 0 // older replicas would skip it, and forget the job sooner
	}
	if l.Level() < cell.Level7 && f.Spec.Links != nil {
		f.Spec.Links.Burst = nil // older replicas would skip it, and apply DelayMax
	}
	return growthOf(&f.Spec)
}

// checkSubmission checks a completed fact. It returns true, with the result, if the submission is
// rejected or is a duplicate.
func (l *Leader) checkSubmission(
	s *Submit, b *laneState, f *engine.SubmitFact, more growth, extra engine.Extra,
) (engine.Result, bool) {
	r, done := l.state.Precheck(f, extra)
	if r.Duplicate {
		if err := l.checkBatchDuplicate(b.lane, f.Spec.Links, r.JobID); err != nil {
			return engine.Result{JobID: r.JobID, Err: err}, true
		}
	}
	if late := s.Late[f.ID]; late != nil && (!done || errors.As(r.Err, new(*cell.LimitError))) {
		r, done = engine.Result{Err: late}, true
	}
	if err := s.behindRejection(f); err != nil && !r.Duplicate &&
		!errors.As(r.Err, new(*engine.KeyTakenError)) {
		return engine.Result{JobID: f.ID, Err: err}, true
	}
	if !done {
		r.Err = cmp.Or(l.refusePaused(f), l.checkLinks(b, f.Spec.Links), l.refuseBudgets(f))
		done = r.Err != nil
	}
	if !done {
		r.Err = l.checkOperation(b, f.Spec.Operation)
		done = r.Err != nil
	}
	if !done {
		r.Err = l.checkAllowance(s, b, f)
		done = r.Err != nil
	}
	done = l.share(b, more, &r, done)
	if !done {
		r.Err = l.screen(s, b, f)
		done = r.Err != nil
	}
	return r, done
}

// submitted updates the scheduler after a submission is applied, and returns its error, if any.
func (l *Leader) submitted(result *engine.Result) error {
	if result.State != engine.Delayed {
		return result.Err
	}
	if j := l.state.Job(result.JobID); j != nil {
		// Bind again, because a job requeued in this entry may have set an older limit.
		l.bind(j.Lane.ID.Tenant, j.Spec.Keys, j.Seq)
		if j.Spec.Links.Ordered() {
			result.State = j.State // the end of the entry may have released it
		}
	}
	return result.Err
}

// TemporaryLimit returns the limit in err if waiting can overcome it, and otherwise nil.
func TemporaryLimit(err error) *cell.LimitError {
	if limit, ok := errors.AsType[*cell.LimitError](err); ok && limit.RetryAfter > 0 {
		return limit
	}
	return nil
}

// refusal completes the result of a submission that is not logged.
func (l *Leader) refusal(s *Submit, b *laneState, r engine.Result) engine.Result {
	if r.Err == nil || errors.As(r.Err, new(*engine.LaneError)) {
		return r // the cell that owns the lane will take it
	}
	if !s.Again {
		l.rejected++
	}
	// Capacity returns as jobs finish. Rate limits and quotas set their own RetryAfter.
	if limit := TemporaryLimit(r.Err); limit != nil && limit.Scope != cell.ScopeTenant {
		jobs, _ := l.state.Live()
		told, delay := *limit, l.drain.wait(jobs)
		if lane := l.state.Lane(b.lane); lane != nil && limit.Scope == cell.ScopeLane {
			jobs, _ = lane.Live()
			delay = l.laneRetryDelay(b.lane, jobs)
			told.Remedy += l.untilKeyExpires(limit.Limit, lane) + pinnedRemedy(limit.Limit, lane)
		}
		told.RetryAfter = max(told.RetryAfter, delay)
		r.Err = &told
	}
	return r
}

// accept seals a submission and adds it to the scheduler ahead of the commit. It returns false if
// the job's id is already in use.
func (l *Leader) accept(s *Submit, b *laneState, f *engine.SubmitFact, more growth, to ref) bool {
	d := &l.draft
	accepted, _ := l.state.Totals()
	seq := accepted + d.accepted + 1
	if f.Spec.NotBefore > d.entry.Time || f.Spec.Links.Delays() {
		if l.sched.Query().Waits(f.ID) || !d.claim(f.ID) {
			return false
		}
		l.bind(f.Tenant, f.Spec.Keys, seq)
	} else {
		it := l.item(f.ID, b.lane, &f.Spec, seq, d.entry.Time)
		if d.busy(f.ID) || !l.mustAdd(it) {
			return false
		}
	}
	d.add(f, submitBytes(f), to)
	l.acceptLinks(b, f.Spec.Links)
	l.acceptUnique(b, &f.Spec)
	l.take(b, f, more)
	l.spendAllowance(s, b, f)
	return true
}

func submitBytes(f *engine.SubmitFact) int {
	return factBytes + dataCost(len(f.Spec.Content)) + len(f.Spec.Key)
}

// take reserves a submission's sequence number, capacity and idempotency key in the draft.
func (l *Leader) take(b *laneState, f *engine.SubmitFact, more growth) {
	d := &l.draft
	d.accepted++
	if f.Spec.Sidelined {
		b.sidelined++
	}
	l.grow(b, more)
	d.takeKey(b, f.Spec.Key)
	l.takeOperation(b, f.Spec.Operation)
}

func (d *draft) keyTaken(b *laneState, key string) bool {
	if key == "" {
		return false
	}
	_, taken := d.keys[laneKey{b, key}]
	return taken
}

func (d *draft) takeKey(b *laneState, key string) {
	if key != "" {
		d.keys[laneKey{b, key}] = struct{}{}
	}
}

// finishSealed is finishIdle for a call of one item, unless that item was deferred.
func (l *Leader) finishSealed(c *Call, item sealResult) sealResult {
	if item == deferred {
		return deferred
	}
	return l.finishIdle(c)
}

// cancel adds a cancellation to the entry and directs its result to ref to. If there is nothing to
// log, it sets x.Result instead.
func (l *Leader) cancel(x *Cancel, to ref) sealResult {
	d := &l.draft
	j := l.state.JobOf(x.Tenant, x.JobID)
	switch {
	case j == nil:
		x.Result = engine.Result{JobID: x.JobID, Err: engine.ErrJobUnknown}
		return sealed
	case l.refused(&x.Result, j, x.Epochs):
		return sealed
	case j.State.Ended():
		x.Result = engine.Result{JobID: j.ID, State: j.State, Duplicate: true}
		return sealed
	case !d.claim(x.JobID):
		return deferred
	}
	f := &engine.CancelFact{ID: x.JobID, Tenant: x.Tenant, Epoch: x.Epochs.of(j.Lane.ID.Class)}
	log := l.RunningLog(x.JobID)
	if le := l.leases.get(x.JobID); le != nil && !le.revoked {
		f.Charged = l.settle(le, le.ran(d.now))
		l.revoke(le)
	}
	l.sched.Remove(x.JobID)
	l.measureCancel(j)
	d.add(f, factBytes, to)
	l.addLog(j, j.Lease.Token, log, true)
	return sealed
}

// refused reports whether the job's lane rejects a caller with these epochs, and sets r if so.
func (l *Leader) refused(r *engine.Result, j *engine.Job, known Epochs) bool {
	err := j.Lane.CheckLane(known.of(j.Lane.ID.Class))
	if err != nil {
		*r = engine.Result{JobID: j.ID, Err: err}
	}
	return err != nil
}

func (l *Leader) sealPolicy(c *Call, p *Policy, part int) sealResult {
	d := &l.draft
	if p.Results == nil {
		p.Results = make([]engine.Result, p.len())
	}
	limit := d.bytes + part
	for ; p.next < p.len(); p.next++ {
		if d.bytes >= limit {
			return partly
		}
		var f engine.Fact
		var done bool
		if n := len(p.Organizations); p.next < n {
			f, p.Results[p.next], done = l.prepareOrganizationPolicy(&p.Organizations[p.next])
		} else {
			f, p.Results[p.next], done = l.prepareTenantPolicy(&p.Policies[p.next-n])
		}
		if !done {
			return deferred
		}
		if f != nil {
			d.add(f, policyBytes, ref{call: c, item: p.next})
		}
	}
	return l.finishIdle(c)
}

// prepareOrganizationPolicy applies an organization's policy to the scheduler ahead of the commit.
// It returns the fact to seal, or else a result. It returns false if the policy must wait for the
// next entry.
func (l *Leader) prepareOrganizationPolicy(p *tenancy.OrganizationPolicy) (engine.Fact, engine.Result, bool) {
	d := &l.draft
	if _, taken := d.organizations[p.Organization]; taken {
		return nil, engine.Result{}, false
	}
	if o := l.state.Organization(p.Organization); o != nil {
		switch {
		case o.Policy == *p:
			return nil, engine.Result{Duplicate: true}, true
		case p.Epoch < o.Policy.Epoch:
			return nil, engine.Result{Err: engine.ErrPolicyStale}, true
		}
	}
	if err := l.sched.SetOrganization(*p); err != nil {
		return nil, engine.Result{Err: err}, true
	}
	d.organizations[p.Organization] = struct{}{}
	return &engine.OrganizationFact{Policy: *p}, engine.Result{}, true
}

// prepareTenantPolicy is prepareOrganizationPolicy for a tenant.
func (l *Leader) prepareTenantPolicy(p *tenancy.TenantPolicy) (engine.Fact, engine.Result, bool) {
	d := &l.draft
	if _, taken := d.tenants[p.Tenant]; taken {
		return nil, engine.Result{}, false
	}
	if t := l.state.Tenant(p.Tenant); t != nil {
		switch {
		case t.Policy == *p && !policyReopens(t):
			return nil, engine.Result{Duplicate: true}, true
		case p.Epoch < t.Policy.Epoch:
			return nil, engine.Result{Err: engine.ErrPolicyStale}, true
		}
	}
	if err := l.sched.SetTenant(*p); err != nil {
		return nil, engine.Result{Err: err}, true
	}
	l.prepareBudgetResets(p)
	d.tenants[p.Tenant] = struct{}{}
	return &engine.PolicyFact{Policy: *p}, engine.Result{}, true
}

// policyReopens reports whether reapplying the tenant's current policy would reopen its lanes: both
// are empty tombstones at an epoch below the policy's.
func policyReopens(t *engine.Tenant) bool {
	for _, c := range cell.Classes() {
		lane := t.Lane(c)
		if lane.Mode != cell.ModeTombstone || lane.Left() > 0 || t.Policy.Epoch <= lane.Epoch {
			return false
		}
	}
	return true
}

// settleFact delivers one fact's result to its call. It returns an error if the state rejected a
// fact that the leader had checked, which means that the leader's view was wrong.
func (l *Leader) settleFact(f *flight, fact int, result *engine.Result) error {
	r := f.refs[fact]
	if r.lease != nil {
		return l.granted(r, result)
	}
	c := r.call
	if c == nil {
		return result.Err
	}
	c.pending--
	var unexpected error
	switch {
	case c.Submit != nil:
		unexpected = l.submitted(result)
		c.Submit.Results[r.item] = *result
		if f.ahead > 0 && unexpected != nil && errors.As(unexpected, new(*cell.LimitError)) {
			// The previous entry's callbacks used the last capacity
			l.withdraw(c.Submit.Items[r.item].ID)
			unexpected = nil
		}
		if c.pending == 0 && c.Submit.next == len(c.Submit.Items) {
			l.finish(c)
		}
	case c.Report != nil:
		if r.item != checkpointItem {
			c.Report.Results[r.item] = *result // finished with the entry's answers
		}
		unexpected = result.Err
	case c.Cancel != nil:
		c.Cancel.Result = *result
		l.finish(c)
	case c.Retry != nil:
		c.Retry.Result = *result
		l.settleRetry(result)
		l.finish(c)
	case c.Bulk != nil:
		l.settleBulk(c, r.item, result)
	case c.Change != nil:
		unexpected = l.settleChange(c, r.item, result)
	case c.Link != nil:
		unexpected = l.settleLink(c, r.item, result)
	case c.Budgets != nil:
		if r.item == forgivenItem {
			unexpected = result.Err
		}
		if c.pending == 0 {
			l.answerBudgets(c)
		}
	case c.Policy != nil:
		c.Policy.Results[r.item] = *result
		unexpected = result.Err
		if c.pending == 0 && c.Policy.next == c.Policy.len() {
			l.finish(c)
		}
	default:
		unexpected = l.settleMove(c, result)
	}
	return unexpected
}

// bind gives the scheduler the concurrency key limits of a delayed job, which it does not hold yet.
func (l *Leader) bind(tenant cell.TenantID, keys []cell.ConcurrencyKey, seq uint64) {
	for _, k := range keys {
		l.sched.Bound(tenant, k, seq)
	}
}

// mustAdd queues a job in the scheduler, and returns false if its id is already queued. Adding
// cannot fail for a tenant whose policy the scheduler accepted.
func (l *Leader) mustAdd(it sched.Item) bool {
	added, err := l.sched.Add(it)
	if err != nil {
		panic("leader: " + err.Error())
	}
	if added {
		l.measureReady(&it)
	}
	return added
}

// backOff returns the delay after a failed attempt: exponential with full jitter (Brooker,
// "Exponential Backoff and Jitter", 2015). If the lane's retry budget is spent and other jobs are
// waiting, the delay is the maximum, at least RetryHold, plus jitter.
func (l *Leader) backOff(j *engine.Job, doublings int32) time.Duration {
	ceiling := backOffCeiling(j, doublings)
	if b := l.laneState(j.Lane.ID); b.retries >= 1 {
		b.retries--
	} else if l.sched.Query().Starved() {
		hold := max(ceiling, l.cfg.RetryHold)
		return hold + l.draft.jitter(hold/4)
	}
	return l.draft.jitter(ceiling)
}

// jitter returns a random duration in [0, below), or 0 if below is not positive.
func (d *draft) jitter(below time.Duration) time.Duration {
	if below <= 0 {
		return 0
	}
	return time.Duration(d.random() % uint64(below))
}
