package jobtable

import (
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// TotalWait returns how long a job has not been running since it was due: the waits before all of
// its attempts, including backoff. If j lacks some attempts, as in a list, their run time counts as
// waiting, and exact is false.
func TotalWait(j *pb.Job, now time.Time) (total time.Duration, exact bool) {
	end, ended := now, j.GetAttempt()
	switch j.GetState() { //nolint:exhaustive // in the other states, no attempt ends the wait
	case pb.JobState_JOB_STATE_LEASED, pb.JobState_JOB_STATE_SUCCEEDED, pb.JobState_JOB_STATE_FAILED:
		if j.GetLeaseTime() != nil {
			end, ended = j.GetLeaseTime().AsTime(), ended-1
		}
	}
	if finish := j.GetFinishTime(); finish != nil && finish.AsTime().Before(end) {
		end = finish.AsTime()
	}

	total = min(end.Sub(j.GetCreateTime().AsTime()), end.Sub(j.GetNotBefore().AsTime()))
	var known int32
	for _, a := range j.GetAttempts() {
		if a.GetNumber() <= ended {
			total -= a.GetDuration().AsDuration()
			known++
		}
	}
	return max(0, total), known >= ended
}
