package leader

import (
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tally"
)

// awaitedNamed is how many dependencies an explanation names.
const awaitedNamed = 10

// explainLinks explains a job that is delayed by its sequence, its dependencies or a wait, or is a
// callback. It returns false for any other job.
func (q *Query) explainLinks(why *Explanation, now cell.Instant) bool {
	j := why.Job
	switch {
	case j.IsPost():
		explainPost(why, now)
		return true
	case j.Behind():
		q.explainSequence(why, now)
		return true
	case j.Parked():
		return q.explainWait(why, now)
	case !j.Blocked():
		return false
	}

	links := j.Spec.Links
	format := map[engine.When]string{
		engine.WhenSucceeded: "it runs after %s, and is cancelled if any of those jobs does not " +
			"succeed",
		engine.WhenEnded:  "it runs after %s, whatever the outcome of those jobs",
		engine.WhenFailed: "it runs if a job of %s does not succeed, and is cancelled otherwise",
	}[links.When]
	why.Reason, why.Message = cause.After, fmt.Sprintf(format, q.nameAwaited(why))
	if behind := q.core.state.Deadlock(j); behind != nil {
		why.Message += fmt.Sprintf("; this is a deadlock, because it waits for %v, which is "+
			"behind it in the sequence %q: cancel one of the two", behind.ID, links.Sequence)
	}
	return true
}

// nameAwaited lists unfinished dependencies with their states, and adds the jobs to the holders.
func (q *Query) nameAwaited(why *Explanation) string {
	var names []string
	for _, d := range why.Job.Awaited {
		if len(names) == awaitedNamed {
			names = append(names, "more")
			break
		}

		name := d.String()
		if b, ok := why.Job.Lane.Batch(d.Batch); ok {
			name += fmt.Sprintf(" (%d of %d jobs have finished)", b.Jobs-b.Live(), b.Jobs)
		} else if other := q.core.state.Job(d.Job); other != nil {
			name += fmt.Sprintf(" (%v)", other.State)
			why.Holders = append(why.Holders, d.Job)
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// explainWait explains a parked job. It returns false if the job only waits for its timer to fire.
func (q *Query) explainWait(why *Explanation, now cell.Instant) bool {
	w, _ := why.Job.LastWait()
	if w.Result != engine.WaitPending || (w.Until != 0 && w.Until <= now) {
		return false
	}

	what := "a wake-up"
	why.Reason = cause.WakeUp
	if len(w.For) > 0 {
		why.Reason, what = cause.After, q.nameAwaited(why)
	}

	why.Message = fmt.Sprintf("its handler has been in the wait %q for %s, without a slot, and "+
		"needs %s", w.Name, short(max(0, now.Sub(w.Since))), what)
	if w.Until != 0 {
		why.Message += fmt.Sprintf("; the wait times out in %s", short(w.Until.Sub(now)))
	}
	return true
}

func explainPost(why *Explanation, now cell.Instant) {
	j := why.Job
	receiver := j.Spec.Links.Callback.Receiver()
	_, paused := j.Lane.Tenant.Policy.Pauses.Of(j.Lane.ID.Class, j.Spec.Operation)
	switch {
	case paused:
		why.Reason, why.Message = cause.Paused, pausedMessage(j, now)
	case j.WakeAt > now:
		why.Reason, why.NextTime = cause.Backoff, j.WakeAt
		why.Message = fmt.Sprintf("%d of %d deliveries to %s have failed, most recently with %q: "+
			"the next is in %s",
			j.Failed, j.Spec.Retry.AttemptsMax, receiver, tally.Shorten(j.Error),
			short(j.WakeAt.Sub(now)))
	default:
		why.Reason = cause.Receiver
		why.Message = fmt.Sprintf("it is a webhook that is being delivered to %s or is behind the "+
			"tenant's earlier webhooks; it needs no worker", receiver)
	}
}

// explainSequence explains a job that is behind the head of its sequence.
func (q *Query) explainSequence(why *Explanation, now cell.Instant) {
	j := why.Job
	name := j.Spec.Links.Sequence
	head := j.Lane.Head(name)
	why.Reason, why.Bound.Key, why.Holders = cause.Sequence, name, []cell.JobID{head.ID}
	why.Position = j.Ahead() + 1
	why.Message = fmt.Sprintf("it is behind %s in the sequence %q", jobs(why.Position-1), name)
	if head.Behind() { // the lane is still being copied
		return
	}

	of := q.explainJob(now, head)
	why.Message += fmt.Sprintf(", whose head is %v (%s): %s",
		head.ID, head.Spec.Operation, of.Message)
	if head.Error != "" &&
		(of.Reason != cause.Backoff || head.LastOutcome != engine.OutcomeFailure) {
		why.Message += fmt.Sprintf("; the head's last error was %q", tally.Shorten(head.Error))
	}
}

// explainSequenceKey rewords the explanation of a head that waits for its sequence's own
// concurrency key.
func explainSequenceKey(why *Explanation) {
	name := why.Job.Ordering().Sequence
	if why.Reason != cause.ConcurrencyKey || name == "" ||
		why.Bound.Key != engine.SequenceKey(why.Job.Lane.ID.Class, name).Key {
		return
	}
	why.Reason, why.Bound, why.Position = cause.Sequence, ExplainedBound{Key: name}, 1
	why.Message = fmt.Sprintf("it is next in the sequence %q, and starts when the worker of the "+
		"previous job has stopped, or at most %v after a timeout", name, lingerMax)
}
