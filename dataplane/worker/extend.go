package worker

import (
	"context"
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// runExtend extends p's leases until it has none or ctx ends, and stops the handlers of those that
// ran out. In between, it sends the checkpoints that handlers wait for.
func (s *session) runExtend(ctx context.Context, p *pipeline) {
	caller := &caller{session: s, call: "extend leases", pipeline: p}
	t := time.NewTimer(s.untilExtension(p))
	defer t.Stop()

	for {
		select {
		case <-t.C:
			s.extend(ctx, caller, false)
			s.expire(p)
			s.watchStuck()
			s.watchCancelled()
			s.watchDefiant()
			if s.dismissExtender(p) {
				return
			}
			t.Reset(s.untilExtension(p))
		case <-p.checkpointWake:
			s.extend(ctx, caller, true)
		case <-ctx.Done():
			return
		}
	}
}

// dismissExtender reports whether runExtend must end, because p has neither leases nor a stream.
func (s *session) dismissExtender(p *pipeline) bool {
	if p.link != nil && !p.link.closeIfQuiet(time.Now()) {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	p.extending = p == s.ledger.home || len(s.ledger.extendable(p)) > 0
	return !p.extending
}

// untilExtension returns the time until the next extension: a third of a lease, or less if a lease
// expires sooner, a job uses checkpoints or a handler has just been cancelled.
func (s *session) untilExtension(p *pipeline) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, now := s.extendEvery, time.Now()
	for _, a := range s.ledger.extendable(p) {
		if a.phase == phaseEnded {
			continue
		}
		if !a.overdue && !a.revoked {
			d = min(d, a.expires.Sub(now))
		}
		if a.stopping() && !a.lingers {
			d = min(d, cancelGrace)
		}
		if unsent, _, canYield := a.checkpoints.state(); unsent != nil || canYield {
			d = min(d, checkpointEvery)
		}
	}
	return max(d, time.Millisecond)
}

// extend tries once to extend every lease, or only those whose handlers wait for a checkpoint.
// After a failure it waits for the next tick, since each lease has time for two more.
func (s *session) extend(ctx context.Context, c *caller, onlyWaiting bool) {
	p := c.pipeline
	s.mu.Lock()
	list, timeout := s.ledger.extendable(p), min(callTimeout, s.extendEvery/2)
	s.mu.Unlock()
	list = slices.DeleteFunc(list, func(a *attempt) bool {
		_, waits, _ := a.checkpoints.state()
		return onlyWaiting && !waits
	})

	for len(list) > 0 {
		s.mu.Lock()
		chunk, extensions := extensionChunk(list)
		s.mu.Unlock()
		list = list[len(chunk):]
		req := &pb.ReportRequest{Session: p.visit.session, Extensions: extensions}
		sent := time.Now()
		call, cancel := context.WithTimeout(ctx, timeout)
		answer, err := p.service.Report(call, req)
		cancel()
		if err != nil {
			if ctx.Err() == nil {
				c.failed(client.AsError(err)) // the other calls decide whether this is final
			}
			return
		}
		c.answered()
		s.mu.Lock()
		s.stats.ExtendCalls++
		for _, a := range chunk {
			a.expires, a.overdue = sent.Add(a.duration), false // the cell's timer started later
		}
		s.mu.Unlock()
		s.revoke(answer.GetCancels())
		s.recall(answer.GetRecalls())
		answerCheckpoints(chunk, req, answer)
	}
}

// expire handles expired leases. Handlers keep running unless StopAtLeaseEnd is set, because an
// unavailable server cannot reassign their jobs and decides who owns them once it is back.
func (s *session) expire(p *pipeline) {
	s.mu.Lock()
	running, dropped := s.ledger.expire(p, time.Now())
	s.applyWindowLocked()
	s.flushLocked()
	s.stats.Lost += int64(len(running) + dropped)
	var list []context.CancelCauseFunc
	for _, a := range running {
		if s.cfg.StopAtLeaseEnd && a.cancel != nil {
			list = append(list, a.cancel)
		}
	}

	s.mu.Unlock()
	if len(running)+dropped == 0 {
		return
	}

	s.log.Warn("leases expired while the server was unreachable",
		"running", len(running), "stopped", len(list), "not_started", dropped)
	stop(list, ErrLeaseLost)
	notify(s.leaseWake)
}
