package jobtable

import (
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// TotalWait returns how long a job has been due and neither running nor finished: the waits before
// all of its attempts, including backoff. If exact is false, total is an upper limit: j lacks some
// attempts, as in a list, or the end of the delay that it was submitted with.
func TotalWait(j *pb.Job, now time.Time) (total time.Duration, exact bool) {
	end, ended := now, j.GetAttempt()
	switch j.GetState() { //nolint:exhaustive // in the other states, no attempt ends the wait
	case pb.JobState_JOB_STATE_LEASED, pb.JobState_JOB_STATE_SUCCEEDED, pb.JobState_JOB_STATE_FAILED:
		if j.GetLeaseTime() != nil && !AwaitsRetriedAttempt(j) {
			end, ended = j.GetLeaseTime().AsTime(), ended-1
		}
	}
	if finish := j.GetFinishTime(); finish != nil && finish.AsTime().Before(end) {
		end = finish.AsTime()
	}

	due, exact := Due(j)
	total = end.Sub(due)
	if retried := j.GetRetryTime(); retried != nil {
		// The job may have been cancelled and retried before it was due.
		total -= min(j.GetFinishedDuration().AsDuration(), max(0, retried.AsTime().Sub(due)))
	}

	var known int32
	for _, a := range j.GetAttempts() {
		if a.GetNumber() <= ended {
			total -= a.GetDuration().AsDuration()
			known++
		}
	}
	return max(0, total), exact && known >= ended
}

// Due returns when a job could first start. During a backoff, not_before is the end of the backoff,
// so Due returns the time of submission, and exact is false.
func Due(j *pb.Job) (due time.Time, exact bool) {
	due = j.GetCreateTime().AsTime()
	switch notBefore := j.GetNotBefore().AsTime(); {
	case !notBefore.After(due):
		return due, true
	case j.GetState() == pb.JobState_JOB_STATE_DELAYED && j.GetAttempt() > 0:
		first := j.GetAttempts()
		return due, len(first) > 0 && first[0].GetStartTime().AsTime().Sub(due) < delayMin
	default:
		return notBefore, true
	}
}

// delayMin is the shortest delay that would make a job's wait noticeably too long.
const delayMin = time.Second

// AwaitsRetriedAttempt reports whether a job was retried after it had finished, and has had no
// attempt since.
func AwaitsRetriedAttempt(j *pb.Job) bool {
	return j.GetRetryTime().AsTime().After(j.GetLeaseTime().AsTime())
}
