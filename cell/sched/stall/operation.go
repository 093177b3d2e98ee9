package stall

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// State says whether an operation is stalled, and why.
type State uint8

// The states.
const (
	Healthy State = iota
	Floods        // many tenants have queued far more of its jobs than usual
	Hangs         // its jobs have stopped finishing for several tenants
)

// Facts describes an operation and its workers.
type Facts struct {
	// Slots counts the workers' slots, and Away those that run other cells' jobs.
	Slots, Away int64
	// Load is the mean number of slots that the operation's everyday jobs keep busy.
	Load float64
	// Waiting is the sum of [FloodPart] over the operation's queues.
	Waiting int64
	// Elsewhere is the most serious state that another cell has found.
	Elsewhere State
	// Others describes the operation's jobs in the other cells.
	Others Evidence
}

// Operation follows one operation's jobs. The zero value is healthy and has seen no job.
type Operation struct {
	witnesses witnesses

	// These stand still while the operation is limited.
	runs runTimes
	load float64

	limit sinceLimit

	state State
	since cell.Instant
	// suspected is when its state last became Hangs, which may be during a flood.
	suspected cell.Instant
	// recovered is set if a job has finished on time since the last evidence of a hang. Without
	// that, a hang would end whenever its jobs time out.
	recovered bool
	// widespread is set during a hang, unless the tenants that are not hung still finish their
	// jobs.
	widespread bool
	finished   [2]cell.Instant // by class, when a job last finished on time
	own        bool            // this cell has evidence of the state
	told       bool            // another cell has found that it hangs
	limited    bool
	lifted     bool // by an operator
}

// State returns the result of the last review.
func (o *Operation) State() State { return o.state }

// Since returns when the operation last stalled.
func (o *Operation) Since() cell.Instant { return o.since }

// doubtMax is the longest time for which a hang counts as only suspected.
const doubtMax = time.Minute

// HangConfirmed returns the time from which a hang is more than a suspicion. Jobs that start together
// are silent until they finish together, so the limit can begin before any has run longer than usual.
// Such a silence must therefore outlast a usual run time, even if a few other jobs are overdue.
func (o *Operation) HangConfirmed() cell.Instant {
	restsOnSilence := (o.silent() || !o.own) && !o.witnesses.overdueBeyond(hangLasts())
	if !restsOnSilence {
		return o.firstOverdue()
	}

	usual := min(o.runs.typical(), doubtMax)
	return max(o.firstOverdue(), max(o.finished[0], o.finished[1]).Add(usual))
}

// firstOverdue returns when a suspected hang has an overdue job, or has lasted long enough for one.
func (o *Operation) firstOverdue() cell.Instant {
	if o.witnesses.overdue > 0 {
		return o.suspected
	}

	// A limited operation whose jobs all hang is not reviewed, so nothing marks them as overdue.
	confirmed := o.suspected.Add(min(o.runs.overdueAfter(), doubtMax))
	if oldest := o.witnesses.onTime.First(); oldest != nil {
		return min(confirmed, oldest.Began.Add(o.runs.overdueAfter()))
	}
	return confirmed
}

// HasEvidence reports whether the operation is stalled on the evidence of this cell's jobs.
func (o *Operation) HasEvidence() bool { return o.own }

// Reported returns the state to tell other cells. It leaves out what they have told this one, or
// two cells would keep each other's stall going. A hang of only some tenants does not concern them.
func (o *Operation) Reported() State {
	if !o.own || (o.state == Hangs && !o.widespread) {
		return Healthy
	}
	return o.state
}

// Begin counts a job that has taken a slot, as evidence. Leave out the jobs that may be waiting on
// their worker, and those of large tenants, which the floor already limits.
func (o *Operation) Begin(now cell.Instant, j *Job) { o.witnesses.add(now, j) }

// Dismiss stops counting a job. It does nothing if the job is not counted.
func (o *Operation) Dismiss(now cell.Instant, j *Job) { o.witnesses.remove(now, j) }

// Finish records a job whose handler has returned, whether it was counted or not.
func (o *Operation) Finish(now cell.Instant, j *Job, succeeded bool) {
	ran := now.Sub(j.Began)

	// Without a usual run time, only a success shows that the job did not run into a timeout.
	proves := succeeded && !o.runs.known()
	onTime := proves || ran <= o.runs.overdueAfter()
	if onTime {
		o.witnesses.restart(now, j.Tenant)
		o.recovered, o.finished[j.Class.Index()] = true, now
		o.widespread = o.widespread && o.witnesses.recent >= widespreadPart/2
	}

	// Jobs that time out would teach it that hanging is usual.
	if proves || (!o.limited && (succeeded || o.state != Hangs)) {
		o.runs.observe(ran)
	}
	if o.limited && succeeded {
		o.limit.runs.observe(ran)
		if !onTime {
			o.limit.lateSuccesses++
		}
	}
}

// Review decides the operation's state. Call it before one of its jobs starts and after one has
// ended. Nothing needs to be decided in between, because only a start can take another slot.
func (o *Operation) Review(now cell.Instant, f Facts) State {
	if !o.limited {
		o.load = f.Load
	}

	state, own := o.judge(now, f)
	if o.lifted {
		o.lifted = state != Healthy || f.Waiting > 0
		return Healthy
	}

	if o.state == Healthy && state != Healthy {
		o.since = now
	}
	if o.state != Hangs && state == Hangs {
		o.suspected = now
	}
	o.state, o.own = state, own
	o.limited = o.limited && state != Healthy
	o.noteClass()
	o.widespread = o.widespread && state == Hangs
	return state
}

// widespreadPart is the part of the recent jobs from which a hang is not only some tenants' own. It
// stays so down to half of that.
const widespreadPart = 1.0 / 5

// judge returns the state that the evidence shows, and whether that evidence is this cell's.
func (o *Operation) judge(now cell.Instant, f Facts) (_ State, own bool) {
	w := &o.witnesses
	w.advance(now, o.runs.overdueAfter())

	if together := o.hangsWith(now, f.Others); together || o.hangs() {
		// One cell's jobs are too few for a part, so a hang that cells find together begins
		// widespread.
		begins := together && o.state != Hangs
		o.widespread = o.widespread || begins || o.silent() || w.recent >= widespreadPart
		o.recovered = false
		return Hangs, true
	}

	// Another cell's evidence counts until a job finishes on time here.
	told := f.Elsewhere == Hangs
	if told && !o.told {
		o.recovered = false
	}
	o.told = told

	switch {
	case o.state == Hangs && o.own && !o.recovered:
		return Hangs, true
	case told && !o.recovered:
		o.widespread = true
		return Hangs, false
	case o.floods(f):
		return Floods, true
	case f.Elsewhere == Floods:
		return Floods, false
	}
	return Healthy, false
}

// hangs reports whether the running jobs show a hang. The operation must run for several tenants,
// have taken more than its mean load plus the square root, and show one of these signs:
//
//   - Its jobs have together run for silentRuns mean run times, and none has finished on time.
//   - Half of its running jobs are overdue, and so were a tenth of its recent ones.
//   - Half of its running jobs are overdue, and several hung tenants have two each on average.
//
// A tenant is hung from its first overdue job until one finishes on time or none is running. Its
// further jobs count only toward the last sign, or a few dead endpoints would look like an outage.
func (o *Operation) hangs() bool {
	w := &o.witnesses

	// One tenant's slow jobs are no evidence, because its inputs may be large. Nor is an operation
	// that keeps to its usual slots. A limit may leave only a few jobs running, though.
	grown := Evidence{Running: w.running(), Load: o.load}.grown()
	if (w.tenants() < 2 || !grown) && (!o.limited || !o.own) {
		return false
	}
	return (o.runs.known() && w.overdueBeyond(o.threshold())) || o.silent()
}

// silent reports whether some job should have finished by now.
func (o *Operation) silent() bool { return o.witnesses.unfinished > o.runs.silenceMax() }

// threshold makes a hang end later than it begins, or the state could change with every job.
func (o *Operation) threshold() overdueParts {
	if o.state == Hangs {
		return hangLasts()
	}
	return hangBegins()
}

// overdueParts are the overdue parts of the running jobs and of the recent ones that show a hang. A
// few very long jobs can be most of the running ones, although nearly all jobs finish.
type overdueParts struct{ running, recent float64 }

func hangBegins() overdueParts { return overdueParts{running: 1.0 / 2, recent: 1.0 / 10} }
func hangLasts() overdueParts  { return overdueParts{running: 1.0 / 3, recent: 1.0 / 50} }

// floods reports whether many tenants together flood the slots with an operation that usually needs
// few of them: under a quarter. It must have taken half of them, and have floodJobsPerSlot waiting
// jobs for each.
func (o *Operation) floods(f Facts) bool {
	switch {
	case o.load >= float64(quarter(f.Slots)), o.runs.instant():
		return false
	case o.limit.lateSuccesses < lateSuccessesMin && 2*o.witnesses.overdue > o.witnesses.running():
		return false // the jobs that still hang would leave no slot for the backlog of the outage
	case o.state == Floods && o.own:
		return IsCrowd(f.Waiting, f.Slots)
	}

	// The backlogs of a flood's victims look the same, except that they have few slots.
	hasHalf := 2*o.witnesses.running() >= f.Slots-f.Away
	return IsFlood(f.Waiting, f.Slots) && (hasHalf || o.limited)
}

// floodJobsPerSlot is the number of waiting jobs per slot from which an operation floods.
const floodJobsPerSlot = 2

func quarter(slots int64) int64 { return (slots + 3) / 4 }

// FloodPart returns how many of one tenant's waiting jobs count toward a flood of their operation.
// It takes about eight tenants to make one. Fewer are left to the rule for tenants' floods.
func FloodPart(waiting, slots int64) int64 { return min(waiting, quarter(slots)) }

// IsFlood reports whether a sum of [FloodPart] is enough for a flood.
func IsFlood(waiting, slots int64) bool { return waiting >= floodJobsPerSlot*slots }

// IsCrowd reports whether a sum of [FloodPart] is more than one tenant can have.
func IsCrowd(waiting, slots int64) bool { return waiting > quarter(slots) }

// Idle records that the operation has no job at all, which ends its stall.
func (o *Operation) Idle() {
	o.state, o.own = Healthy, false
	o.limited, o.lifted = false, false
}

// Lift makes the operation healthy until its evidence and its backlog are gone.
func (o *Operation) Lift() {
	o.state, o.own = Healthy, false
	o.limited, o.lifted = false, true
}
