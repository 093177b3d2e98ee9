package budget

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// followGrace is how long a retry probe waits for the job of the previous one.
const followGrace = 2 * time.Second

// probes schedules the calls to a paused destination: at most five in any 20 seconds.
//
// New jobs and retried jobs have separate schedules. A new job shows whether only the earlier jobs
// were at fault, and never waits behind their retries. Retry probes follow one job, which shows
// whether jobs succeed after a few polls.
type probes struct {
	newDue, retryDue   cell.Instant
	newSent, retrySent int
	followed           cell.JobID
}

func newProbes(now cell.Instant) *probes {
	return &probes{newDue: now.Add(newJobInterval(0)), retryDue: now.Add(retryInterval(0))}
}

func newJobInterval(sent int) time.Duration {
	steps := [...]time.Duration{time.Second / 4, 5 * time.Second, 16 * time.Second, 20 * time.Second}
	return steps[min(sent, len(steps)-1)]
}

// retryInterval starts like the default backoff, so that the followed job is ready in time.
func retryInterval(sent int) time.Duration {
	seconds := [...]int{1, 2, 4, 20, 40, 60}
	return time.Duration(seconds[min(sent, len(seconds)-1)]) * time.Second
}

// due returns when a job may start as a probe.
func (p *probes) due(job cell.JobID, retried bool) cell.Instant {
	switch {
	case !retried:
		return p.newDue
	case p.retrySent == 0 || job == p.followed:
		return p.retryDue
	}
	return p.retryDue.Add(followGrace)
}

func (p *probes) start(now cell.Instant, job cell.JobID, retried bool) {
	if retried {
		p.retrySent++
		p.retryDue, p.followed = now.Add(retryInterval(p.retrySent)), job
		return
	}
	p.newSent++
	p.newDue = now.Add(newJobInterval(p.newSent))
}
