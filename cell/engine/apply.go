package engine

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Applied describes the effects of one entry.
type Applied struct {
	// Results has one result for each fact, in their order.
	Results []Result
	// Woken lists the jobs that a timer made ready, and Expired those that passed their deadline.
	Woken, Expired []*Job
	// Ended lists the jobs that finished in this entry.
	Ended []*Job
	// Replaced lists those of them that a job with the same unique key cancelled.
	Replaced []*Job
	// Imported lists the jobs that an import added or changed, Removed the jobs that an import or a
	// wipe deleted, and Lanes the lanes whose mode changed.
	Imported []*Job
	Removed  []cell.JobID
	Lanes    []cell.Lane
	// Batches lists the job batches that finished.
	Batches []LaneBatch
	// Stored is set if the state refers to payloads in Entry.Logged.
	Stored bool

	posts []post
}

// Result is the outcome of applying one fact.
type Result struct {
	// JobID and State describe the fact's job after the fact. State is 0 if the job is no longer
	// retained.
	JobID cell.JobID
	State JobState
	// Duplicate is set if the fact had already been applied and nothing changed.
	Duplicate bool
	// Sidelined is set if the submitted job is in its lane's overflow queue.
	Sidelined bool
	// Replaced is the waiting job that the submitted job replaced, if any.
	Replaced cell.JobID
	// Index is the log index at which a lane operation took effect, now or earlier.
	Index uint64
	// Cursor is the lane's cursor after an import.
	Cursor Cursor
	// Left is the number of records that remain after a wipe.
	Left int64
	// Err is the reason the fact was rejected.
	Err error
}

// Apply applies a log entry. The index must increase with each call. Apply never fails: an invalid
// fact is rejected in its own result.
func (s *State) Apply(index uint64, e *Entry) Applied {
	a := s.ApplyObserved(index, e, nil)
	s.results = nil // the caller keeps them
	return a
}

// ApplyObserved is Apply with an observer, which may be nil and must not change the state. The next
// entry overwrites the results.
func (s *State) ApplyObserved(index uint64, e *Entry, observe Observer) Applied {
	s.index = index
	s.time = max(s.time, e.Time)
	s.source = payloadSource{bytes: e.Logged, entry: index}
	s.applyUsages(e)
	clear(s.results)
	s.results = slices.Grow(s.results[:0], len(e.Facts))[:len(e.Facts)]
	a := Applied{Results: s.results}
	for i, f := range e.Facts {
		a.Results[i] = s.applyFact(f, &a)
		if r := &a.Results[i]; observe != nil && r.Err == nil && !r.Duplicate {
			observe(f, s.observed(f, r, &a))
		}
	}
	s.applyAccounts(e)
	s.applyShares()
	s.release()
	s.fireTimers(&a)
	s.acceptPosts(&a)
	s.reclaim()
	s.expireKeys()
	s.flushChanges()
	s.compactSlabs()
	s.freezeQueued()
	a.Stored = s.source.next > 0
	s.submitted, s.source = Job{}, payloadSource{} // they alias the entry
	return a
}

// applyAccounts stores the entry's scheduler accounts. An account with an unknown owner is skipped,
// because accounts have no result that could carry an error.
func (s *State) applyAccounts(e *Entry) {
	for i := range e.Accounts {
		// Charges in the entry that fences a lane still belong to the lane.
		if l := s.Lane(e.Accounts[i].Lane); l != nil &&
			(l.isOpen() || l.Mode == cell.ModeFenced && l.Fence == s.index) {
			s.touchLane(l)
			l.Account = e.Accounts[i].Account
		}
	}
	for i := range e.TenantAccounts {
		if t := s.tenants[e.TenantAccounts[i].Tenant]; t != nil {
			s.touchTenant(t)
			t.Account = e.TenantAccounts[i].Account
		}
	}
	for i := range e.OrganizationAccounts {
		if o := s.organizations[e.OrganizationAccounts[i].Organization]; o != nil {
			s.touchOrganization(o)
			o.Account = e.OrganizationAccounts[i].Account
		}
	}
}

func (s *State) applyFact(f Fact, a *Applied) Result {
	switch f := f.(type) {
	case *SubmitFact:
		return s.applySubmit(f, a)
	case *OutcomeFact:
		return s.applyOutcome(f, a)
	case *GrantFact:
		return s.applyGrant(f)
	case *CancelFact:
		return s.applyCancel(f, a)
	case *RetryFact:
		return s.applyRetry(f)
	case *ChargeFact:
		return s.applyCharge(f)
	case *CheckpointFact:
		return s.applyCheckpoint(f)
	case *LogFact:
		return s.applyLog(f)
	case *PolicyFact:
		return s.applyPolicy(f, a)
	case *LimitsFact:
		return s.applyLimits(f)
	case *BudgetsFact:
		return s.applyBudgets(f)
	case *SpendFact:
		return s.applySpend(f)
	case *BudgetStopFact:
		return s.applyBudgetStop(f)
	case *OrganizationFact:
		return s.applyOrganization(f)
	case *ObjectFact:
		return s.applyObject(f)
	case *DeleteFact:
		return s.applyDelete(f)
	case *PriorityFact:
		return s.applyPriority(f)
	case *RunNowFact:
		return s.applyRunNow(f)
	case *BatchFact:
		return s.applyBatch(f, a)
	case *PostFact:
		return s.applyPost(f, a)
	default:
		return s.applyLaneFact(f, a)
	}
}

// applyLaneFact applies the facts that affect a whole lane.
func (s *State) applyLaneFact(f Fact, a *Applied) Result {
	switch f := f.(type) {
	case *StageFact:
		return s.applyStage(f, a)
	case *TrackFact:
		return s.applyTrack(f)
	case *ModeFact:
		return s.applyMode(f, a)
	case *ImportFact:
		return s.applyImport(f, a)
	case *WipeFact:
		return s.applyWipe(f, a)
	case *EraseFact:
		return s.applyErase(f, a)
	case *ProveFact:
		return Result{Index: s.index}
	default:
		panic(fmt.Sprintf("engine: fact of type %T", f))
	}
}

func (s *State) applyPolicy(f *PolicyFact, a *Applied) Result {
	if o := f.Policy.Organization; o != "" && s.organizations[o] == nil {
		return Result{Err: ErrOrganizationUnknown}
	}
	t := s.tenants[f.Policy.Tenant]
	if t == nil {
		t = s.newTenant(f.Policy.Tenant, cell.ModeOpen)
	}
	if f.Policy.Epoch < t.Policy.Epoch {
		return Result{Err: ErrPolicyStale}
	}
	s.setPolicy(t, &f.Policy)
	if t.away() && f.Policy.Epoch > max(t.lanes[0].Epoch, t.lanes[1].Epoch) {
		for _, l := range t.lanes {
			s.setMode(l, cell.ModeOpen, l.Epoch, cell.Move{})
			s.resetLane(l)
			l.Fence = 0
			a.Lanes = append(a.Lanes, l.ID)
		}
	}
	return Result{}
}

// away reports whether both of the tenant's lanes are empty tombstones. A new policy then means
// that the tenant is assigned to this cell again. While one lane is here or arriving, a policy
// implies nothing about the other.
func (t *Tenant) away() bool {
	for _, l := range t.lanes {
		if l.Mode != cell.ModeTombstone || l.Left() > 0 {
			return false
		}
	}
	return true
}

// setPolicy replaces the tenant's policy. p must not be older than the current one.
func (s *State) setPolicy(t *Tenant, p *tenancy.TenantPolicy) {
	for _, l := range t.lanes {
		s.touchLane(l)
	}
	if p.Starts.Jobs != t.Policy.Starts.Jobs {
		s.touchTenant(t)
	}
	for _, id := range p.QuotaResets.BudgetsSince(t.Policy.QuotaResets) {
		s.resetSpending(t, id)
	}
	t.Policy = *p
	t.Policy.PlanSchedules = s.internPlanSchedules(p.PlanSchedules)
	s.enroll(t)
	if kept := startsKept(t); kept != len(t.starts.at) {
		t.starts.keep(kept)
	}
}

// internPlanSchedules lets the tenants of a plan share one copy of its schedules. Forgetting the
// known values only costs further copies.
func (s *State) internPlanSchedules(v tenancy.PlanSchedules) tenancy.PlanSchedules {
	const knownMax = 1024
	if known, ok := s.planSchedules[v]; ok || v == "" {
		return known
	}
	if s.planSchedules == nil || len(s.planSchedules) == knownMax {
		s.planSchedules = map[tenancy.PlanSchedules]tenancy.PlanSchedules{}
	}
	s.planSchedules[v] = v
	return v
}

func (s *State) newTenant(id cell.TenantID, mode cell.Mode) *Tenant {
	if len(s.spareTenants) == 0 {
		rooms := slices.Grow([]tenantBlock(nil), min(1+len(s.tenants)/8, tenantBlocksMax))
		s.spareTenants = rooms[:cap(rooms)] // use the allocator's rounding too
	}
	room := &s.spareTenants[0]
	s.spareTenants = s.spareTenants[1:]
	t := &room.tenant
	t.written = s.generation
	for _, c := range cell.Classes() {
		l := &room.lanes[c.Index()]
		*l = Lane{
			ID: cell.Lane{Tenant: id, Class: c}, Tenant: t, Mode: mode, written: s.generation,
			contents: &s.noContents, migrationState: &s.noMigration,
		}
		if !l.isOpen() {
			s.ownMigration(l)
		}
		t.lanes[c.Index()] = l
		s.lanes = append(s.lanes, l)
		s.keepers.Place(l, l.isOpen())
		s.byMemory.Place(l, l.isOpen())
	}
	s.tenants[id] = t
	return t
}

func (s *State) applyLimits(f *LimitsFact) Result {
	if err := f.Limits.Validate(); err != nil {
		return Result{Err: err}
	}
	s.limits = f.Limits
	return Result{}
}

func (s *State) applySubmit(f *SubmitFact, a *Applied) Result {
	// Only the leader counts pinned results against a submission. An earlier fact of this entry may
	// have pinned more, which must not reject a job that the leader has accepted.
	x := Extra{CellBytes: -s.pinnedBytes}
	if s.pinnedBytes > 0 {
		if l := s.Lane(cell.Lane{Tenant: f.Tenant, Class: f.Class}); l != nil {
			x.LaneBytes = -l.PinnedBytes()
		}
	}
	r, hash, done := s.precheck(f, x)
	if done {
		return r
	}
	l := s.Lane(cell.Lane{Tenant: f.Tenant, Class: f.Class})
	if l.Epoch != 0 {
		if r := s.key(l, hash).ended; r != nil && f.Spec.Key != "" {
			s.expireKey(l, r) // its window has passed
		}
		s.touchLane(l)
		l.Submitted++
	}
	s.accepted++
	j := &s.submitted
	*j = Job{
		ID: f.ID, Seq: s.accepted, Lane: l, Spec: s.shapes.keep(&f.Spec), BodyHash: f.BodyHash,
		Created: s.time, WakeAt: f.Spec.NotBefore, State: Ready,
		packed: f.Packed, Progress: &s.noProgress,
	}
	if j.WakeAt > s.time {
		j.State = Delayed
	}
	s.stub(j, &s.source)
	if s.shelve(j) {
		s.enterKeys(j, true)
		s.count(j, 1)
	} else {
		j = new(*j)
		j.Spec.Content = j.Spec.Content.clone() // the fact's content aliases the entry
		if j.Spec.Links != nil {
			r.Replaced = s.acceptLinks(j, a)
		}
		s.insert(j, true)
		s.mark(j)
	}
	if f.Spec.Key != "" {
		s.addKey(l, hash, liveKey(j))
	}
	return Result{JobID: j.ID, State: j.State, Sidelined: j.Spec.Sidelined, Replaced: r.Replaced}
}

// insert adds a job to every index. accepted is true for a new submission and false for an import.
func (s *State) insert(j *Job, accepted bool) {
	s.jobs.Add(tagOf(s.seed, j.ID), int32(s.all.Len()))
	s.admit(j, accepted)
}

// admit is insert without the index by id.
func (s *State) admit(j *Job, accepted bool) {
	j.written = uint32(s.generation) // not part of a snapshot in progress
	s.list(j)
	if !j.State.Ended() {
		s.enterKeys(j, accepted)
	}
	s.count(j, 1)
	s.arm(j)
}

// list adds a job to State.all and to its lane's ordered list.
func (s *State) list(j *Job) {
	j.position = int32(s.all.Len())
	s.all.Push(j)
	s.ownContents(j.Lane)
	j.Lane.list.Put(j.Seq, j)
}

// Extra is the usage that the entry under construction adds to the state.
type Extra struct {
	LaneJobs, LaneBytes, CellJobs, CellBytes, Keys int64
	// Closes names a batch that the entry closes before the submission.
	Closes string
}

// Precheck returns the result and true if a submission is a duplicate or would be rejected. It
// returns false if the submission must be logged, in which case Apply would accept it.
func (s *State) Precheck(f *SubmitFact, x Extra) (Result, bool) {
	r, _, done := s.precheck(f, x)
	return r, done
}

// precheck is like Precheck but also returns the idempotency key's hash.
func (s *State) precheck(f *SubmitFact, x Extra) (Result, keyHash, bool) {
	var hash keyHash
	l := s.Lane(cell.Lane{Tenant: f.Tenant, Class: f.Class})
	if l == nil {
		return Result{Err: ErrTenantUnknown}, hash, true
	}
	if err := l.CheckLane(f.Epoch); err != nil {
		return Result{JobID: f.ID, Err: err}, hash, true
	}
	if f.Spec.Key != "" {
		hash = hashKey(f.Spec.Key)
		if k := s.key(l, hash); k.stands() && !s.keyExpired(l, k) {
			return s.repeated(f, k.record()), hash, true
		}
		if err := s.checkKeys(x); err != nil {
			return Result{Err: err}, hash, true
		}
	}
	if f.Spec.Links != nil {
		if r, done := s.precheckLinks(l, f, x.Closes); done {
			return r, hash, true
		}
	}
	if _, taken := s.positionOf(f.ID); taken {
		return Result{Err: ErrJobIDTaken}, hash, true
	}
	if err := s.checkBacklog(l, f.Spec.Bytes(), x); err != nil {
		return Result{Err: err}, hash, true
	}
	return Result{}, hash, false
}

// checkKeys returns a *cell.LimitError if the cell cannot store another idempotency key.
func (s *State) checkKeys(x Extra) error {
	if s.keyRecords+x.Keys < s.limits.KeyRecordsMax {
		return nil
	}
	return &cell.LimitError{
		Limit: "key_records_max", Scope: cell.ScopeCell, Value: s.keyRecords + x.Keys + 1,
		Bound:      s.limits.KeyRecordsMax,
		RetryAfter: time.Minute, Remedy: "wait until older idempotency keys expire, or have an " +
			"operator raise the limit; jobs without a key are not affected",
	}
}

func (s *State) repeated(f *SubmitFact, r keyRecord) Result {
	if r.body != f.BodyHash {
		return Result{JobID: r.job, Err: &KeyTakenError{Key: f.Spec.Key, JobID: r.job}}
	}
	res := Result{JobID: r.job, Duplicate: true}
	if j := s.Job(r.job); j != nil {
		res.State, res.Sidelined = j.State, j.Spec.Sidelined
	}
	return res
}

// checkBacklog returns a *cell.LimitError if a job of this size would exceed the backlog limit of
// its lane or of the cell.
func (s *State) checkBacklog(l *Lane, bytes int64, x Extra) error {
	jobsMax, bytesMax := l.Tenant.bounds(s.limits)
	checks := [...]struct {
		limit        string
		scope        cell.Scope
		value, bound int64
	}{
		{"backlog_jobs_max", cell.ScopeLane, l.liveJobs + x.LaneJobs + 1, jobsMax},
		{"backlog_bytes_max", cell.ScopeLane, l.liveBytes + x.LaneBytes + bytes, bytesMax},
		{"backlog_jobs_max", cell.ScopeCell, s.liveJobs + x.CellJobs + 1, s.limits.LiveJobsMax},
		{"backlog_bytes_max", cell.ScopeCell, s.liveBytes + x.CellBytes + bytes, s.limits.LiveBytesMax},
	}
	for _, c := range checks {
		if c.value > c.bound {
			// A negative x.LaneBytes is an allowance beyond the limit.
			if err := s.CheckEmptyBacklog(l, 1, bytes+min(0, x.LaneBytes)); err != nil {
				return err
			}
			return &cell.LimitError{
				Limit: c.limit, Scope: c.scope, Value: c.value, Bound: c.bound, RetryAfter: time.Second,
				Remedy: "wait until waiting jobs have run, or add workers",
			}
		}
	}
	return nil
}

// CheckEmptyBacklog returns a *cell.LimitError for jobs that would not fit even if all of the
// lane's other jobs finished.
func (s *State) CheckEmptyBacklog(l *Lane, jobs, bytes int64) error {
	jobsMax, bytesMax := l.Tenant.bounds(s.limits)
	switch objects := l.objects.size(); {
	case jobs > jobsMax:
		return NeverFits("backlog_jobs_max", jobs, jobsMax)
	case bytes > bytesMax:
		return NeverFits("backlog_bytes_max", bytes, bytesMax)
	case bytes+objects > bytesMax:
		return &cell.LimitError{
			Limit: "backlog_bytes_max", Scope: cell.ScopeLane, Value: bytes + objects,
			Bound: bytesMax, RetryAfter: time.Minute, // job batches expire
			Remedy: "this request and the tenant's schedules and job batches alone exceed it; " +
				"delete some of them, or have an operator raise the limit",
		}
	default:
		return nil
	}
}

// NeverFits returns the error for a request that exceeds one of a lane's limits by itself. It has
// no retry time, because waiting cannot help.
func NeverFits(limit string, value, bound int64) error {
	return &cell.LimitError{
		Limit: limit, Scope: cell.ScopeLane, Value: value, Bound: bound,
		Remedy: "this request alone exceeds it; send less, or have an operator raise the limit",
	}
}

// bounds returns the backlog limits of each of the tenant's lanes.
func (t *Tenant) bounds(limits Limits) (jobs, bytes int64) {
	jobs, bytes = limits.LiveJobsMax, limits.LiveBytesMax
	if t.Policy.BacklogJobsMax > 0 && !t.Policy.Terms.Observes(tenancy.LimitBacklogJobs) {
		jobs = min(jobs, t.Policy.BacklogJobsMax)
	}
	if t.Policy.BacklogBytesMax > 0 && !t.Policy.Terms.Observes(tenancy.LimitBacklogBytes) {
		bytes = min(bytes, t.Policy.BacklogBytesMax)
	}
	return jobs, bytes
}

func (s *State) applyGrant(f *GrantFact) Result {
	j := s.Job(f.ID)
	if j == nil {
		return Result{JobID: f.ID, Err: ErrJobUnknown}
	}
	if err := j.Lane.CheckLane(0); err != nil {
		return Result{JobID: j.ID, State: j.State, Err: err}
	}
	if f.Resume {
		return s.resume(j, f.Lease.Token)
	}
	if _, ok := next(j.State, eventGrant, false); !ok {
		return Result{
			JobID: j.ID, State: j.State, Err: &StateError{JobID: j.ID, State: j.State, Asked: eventGrant.String()},
		}
	}
	s.move(j, eventGrant, false)
	s.ownProgress(j)
	j.Attempt++
	j.LeasedAt = s.time
	j.LastOutcome = OutcomeNone
	charged := f.Lease.Charged
	j.Lease = f.Lease
	j.Lease.Charged = 0
	j.Lease.Token.Epoch = max(j.Lane.Tenant.Policy.Epoch, j.Lane.Epoch)
	j.Lease.Token.Attempt = j.Attempt
	s.charge(j, charged)
	s.started(j.Lane.Tenant)
	s.spendBudgets(j, f.Units)
	if l := j.Lane; l.Epoch != 0 {
		s.touchLane(l)
		l.Granted++
	}
	return Result{JobID: j.ID, State: j.State}
}

// Resumes reports whether the lost lease t can be resumed, which requires that the job has not been
// granted since.
func (j *Job) Resumes(t Token) bool {
	_, waits := next(j.State, eventResume, false)
	return waits && j.Attempt > 0 && j.Lease.Token == t &&
		(j.LastOutcome == OutcomeLoss || j.LastOutcome == OutcomeCrash)
}

// resume undoes the loss of a lease.
func (s *State) resume(j *Job, t Token) Result {
	if !j.Resumes(t) {
		return Result{JobID: j.ID, State: j.State, Err: ErrLeaseStale}
	}
	s.move(j, eventResume, false)
	s.unrecordLoss(j)
	j.Lost--
	if j.LastOutcome == OutcomeCrash {
		j.Crashes--
	}
	j.LastOutcome = OutcomeNone
	return Result{JobID: j.ID, State: j.State}
}

func (s *State) applyCharge(f *ChargeFact) Result {
	j, r := s.leased(f.ID, f.Token)
	if r.Err == nil {
		s.touch(j)
		s.charge(j, f.Charged)
	}
	return r
}

// charge sets the current attempt's total charge. A negative total counts as zero, and sums
// saturate.
func (s *State) charge(j *Job, total cell.Cost) {
	if j.Lease.Private {
		return
	}
	total = max(total, 0)
	delta := total - j.Lease.Charged
	s.touchLane(j.Lane)
	j.Lease.Charged = total
	j.Charged = addCost(j.Charged, delta)
	j.Lane.Charged = addCost(j.Lane.Charged, delta)
}

// addCost returns sum+delta, clamped to the range of non-negative costs. sum must not be negative.
func addCost(sum, delta cell.Cost) cell.Cost {
	if delta > math.MaxInt64-sum {
		return math.MaxInt64
	}
	return max(sum+delta, 0)
}

// addResources returns sum+more. Components saturate, and negative ones count as zero.
func addResources(sum, more *cell.Resources) *cell.Resources {
	if more == nil {
		return sum
	}
	var total cell.Resources
	if sum != nil {
		total = *sum
	}
	for i, v := range more {
		total[i] = int64(addCost(cell.Cost(total[i]), cell.Cost(max(v, 0))))
	}
	return &total
}

func (s *State) applyOutcome(f *OutcomeFact, a *Applied) Result {
	j, r := s.CheckOutcome(f)
	if r.Err != nil || r.Duplicate {
		return r
	}
	s.touch(j)
	s.charge(j, f.Charged)
	s.meterOutcome(j, f)
	j.Ran = max(f.Ran, 0)
	if f.Teaches() && !j.Lease.Private {
		s.learn(j.Lane.Tenant, j.Spec.Operation, f.Charged)
		s.settleUsage(j, f.Charged)
	}
	s.recordOutcome(j, f)
	if f.Carryover != nil {
		s.setCarryover(j, *f.Carryover)
	}

	d := s.Decision(j, f)
	j.Failed, j.Crashes = d.Strikes.Failures, d.Strikes.Crashes
	if f.Kind == OutcomeLoss || f.Kind == OutcomeCrash {
		j.Lost++
	}

	switch d.State {
	case Succeeded:
		s.setResult(j, f.Result)
		s.end(j, eventSucceed, a)
	case Failed:
		s.end(j, eventFailFinally, a)
	case Quarantined:
		s.end(j, eventQuarantine, a)
	case Cancelled:
		s.replace(j, j.Spec.Links.ReplacedBy, a)
	case Ready:
		s.requeue(j, f)
	case Delayed, Leased, Expired:
		panic("engine: an outcome cannot leave a job " + d.State.String())
	}
	j.LastOutcome = f.Kind
	return Result{JobID: j.ID, State: j.State}
}

// cutText truncates text to at most n bytes at a rune boundary, so that it stays valid UTF-8.
func cutText(text string, n int) string {
	if len(text) <= n {
		return text
	}
	for n > 0 && !utf8.RuneStart(text[n]) {
		n--
	}
	return strings.Clone(text[:n])
}

// CheckOutcome returns the outcome's job, or nil, and its result. A result that is neither an error
// nor a duplicate means that Apply would accept the outcome.
func (s *State) CheckOutcome(f *OutcomeFact) (*Job, Result) {
	j := s.Job(f.ID)
	if j == nil {
		return nil, Result{JobID: f.ID, Err: ErrJobUnknown}
	}
	r := Result{JobID: j.ID, State: j.State}
	r.Err = j.Lane.CheckLane(f.Epoch)
	if r.Err != nil {
		return j, r
	}
	switch {
	case j.Lease.Token != f.Token || j.Attempt == 0:
		r.Err = ErrLeaseStale
	case j.State == Leased:
	case j.LastOutcome == f.Kind && f.Kind != OutcomeNone:
		r.Duplicate = true
	default:
		r.Err = ErrLeaseStale
	}
	return j, r
}

// requeue ends the lease of a job that will run again.
func (s *State) requeue(j *Job, f *OutcomeFact) {
	e, wakeAt := eventFail, f.WakeAt
	switch f.Kind {
	case OutcomeRelease:
		e = eventRelease
	case OutcomeLoss, OutcomeCrash:
		e = eventLose
	case OutcomePreempt:
		e, wakeAt = eventPreempt, 0
	case OutcomeFailure, OutcomeFatal, OutcomeSuccess, OutcomeNone:
	}

	s.touch(j)
	s.disarm(j)
	j.WakeAt = wakeAt
	s.moveDisarmed(j, e, wakeAt > s.time)
}

func (s *State) applyCancel(f *CancelFact, a *Applied) Result {
	j := s.JobOf(f.Tenant, f.ID)
	if j == nil {
		return Result{JobID: f.ID, Err: ErrJobUnknown}
	}
	if err := j.Lane.CheckLane(f.Epoch); err != nil {
		return Result{JobID: j.ID, State: j.State, Err: err}
	}
	if j.State.Ended() {
		return Result{JobID: j.ID, State: j.State, Duplicate: true}
	}
	s.touch(j)
	if j.State == Leased {
		s.charge(j, f.Charged)
		s.recordAttempt(j, j.lastAttempt(AttemptCancelled, s.time.Sub(j.LeasedAt)))
	}
	s.end(j, eventCancel, a)
	return Result{JobID: j.ID, State: j.State}
}

// move changes a job's state. The event must be valid in the current state.
func (s *State) move(j *Job, e jobEvent, waits bool) {
	s.touch(j)
	s.disarm(j)
	s.moveDisarmed(j, e, waits)
}

// moveDisarmed is like move for a job whose timer has already been removed.
func (s *State) moveDisarmed(j *Job, e jobEvent, waits bool) {
	to, ok := next(j.State, e, waits)
	if !ok {
		panic(fmt.Sprintf("engine: %v, which is %v, cannot %v", j.ID, j.State, e))
	}
	switch ended := j.State.Ended(); {
	case ended == to.Ended(): // only the per-state counters change
		s.countState(j, -1)
		j.State = to
		s.countState(j, 1)
	case ended:
		s.count(j, -1)
		j.State = to
		s.enterKeys(j, false)
		s.count(j, 1)
	default:
		s.count(j, -1)
		j.State = to
		s.leaveKeys(j)
		s.count(j, 1)
	}
	s.arm(j)
}

// end moves a job to one of the five final states.
func (s *State) end(j *Job, e jobEvent, a *Applied) {
	s.touch(j)
	s.disarm(j)
	s.ownProgress(j)
	s.setCarryover(j, Carryover{})
	s.ended++
	j.Finished = s.time
	s.moveDisarmed(j, e, false)
	a.Ended = append(a.Ended, j)
	j.finishSeq = s.ended
	j.finishedList().push(j)
	s.startWindow(j)
	if j.Spec.Links != nil || j.Lane.links != nil {
		s.endLinks(j, a)
	}
	s.trimFinished(j.Lane)
}

// countState adds n, 1 or -1, to the counters of the job's state.
func (s *State) countState(j *Job, n int64) {
	s.counts[j.State] += n
	j.Lane.addState(j, n)
	if s.inspection != nil {
		s.inspection.follow(j, n, true)
	}
	if j.State == Leased {
		s.countHeld(j, n)
	}
}

// count adds n, 1 or -1, to every counter that includes the job.
func (s *State) count(j *Job, n int64) {
	l := j.Lane
	s.countState(j, n)
	if s.inspection != nil {
		s.inspection.follow(j, n, false)
	}
	if j.history() != "" {
		l.countDetails(j, n)
	}
	if j.State.Ended() {
		s.countFinished(j, n)
		return
	}
	b := n * j.Bytes()
	s.liveJobs += n
	s.liveBytes += b
	l.liveJobs += n
	l.liveBytes += b
	f := j.Footprint()
	l.backlog.Add(f, n)
	s.countFootprint(l, f, n)
	l.operations.add(j.Spec.Operation, n)
	if o := l.Tenant.organization; o != nil {
		o.add(n, b, 0)
	}
}

func (s *State) countFinished(j *Job, n int64) {
	l := j.Lane
	b, f := l.addFinished(j, n)
	s.indexSpent(j, n)
	switch {
	case j.Pinned():
		s.liveBytes += b
		s.pinnedBytes += b
		s.countFootprint(l, f, n)
		l.indexPin(j, n)
		if o := l.Tenant.organization; o != nil {
			o.add(0, b, 0)
		}
	case l.isOpen():
		s.finishedBytes += b
		s.evictable.Add(f, n)
		s.keepers.Fix(l)
		s.byMemory.Fix(l)
	default:
		s.inactiveBytes += b
		s.inactive.Add(f, n)
	}
}
