package worker

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// reportIdleEvery is how often a goroutine in runReport checks whether it is still needed.
const reportIdleEvery = 10 * time.Second

// runReport reports p's outcomes, one call at a time, until it is idle or ctx ends. Several
// goroutines run it.
func (s *session) runReport(ctx context.Context, p *pipeline) {
	caller := &caller{session: s, call: "report", pipeline: p}
	idle := time.NewTicker(reportIdleEvery)
	defer idle.Stop()

	for last := 0; ; {
		if last > 1 {
			// The response has just woken slots whose jobs may be short. Yielding lets their
			// outcomes share one Report.
			runtime.Gosched()
		}

		batch, req := s.nextReport(p)
		last = len(batch)
		if req == nil {
			select {
			case <-p.reportWake:
				continue
			case <-idle.C:
				if s.dismissReporter(p) {
					return
				}
				continue
			case <-ctx.Done():
				return
			}
		}

		answer, err := s.report(ctx, caller, req)
		s.reported(ctx, p, batch, req, answer, err)
		if err != nil {
			return
		}
	}
}

// dismissReporter reports whether a spare goroutine of p must end.
func (s *session) dismissReporter(p *pipeline) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(p.ended) > 0 {
		return false
	}
	p.spare--
	return true
}

// nextReport returns the Report to make now, or nil.
func (s *session) nextReport(p *pipeline) ([]*attempt, *pb.ReportRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := s.reportsMax(p)
	if !s.ledger.wantsReport(p, limit) {
		return nil, nil
	}

	batch := s.ledger.takeEnded(p, limit)
	credit := s.ledger.refill(p, batch)
	s.stats.ReportCalls++
	req := &pb.ReportRequest{
		Session: p.visit.session, Sequence: p.reports.open(len(batch), credit),
		MaxJobs: int32(credit), Outcomes: make([]*pb.Outcome, len(batch)),
		HonorsTenantSlotsMax: true,
	}
	for i, a := range batch {
		req.Outcomes[i] = a.report.outcome
	}

	p.spare--
	s.wakeReportLocked(p) // there may be more than one Report can carry
	return batch, req
}

// reportsMax is how many Reports may be in flight now.
func (s *session) reportsMax(p *pipeline) int {
	if s.cfg.ReportsInFlight > 0 {
		return s.cfg.ReportsInFlight
	}
	if p.streaming() {
		return ReportsInFlightDefault
	}
	return 1
}

// report retries one Report until it is answered. It returns an error only if ctx ends. A final
// rejection ends the run, but the outcomes may still be accepted during the drain.
func (s *session) report(
	ctx context.Context, c *caller, req *pb.ReportRequest,
) (*pb.ReportResponse, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, callTimeout)
		answer, err := c.pipeline.service.Report(attempt, req)
		cancel()
		if err == nil {
			c.answered()
			return answer, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		e := client.AsError(err)
		if !s.isHome(c.pipeline) {
			if why := rejection.From(err); why != nil && e.Code == connect.CodeNotFound {
				return rejectAll(req, why), nil // the cell was deleted
			}
			// Other cells may have filled the slots by the time that a retry arrives.
			req = &pb.ReportRequest{
				Session: req.GetSession(), Sequence: req.GetSequence(), Outcomes: req.GetOutcomes(),
			}
		}

		wait, final := c.failed(e)
		if final {
			s.fail(e)
		}
		if !c.pause(ctx, wait) {
			return nil, context.Cause(ctx)
		}
	}
}

// rejectAll returns a response that rejects each outcome of req.
func rejectAll(req *pb.ReportRequest, why *pb.Rejection) *pb.ReportResponse {
	answer := &pb.ReportResponse{}
	for range req.GetOutcomes() {
		answer.Results = append(answer.Results, &pb.OutcomeResult{Rejection: why})
	}
	return answer
}

// reported processes the response to a Report.
func (s *session) reported(
	ctx context.Context, p *pipeline, batch []*attempt, req *pb.ReportRequest,
	answer *pb.ReportResponse, err error,
) {
	s.mu.Lock()
	p.spare++
	p.reports.close(req.GetSequence(), len(batch), int(req.GetMaxJobs()))
	s.ledger.settle(batch)
	s.answerHooksLocked(ctx, batch, answer.GetResults())
	var notes []note
	if err != nil {
		s.stats.Unreported += int64(len(batch))
	} else {
		notes = s.countLocked(batch, answer.GetResults())
		s.window.resize(time.Now(), s.ledger.running)
		s.grantLocked(p, answer.GetLeases())
		s.grantedLocked()
		if req.GetMaxJobs() > 0 {
			got := len(answer.GetLeases())
			p.short, p.starved = got < int(req.GetMaxJobs()), got == 0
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

		invalidWait := a.report.verdict == VerdictWait &&
			result.GetState() == pb.JobState_JOB_STATE_FAILED
		if s.verbose || a.report.verdict == VerdictFailure || invalidWait {
			notes = append(notes, note{a, result})
		}

		switch a.report.verdict {
		case VerdictSuccess:
			s.stats.Succeeded++
		case VerdictFailure:
			s.stats.Failed++
		case VerdictRelease, VerdictWait:
			s.stats.Released++
		default:
			panic(fmt.Sprintf("worker: reported job %s has %v", a.key.job, a.report.verdict))
		}
	}
	return notes
}
