package worker

import (
	"context"
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A job that runs at most once fails if its lease is lost after the handler may have started. Its
// slot therefore asks the cell first, and calls the handler only once the start is on disk. Until
// then, a lost lease returns to the queue.

// startRetryMax limits the pause between two requests to start, during which the slot is idle.
const startRetryMax = time.Second

// confirmStartLocked reports whether the slot may call a's handler. It unlocks while it waits for
// the cell. Each attempt has its own backoff, so that one fenced tenant delays no other.
func (s *session) confirmStartLocked(a *attempt) bool {
	for tries := 1; a.phase == phaseStarting; tries++ {
		p := a.pipeline
		p.starts = append(p.starts, a)
		if !p.asking {
			p.asking = true
			s.spawnLocked(func(ctx context.Context) { s.runStarts(ctx, p) })
		}

		s.mu.Unlock()
		select {
		case <-a.decided:
		case <-a.unanswered:
			select {
			case <-a.decided:
			case <-time.After(min(s.backoff.Next(tries, 0), startRetryMax)):
			}
		}
		s.mu.Lock()
	}
	return a.phase == phaseRunning
}

// runStarts sends p's requests to start until none is left. Those that arrive during one call share
// the next. Periodic extensions do not carry them, because they must not wait for the cell's disk.
func (s *session) runStarts(ctx context.Context, p *pipeline) {
	caller := &caller{session: s, call: "confirm starts", pipeline: p}
	for {
		batch := s.takeStarts(p)
		if len(batch) == 0 {
			return
		}
		s.askToStart(ctx, caller, batch)
	}
}

// takeStarts returns the attempts of p's next request to start. Without any, runStarts must end.
func (s *session) takeStarts(p *pipeline) []*attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.starts = slices.DeleteFunc(p.starts, func(a *attempt) bool { return a.phase != phaseStarting })

	n := min(len(p.starts), reportExtensionsMax)
	batch := p.starts[:n:n]
	p.starts, p.asking = p.starts[n:], n > 0
	return batch
}

// askToStart makes one call, and passes its answer to the slots.
func (s *session) askToStart(ctx context.Context, c *caller, batch []*attempt) {
	req := &pb.ReportRequest{Session: c.pipeline.visit.session}
	for _, a := range batch {
		req.Extensions = append(req.Extensions,
			&pb.Extension{JobId: a.key.job, Token: a.key.token, Unstarted: true, Start: true})
	}

	sent := time.Now()
	call, cancel := context.WithTimeout(ctx, min(callTimeout, batch[0].duration/2))
	answer, err := c.pipeline.service.Report(call, req)
	cancel()
	if err == nil {
		c.answered()
		s.revoke(answer.GetCancels())
		s.recall(answer.GetRecalls())
	} else if ctx.Err() == nil {
		c.failed(client.AsError(err)) // the other calls decide whether this is final
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.stats.ExtendCalls++
		s.ledger.confirmStarts(answer.GetStarts(), sent, time.Now())
	}
	for _, a := range batch {
		notify(a.unanswered) // a slot that has its decision ignores this
	}
}

// confirmStarts lets the slots call the handlers of leases that they have not given up meanwhile.
func (l *ledger) confirmStarts(refs []*pb.LeaseRef, asked, now time.Time) {
	for _, ref := range refs {
		if a := l.held[keyOf(ref)]; a != nil && a.phase == phaseStarting {
			a.phase, a.started, a.expires = phaseRunning, now, asked.Add(a.duration)
			close(a.decided)
		}
	}
}

// abandonStart frees the slot of an attempt in phaseStarting, and releases its job. The release has
// no run time, so the job stays queued even if the cell has logged its start.
func (l *ledger) abandonStart(a *attempt) {
	l.countRunning(a, -1)
	l.release(a)
	close(a.decided)
}
