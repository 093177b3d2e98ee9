package worker

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// runReport reports outcomes, one call at a time, until ctx ends. Several goroutines run it.
func (s *session) runReport(ctx context.Context) {
	caller := &caller{session: s, call: "report"}
	for last := 0; ; {
		if last > 1 {
			// The response has just woken slots whose jobs may be short. Yielding lets their
			// outcomes share one Report.
			runtime.Gosched()
		}
		batch, req := s.nextReport()
		last = len(batch)
		if req == nil {
			select {
			case <-s.reportWake:
				continue
			case <-ctx.Done():
				return
			}
		}
		answer, err := s.report(ctx, caller, req)
		s.reported(ctx, batch, req, answer, err)
		if err != nil {
			return
		}
	}
}

// nextReport returns the Report to make now, or nil.
func (s *session) nextReport() ([]*attempt, *pb.ReportRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := s.reportsMax()
	if !s.ledger.wantsReport(limit) {
		return nil, nil
	}
	batch := s.ledger.takeEnded(limit)
	credit := s.ledger.jobsToRequest(len(batch))
	s.stats.ReportCalls++
	req := &pb.ReportRequest{
		Session: s.id, Sequence: s.ledger.reports.open(len(batch), credit), MaxJobs: int32(credit),
		Outcomes: make([]*pb.Outcome, len(batch)),
	}
	for i, a := range batch {
		req.Outcomes[i] = a.report.outcome
	}
	if s.ledger.wantsReport(limit) { // more than one Report can carry
		notify(s.reportWake)
	}
	return batch, req
}

// reportsMax is how many Reports may be in flight now.
func (s *session) reportsMax() int {
	if s.cfg.ReportsInFlight > 0 {
		return s.cfg.ReportsInFlight
	}
	if streaming(s.service) {
		return ReportsInFlightDefault
	}
	return 1
}

// report retries one Report unchanged until it is answered. It returns an error only if ctx ends. A
// final rejection ends the run, but the outcomes may still be accepted during the drain.
func (s *session) report(
	ctx context.Context, c *caller, req *pb.ReportRequest,
) (*pb.ReportResponse, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		answer, err := s.service.Report(attempt, req)
		cancel()
		if err == nil {
			c.answered()
			return answer, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		e := client.AsError(err)
		wait, final := c.failed(e)
		if final {
			s.fail(e)
		}
		if !c.pause(ctx, wait) {
			return nil, context.Cause(ctx)
		}
	}
}

// reported processes the response to a Report.
func (s *session) reported(
	ctx context.Context, batch []*attempt, req *pb.ReportRequest,
	answer *pb.ReportResponse, err error,
) {
	s.mu.Lock()
	s.ledger.reports.close(req.GetSequence(), len(batch), int(req.GetMaxJobs()))
	s.ledger.settle(batch)
	s.answerHooksLocked(ctx, batch, answer.GetResults())
	var notes []note
	if err != nil {
		s.stats.Unreported += int64(len(batch))
	} else {
		notes = s.countLocked(batch, answer.GetResults())
		s.window.resize(time.Now())
		s.grantedLocked(answer.GetLeases())
		if req.GetMaxJobs() > 0 {
			got := len(answer.GetLeases())
			s.ledger.short, s.ledger.starved = got < int(req.GetMaxJobs()), got == 0
		}
	}
	lease := s.ledger.wantsLease()
	draining := s.ledger.draining
	s.mu.Unlock()
	for _, n := range notes {
		s.logOutcome(n)
	}
	s.revoke(answer.GetCancels())
	s.recall(answer.GetRecalls())
	if lease {
		notify(s.leaseWake)
	}
	if draining {
		notify(s.changed)
	}
}

// countLocked adds reported outcomes to the statistics and returns those to log.
func (s *session) countLocked(batch []*attempt, results []*pb.OutcomeResult) []note {
	var notes []note
	for i, a := range batch {
		if a.revoked { // the cell is expected to reject it
			continue
		}
		var result *pb.OutcomeResult
		if i < len(results) {
			result = results[i]
		}
		if r := result.GetRejection(); r != nil {
			if !s.ledger.amend(a, r) {
				s.stats.Refused++
				notes = append(notes, note{a, result})
			}
			continue
		}
		if s.verbose || a.report.verdict == VerdictFailure {
			notes = append(notes, note{a, result})
		}
		switch a.report.verdict {
		case VerdictSuccess:
			s.stats.Succeeded++
		case VerdictFailure:
			s.stats.Failed++
		case VerdictRelease:
			s.stats.Released++
		default:
			panic(fmt.Sprintf("worker: reported job %s has %v", a.key.job, a.report.verdict))
		}
	}
	return notes
}

// runExtend extends the leases held until ctx ends, and stops the handlers of those that ran out.
// In between, it sends the checkpoints that handlers wait for.
func (s *session) runExtend(ctx context.Context) {
	caller := &caller{session: s, call: "extend leases"}
	t := time.NewTimer(s.untilExtension())
	defer t.Stop()
	for {
		select {
		case <-t.C:
			s.extend(ctx, caller, false)
			s.expire()
			s.watchStuck()
			s.watchCancelled()
			t.Reset(s.untilExtension())
		case <-s.checkpointWake:
			s.extend(ctx, caller, true)
		case <-ctx.Done():
			return
		}
	}
}

// untilExtension returns the time until the next extension: a third of a lease, or less if a lease
// expires sooner, a job uses checkpoints or a handler has just been cancelled.
func (s *session) untilExtension() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, now := s.extendEvery, time.Now()
	for _, a := range s.ledger.extendable() {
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
	s.mu.Lock()
	list, timeout := s.ledger.extendable(), min(callTimeout, s.extendEvery/2)
	s.mu.Unlock()
	list = slices.DeleteFunc(list, func(a *attempt) bool {
		_, waits, _ := a.checkpoints.state()
		return onlyWaiting && !waits
	})
	for _, group := range s.byCell(list) {
		s.extendGroup(ctx, c, group, timeout)
	}
}

func (s *session) extendGroup(
	ctx context.Context, c *caller, list []*attempt, timeout time.Duration,
) {
	for len(list) > 0 {
		s.mu.Lock()
		chunk, extensions := extensionChunk(list)
		s.mu.Unlock()
		list = list[len(chunk):]
		req := &pb.ReportRequest{Session: s.id, Extensions: extensions}
		sent := time.Now()
		call, cancel := context.WithTimeout(ctx, timeout)
		answer, err := s.service.Report(call, req)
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
func (s *session) expire() {
	s.mu.Lock()
	running, dropped := s.ledger.expire(time.Now())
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
