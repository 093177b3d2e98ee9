package console

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
)

// The names of the stages in which a job does not run.
const (
	stageWaiting  = "Waiting to start"
	stageBackoff  = "Backoff"
	stageBetween  = "Backoff and wait"
	stageFinished = "Finished, until it was retried"
	stageUnsure   = "Backoff, or finished until an earlier retry"
)

// reportTimeMax is the time that may pass between the end of a handler and the end of its job.
const reportTimeMax = time.Second

// A stage is one period of a job's life.
type stage struct {
	From time.Time
	What string
	Wait wait
}

// A timeline divides the time since a job was accepted into stages.
type timeline struct {
	job       *pb.Job
	born      time.Time
	at, whole time.Duration // since born
	stages    []stage
}

// life returns a job's stages. waited is the wait before its last attempt.
func life(now time.Time, j *pb.Job, waited, sloTarget time.Duration) []stage {
	born, end := j.GetCreateTime().AsTime(), now
	if j.GetFinishTime() != nil {
		end = j.GetFinishTime().AsTime()
	}
	t := timeline{job: j, born: born, whole: end.Sub(born)}

	started, earlier := end, j.GetAttempt()
	waits := j.GetState() == pb.JobState_JOB_STATE_READY || jobtable.AwaitsRetriedAttempt(j)
	if j.GetLeaseTime() != nil && !waits {
		started, earlier = j.GetLeaseTime().AsTime(), earlier-1
	}

	due, _ := jobtable.Due(j)
	t.pause("Delayed as requested", fillBand, due, 0)
	previous := t.attempts(earlier)
	if earlier > 0 {
		ready := started.Add(-waited)
		if retried := j.GetRetryTime().AsTime(); retried.After(born.Add(t.at)) && previous == earlier {
			ready = retried // a retry starts without a backoff
		}
		t.pause(t.between(previous, earlier+1, stageBackoff), fillBand, ready, 0)
	}
	t.pause(stageWaiting, fillRest, started, sloTarget)

	attempt := fmt.Sprintf("Attempt %d on %s", j.GetAttempt(), j.GetWorker())
	if jobtable.CurrentWait(j) != nil {
		attempt += ", and its handler's wait"
	} else if j.GetState() == pb.JobState_JOB_STATE_DELAYED {
		attempt += ", and the backoff after it"
	}
	t.add(attempt, fillOwn, end, 0)
	return t.stages
}

// between names the pause between two attempts.
func (t *timeline) between(previous, next int32, usual string) string {
	for _, w := range t.job.GetWaits() {
		if previous+1 == next && endsAttempt(t.job, w, previous) {
			return fmt.Sprintf("Waiting for %q", w.GetName())
		}
	}
	return betweenAttempts(previous, next, usual)
}

// endsAttempt reports whether a wait began between the start of an attempt and that of the next.
func endsAttempt(j *pb.Job, w *pb.WaitRecord, number int32) bool {
	began, last := w.GetStartTime().AsTime(), int32(0)
	for _, a := range j.GetAttempts() {
		if a.GetStartTime().AsTime().Before(began) {
			last = a.GetNumber()
		}
	}
	return last == number
}

// attempts adds the kept attempts up to the one numbered last, and returns the last number added.
func (t *timeline) attempts(last int32) (previous int32) {
	for _, a := range t.job.GetAttempts() {
		if a.GetNumber() > last {
			break
		}

		start := a.GetStartTime().AsTime()
		if a.GetNumber() == 1 {
			t.pause(stageWaiting, fillRest, start, 0)
		} else {
			t.pause(t.between(previous, a.GetNumber(), stageBetween), fillBand, start, 0)
		}
		t.add(fmt.Sprintf("Attempt %d on %s", a.GetNumber(), a.GetWorker()), fillOwn,
			start.Add(a.GetDuration().AsDuration()), 0)
		previous = a.GetNumber()
	}
	return previous
}

// pause adds a stage without a known attempt. If the job was retried during it, the time that the
// job spent finished becomes a stage of its own.
func (t *timeline) pause(what, fill string, until time.Time, bound time.Duration) {
	from, retried := t.born.Add(t.at), t.job.GetRetryTime().AsTime()
	if !retried.After(from) || retried.After(until) {
		t.add(what, fill, until, bound)
		return
	}

	// The job has only the total for all its retries, which then reaches back beyond this stage.
	switch finished := retried.Add(-t.job.GetFinishedDuration().AsDuration()); {
	case finished.Sub(from) > reportTimeMax:
		t.add(what, fill, finished, bound)
	case from.Sub(finished) > reportTimeMax:
		t.doubtBackoffs()
	}
	t.add(stageFinished, fillBand, retried, 0)

	if what == stageBetween {
		what, fill = stageWaiting, fillRest
	}
	t.add(what, fill, until, bound)
}

func (t *timeline) doubtBackoffs() {
	for i := range t.stages {
		if t.stages[i].What == stageBetween {
			t.stages[i].What = stageUnsure
		}
	}
}

// add appends a stage unless it is empty. The part beyond bound, unless that is 0, is late.
func (t *timeline) add(what, fill string, until time.Time, bound time.Duration) {
	to := min(until.Sub(t.born), t.whole)
	if to <= t.at {
		return
	}

	w := wait{Text: display.Duration(to - t.at), Late: bound > 0 && to-t.at > bound}
	w.Bar = bar{whole: t.whole.Seconds()}.fill(fill, t.at.Seconds(), to.Seconds())
	if w.Late {
		w.Bar = w.Bar.fill(fillOver, (t.at + bound).Seconds(), to.Seconds())
	}
	t.stages = append(t.stages, stage{t.born.Add(t.at), what, w})
	t.at = to
}

// betweenAttempts names the stage between two attempts. It is usual unless the job has not kept the
// attempts in between.
func betweenAttempts(previous, next int32, usual string) string {
	if omitted := next - previous - 1; omitted > 0 {
		return display.Count(omitted, "attempt", "attempts") + ", including waits and backoff"
	}
	return usual
}
