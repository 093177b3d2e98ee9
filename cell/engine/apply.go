package engine

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// This file applies a committed log entry, which is the only way in which the state changes.
//
// Every replica must reach the same state from the same entries, even on another release. An entry
// therefore brings its own time and the leader's decisions, each of which is a fact. Suppose that
// an entry of 12:00:05 has three facts:
//
//	SubmitFact   job 18 is accepted
//	OutcomeFact  job 17 has succeeded
//	GrantFact    job 18 is leased to the worker that ran job 17
//
// Apply checks each against the state that the previous one left, so the grant finds job 18 ready.
// It then does the work that is due by 12:00:05, such as waking a job that was delayed until
// 12:00:04. The leader gets three results, from which it answers the callers, and the woken job,
// which it passes to the scheduler.

// Applied describes the effects of one entry. The leader learns from it what has happened beyond
// its own decisions.
type Applied struct {
	// Results has one result for each fact, in their order.
	Results []Result

	// Woken lists the jobs that a timer made ready.
	Woken []*Job
	// Expired lists the jobs that passed their deadline.
	Expired []*Job
	// Ended lists the jobs that finished in this entry.
	Ended []*Job
	// Replaced lists those of them that a job with the same unique key cancelled.
	Replaced []*Job

	// Imported lists the jobs that an import added or changed.
	Imported []*Job
	// Removed lists the jobs that an import or a wipe deleted.
	Removed []cell.JobID
	// Lanes lists the lanes whose mode changed.
	Lanes []cell.Lane

	// Batches lists the job batches that finished.
	Batches []LaneBatch
	// Stored is set if the state refers to payloads in Entry.Logged.
	Stored bool

	posts []post // the webhooks that become jobs at the end of the entry
}

// Result is the effect of applying one fact.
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
	// Early is set if a wake-up found nothing to end, and was only stored.
	Early bool

	// Index is the log index at which a lane operation took effect, now or earlier.
	Index uint64
	// Cursor is the lane's cursor after an import.
	Cursor Cursor
	// Left is the number of records that remain after a wipe.
	Left int64

	// Err is the reason the fact was rejected.
	Err error
}

// resultFor returns the result of a fact that was applied to j.
func resultFor(j *Job) Result { return Result{JobID: j.ID, State: j.State} }

// rejectionFor returns the result of a fact that could not be applied to j.
func rejectionFor(j *Job, err error) Result { return Result{JobID: j.ID, State: j.State, Err: err} }

// applying is the working memory of Apply. Reusing it saves allocations for each entry and job.
type applying struct {
	results   []Result
	submitted Job              // the last submitted job, or its copy
	source    payloadSource    // locates payloads in the entry's bytes
	transfers []creditTransfer // applied after the entry's accounts
}

// begin prepares for an entry and returns an empty result for each of its facts.
func (a *applying) begin(index uint64, e *Entry) []Result {
	a.source = payloadSource{bytes: e.Logged, entry: index}

	facts := len(e.Facts)
	clear(a.results)
	a.results = slices.Grow(a.results[:0], facts)[:facts]
	return a.results
}

// Apply applies a log entry. The index must increase with each call. Apply never fails, because the
// entry is already committed: an invalid fact is rejected in its own result.
func (s *State) Apply(index uint64, e *Entry) Applied {
	applied := s.ApplyObserved(index, e, nil)
	s.applying.results = nil // the caller keeps them
	return applied
}

// ApplyObserved is Apply with an observer, which may be nil and must not change the state. The next
// entry overwrites the results.
func (s *State) ApplyObserved(index uint64, e *Entry, observe Observer) Applied {
	s.index = index
	s.time = max(s.time, e.Time) // a new leader's clock may be behind its predecessor's
	a := Applied{Results: s.applying.begin(index, e)}

	// Record the leader's decisions. They precede the timers, because the leader made them without
	// knowing which timers this entry would fire.
	s.applyUsages(e)
	s.applyFacts(e.Facts, &a, observe)
	s.applyAccounts(e)
	s.applyCreditTransfers()

	// Do the work that those decisions, or the entry's time, made due.
	s.releaseWaiters()
	s.fireTimers(&a)
	s.acceptPosts(&a)
	s.reclaim()
	s.expireKeys()

	// The records are now final. Number their changes for migrations, then pack them.
	s.flushChanges()
	s.compactSlabs()
	s.freezeQueued()

	a.Stored = s.applying.end()
	return a
}

// applyFacts applies facts in order, and shows the observer those that changed the state.
func (s *State) applyFacts(facts []Fact, a *Applied, observe Observer) {
	for i, fact := range facts {
		result := &a.Results[i]
		*result = s.applyFact(fact, a)

		changed := result.Err == nil && !result.Duplicate
		if changed && observe != nil {
			observe(fact, s.observed(fact, result, a))
		}
	}
}

// applyFact passes a fact to its handler. Nothing can be rolled back, so each handler finishes its
// checks before its first change, and a rejection changes nothing.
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
	case *StartFact:
		return s.applyStart(f)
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
	case *UseFact:
		return s.applyUse(f)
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
		return Result{Index: s.index} // its commit is the proof that the cell works
	default:
		// Skipping the fact would let this replica diverge from those that know it.
		panic(fmt.Sprintf("engine: fact of type %T", f))
	}
}

// end moves a job to one of the five final states. The job stays readable until its retention ends
// or it is evicted.
func (s *State) end(j *Job, event jobEvent, a *Applied) {
	// A snapshot in progress must save the job before anything changes.
	s.touch(j)
	s.disarm(j)
	s.ownProgress(j)
	s.returnEstimate(j)

	// Only a further attempt would need these.
	s.setCarryover(j, Carryover{})
	j.Continues = false
	if j.Parked() {
		s.abandonWait(j)
	}

	s.serials.ended++
	j.Finished = s.time
	s.changeStateDisarmed(j, event, false)
	a.Ended = append(a.Ended, j)

	// From now on the job counts toward retention, and its idempotency key can expire.
	j.finishSeq = s.serials.ended
	j.finishedList().push(j)
	s.startWindow(j)

	// A job without links of its own may still be another job's dependency.
	if j.Spec.Links != nil || j.Lane.links != nil || j.Lane.waits != nil {
		s.endLinks(j, event, a)
	}
	if event == eventCancel && j.Attempt > 0 && s.limits.Children {
		s.orphanChildren(j)
	}
	s.endWaits(j)

	// This comes last, because it may evict the job itself.
	s.trimFinished(j.Lane)
}
