package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// drainRate is the smoothed rate at which the cell's jobs finish. It determines the retry delay for
// submissions rejected by a full backlog.
type drainRate struct {
	at        cell.Instant
	ended     uint64
	perSecond float64
	told      laneDelay
}

// laneDelay is the last result of [admission.laneRetryDelay]. It saves a search of the lane for
// each job of a rejected batch.
type laneDelay struct {
	lane  cell.Lane
	at    cell.Instant
	delay time.Duration
}

// The range of the retry delay for a rejected submission.
const (
	retryAfterMin = time.Second
	retryAfterMax = time.Minute
)

func (r *drainRate) observe(now cell.Instant, ended uint64) {
	if r.at == 0 {
		r.at, r.ended = now, ended
		return
	}
	elapsed := now.Sub(r.at)
	if elapsed < time.Second {
		return
	}
	rate := float64(ended-r.ended) / elapsed.Seconds()
	r.perSecond += (rate - r.perSecond) / 4
	r.at, r.ended = now, ended
}

// wait estimates the time until a twentieth of bound jobs have finished.
func (r *drainRate) wait(bound int64) time.Duration {
	if r.perSecond <= 0 {
		return retryAfterMin
	}
	seconds := min(float64(bound)/20/r.perSecond, retryAfterMax.Seconds())
	return max(retryAfterMin, time.Duration(seconds*float64(time.Second)))
}

// laneRetryDelay returns the retry delay for a lane that is full with the given number of jobs.
//
// It is at most a quarter of the wait of the lane's oldest job. After a quiet period or a pause,
// the rate only shows how few jobs could run. A backlog that the workers clear in two seconds would
// otherwise send its producer away for a minute.
func (ad *admission) laneRetryDelay(lane cell.Lane, jobs int64) time.Duration {
	told := &ad.drain.told
	if told.lane == lane && told.at == ad.core.last {
		return told.delay
	}

	*told = laneDelay{lane: lane, at: ad.core.last, delay: retryAfterMin}
	if oldest, waits := ad.core.sched.Query().Oldest(lane); waits && oldest < ad.core.last {
		told.delay = max(retryAfterMin, min(ad.drain.wait(jobs), ad.core.last.Sub(oldest)/4))
	}
	return told.delay
}
