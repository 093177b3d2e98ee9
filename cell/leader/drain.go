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

	// fullSince is the first rejection of a series. The series has ended if no other rejection
	// follows by retriesDue.
	fullSince, retriesDue cell.Instant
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

// wait estimates the time until a twentieth of the given jobs have finished, for a submission that
// is rejected now.
//
// The delay is never longer than the time for which the cell has been rejecting submissions. At the
// start of a burst, the rate only shows how few jobs there were. A backlog that the workers clear
// in two seconds would otherwise send its producer away for a minute.
func (r *drainRate) wait(now cell.Instant, jobs int64) time.Duration {
	if now > r.retriesDue {
		r.fullSince = now
	}

	delay := retryAfterMin
	if r.perSecond > 0 {
		longest := min(retryAfterMax, now.Sub(r.fullSince))
		seconds := min(float64(jobs)/20/r.perSecond, longest.Seconds())
		delay = max(delay, time.Duration(seconds*float64(time.Second)))
	}

	r.retriesDue = max(r.retriesDue, now.Add(2*delay+retryAfterMin)) // clients add jitter
	return delay
}
