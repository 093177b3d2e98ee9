package ledger

import (
	"slices"
	"time"
)

// replaced reports whether a later submission may have replaced the job.
func (a *audit) replaced(j *Job) bool {
	if !j.Replace {
		return false
	}
	return slices.ContainsFunc(a.byTenant[j.Tenant], func(o *Job) bool {
		return o != j && o.UniqueKey == j.UniqueKey && o.mayExist() &&
			o.Submissions[len(o.Submissions)-1].End >= j.submitted()
	})
}

// mayBeGone reports whether the cell may have dropped the job by the given time, provided that it
// finished. Whose jobs a full cell may evict is the subject of checkRetained.
func (a *audit) mayBeGone(j *Job, at time.Duration) bool {
	return a.outlived(j, at) || a.crowded(j.Tenant, at)
}

// outlived reports whether the job's retention may have ended by the given time.
func (a *audit) outlived(j *Job, at time.Duration) bool {
	finished := j.submitted()
	if len(j.Runs) > 0 && !j.mayBeCancelled() {
		finished = j.Runs[0].Begin
	}
	return a.replaced(j) || j.Retention > 0 && at+a.Skew >= finished+j.Retention
}

// mayEndUnrun reports whether the job has a reason to finish without a run.
func (a *audit) mayEndUnrun(j *Job) bool {
	return j.mayBeCancelled() || j.Deadline > 0 || j.After != "" || j.Follows != "" || a.replaced(j)
}

func checkFinished(a *audit) {
	for _, j := range a.kept {
		for _, v := range j.Views {
			if v.State == Missing && v.Begin > j.acceptedBy() {
				hadChance := j.firstStart() < v.End || a.mayEndUnrun(j)
				a.expect(hadChance && a.mayBeGone(j, v.End), j,
					"The job is gone at %s.", seconds(v.End))
			}
		}
		last := j.lastView().State
		a.expect(last.Final() || last == Missing, j, "The job is still %q at the end.", last)
	}
}

func checkIntact(a *audit) {
	for _, r := range a.Strays {
		a.expect(false, nil,
			"Job %s of %s ran with a payload that nobody submitted.", r.ID, r.Tenant)
	}
	for _, j := range a.all {
		for _, r := range j.Runs {
			same := r.Tenant == j.Tenant && r.Operation == j.Operation && r.Payload == j.Payload
			a.expect(same, j, "Attempt %d got the tenant %s, the operation %s and the payload %s.",
				r.Attempt, r.Tenant, r.Operation, r.Payload)
		}
		for _, v := range j.Views {
			a.expect(v.Payload == "" || v.Payload == j.Payload, j,
				"The API shows the payload %s.", v.Payload)
			if v.State == Succeeded && v.Result != "" {
				checkResult(a, j, v)
			}
		}
		checkUsage(a, j)
	}
}

func checkResult(a *audit, j *Job, v View) {
	i := slices.IndexFunc(j.Runs, func(r Run) bool { return r.Result == v.Result })
	a.expect(i >= 0, j, "No handler returned the result %s.", v.Result)
	if i >= 0 {
		stale := slices.ContainsFunc(j.Runs, func(r Run) bool {
			return r.Attempt > j.Runs[i].Attempt
		})
		a.expect(!stale, j,
			"The result is that of attempt %d, which had lost the job.", j.Runs[i].Attempt)
	}
}

func checkUsage(a *audit, j *Job) {
	v := j.lastView()
	if v.State != Succeeded || j.mayBeRetried() {
		return
	}

	least, most := 0, 0
	for _, r := range j.Runs {
		most += len(r.Calls)
		if a.heard(r) && r.Ending == Returned {
			least = len(r.Calls)
		}
	}
	a.expect(float64(least) <= v.Calls && v.Calls <= float64(most), j,
		"The API shows %v calls, but handlers reported %d to %d.", v.Calls, least, most)
}

func checkJustified(a *audit) {
	for _, j := range a.kept {
		for _, v := range j.Views {
			a.expect(a.justified(j, v), j, "Nothing explains why the job is %s at %s.",
				v.State, seconds(v.End))
		}
	}
}

// justified leaves failures to checkAttemptsGranted.
func (a *audit) justified(j *Job, v View) bool {
	switch v.State {
	case Succeeded:
		return slices.ContainsFunc(j.Runs, func(r Run) bool {
			return r.Ending == Returned && r.End <= v.End
		})
	case Cancelled:
		return mayApply(j.Cancellations, Span{0, v.End}) || a.replaced(j) || a.stranded(j)
	case Expired:
		return j.Deadline > 0 && v.End+a.Skew >= j.submitted()+j.Deadline
	case Quarantined:
		lost := 0
		for _, r := range j.Runs {
			if !a.heard(r) {
				lost++
			}
		}
		return lost >= crashesMax
	case Delayed, Leased, Failed, Missing:
	}
	return true
}

// stranded reports whether the job may have been cancelled because of the jobs that it waits for.
func (a *audit) stranded(j *Job) bool {
	if j.After != "" {
		return !j.RunOnFailure && a.Jobs[j.After].outcome() != Succeeded
	}
	return j.Follows == OnSuccess || j.Follows == OnFailure // see checkBatched
}

func checkOneOutcome(a *audit) {
	for _, j := range a.kept {
		for i, first := range j.Views {
			if !first.State.Final() {
				continue
			}
			for _, later := range j.Views[i+1:] {
				if later.Begin > first.End && later.State != Missing &&
					!mayApply(j.Retries, Span{first.Begin, later.End}) {
					sameResult := later.Result == first.Result || later.Result == "" ||
						first.Result == ""
					a.expect(later.State == first.State && sameResult, j,
						"The outcome that was seen at %s had changed at %s.",
						seconds(first.End), seconds(later.End))
				}
			}
		}
		for _, retry := range j.Retries {
			if retry.Effect == Applied && j.outcome() == Succeeded {
				a.expect(j.Runs[len(j.Runs)-1].End > retry.Begin || j.mayBeCancelled(), j,
					"The job succeeded after its retry without running again.")
			}
		}
	}
}

func checkRejected(a *audit) {
	for _, j := range a.all {
		if len(j.Submissions) > 0 && !j.mayExist() {
			a.expect(len(j.Runs) == 0, j, "The job ran although every submission was rejected.")
		}
	}
}

func checkIdempotent(a *audit) {
	for _, j := range a.kept {
		if j.UniqueKey != "" {
			continue // a repeat may be answered with another job
		}
		when, id, _ := j.Acceptance()
		for _, r := range j.Runs {
			a.expect(r.ID == id, j, "The payload of job %s also ran as job %s.", id, r.ID)
		}
		for _, s := range j.Submissions {
			if s.Begin <= when.End || s.Effect != Applied {
				continue
			}
			a.expect(!s.Altered && s.ID == id && s.Duplicate, j,
				"The repeat at %s was neither rejected nor a duplicate of the same job.",
				seconds(s.Begin))
		}
	}
}

func checkListed(a *audit) {
	for _, t := range sortedValues(a.Tenants) {
		if t.Listed == nil {
			continue
		}
		times := map[string]int{}
		for _, id := range t.Listed {
			times[id]++
			owner := a.byID[id]
			a.expect(times[id] == 1 && (owner == nil || owner.Tenant == t.Name), owner,
				"The list of %s has job %s %d times.", t.Name, id, times[id])
		}
		for _, j := range a.byTenant[t.Name] {
			// The last view is later than the list.
			if _, id, ok := j.Acceptance(); ok && j.lastView().State.Final() {
				a.expect(times[id] > 0, j, "The list of %s lacks the job.", t.Name)
			}
		}
	}
}

// sweepDelayMax is how long a job may outlast its retention.
const sweepDelayMax = 10 * time.Second

func checkForgotten(a *audit) {
	for _, j := range a.kept {
		v, finished := j.lastView(), j.lastEnd()
		if j.Retention > 0 && finished < Forever && !j.mayBeCancelled() &&
			v.Begin > a.arrival(a.arrival(finished)+j.Retention+a.Skew+sweepDelayMax) {
			a.expect(!v.State.Final(), j, "The job has outlasted its retention.")
		}
	}
}

// endsInFailure reports whether the job was last seen failed, or has vanished without any other
// possible outcome.
func (a *audit) endsInFailure(j *Job) bool {
	if j.lastView().State != Missing {
		return j.outcome() == Failed
	}
	return len(j.Runs) > 0 && !j.hasRun(Returned) && !a.mayEndUnrun(j)
}

func checkCancelled(a *audit) {
	for _, j := range a.kept {
		for _, c := range j.Cancellations {
			for _, v := range j.Views {
				if v.Begin < c.End || v.State == Missing ||
					mayApply(j.Retries, Span{c.Begin, v.End}) {
					continue
				}
				switch c.Effect {
				case Applied:
					a.expect(v.State == Cancelled, j,
						"The cancellation won, but the job is %s.", v.State)
				case NotApplied:
					a.expect(v.State.Final(), j,
						"The cancellation came too late, but the job is %s.", v.State)
				case Unknown:
				}
			}
		}
	}
}

// stopDelayMax is how long a running handler may go on until its worker next hears from the cell.
const stopDelayMax = 5 * time.Second

func checkStopped(a *audit) {
	for _, j := range a.kept {
		for _, v := range j.Views {
			if !v.State.Final() {
				continue
			}
			known := a.arrival(v.End)
			for _, r := range j.Runs {
				if mayApply(j.Retries, Span{v.Begin, r.Begin}) || !a.heard(r) {
					continue
				}
				a.expect(r.Begin <= known, j,
					"Attempt %d started after the job was %s.", r.Attempt, v.State)
				if v.State == Cancelled && j.Timeout == 0 {
					a.expect(r.End <= a.arrival(known+stopDelayMax), j,
						"Attempt %d was not told to stop.", r.Attempt)
				}
			}
		}
		if j.FinishedBy > j.acceptedBy() && len(j.Runs) > 0 {
			a.expect(j.firstStart() <= a.arrival(j.FinishedBy), j,
				"The job started after a bulk cancellation.")
		}
		if j.Deadline > 0 && !j.mayBeRetried() {
			latest := a.arrival(j.acceptedBy() + j.Deadline + a.Skew)
			a.expect(len(j.Runs) == 0 || j.firstStart() <= latest, j,
				"The job started after its deadline.")
		}
	}
}

func checkNotEarly(a *audit) {
	for _, j := range a.all {
		if j.Delay > 0 && len(j.Runs) > 0 && !j.Replace {
			a.expect(j.firstStart()+a.Skew >= j.submitted()+j.Delay, j,
				"The job started before its delay.")
		}
		for _, life := range j.lives() {
			for i := 1; i < len(life); i++ {
				if r := life[i-1]; r.Pause > 0 && a.heard(r) {
					a.expect(life[i].Begin+a.Skew >= r.End+r.Pause, j,
						"Attempt %d asked for a wait of %v, which was cut short.", r.Attempt,
						r.Pause)
				}
			}
		}
	}
}

func checkNotified(a *audit) {
	for _, j := range a.kept {
		if !j.Webhook || j.outcome() == "" || j.mayBeRetried() {
			continue
		}
		accepted := false
		for _, d := range j.Deliveries {
			accepted = accepted || d.Accepted
			a.expect(d.Signed && d.State == j.outcome(), j,
				"The webhook at %s is wrong.", seconds(d.At))
		}
		a.expect(accepted, j, "The receiver never accepted the webhook.")
	}
}
