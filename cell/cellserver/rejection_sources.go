package cellserver

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cell/tally"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// measureRejections adds a submission's rejected jobs to the statistics. why returns nil for
// accepted jobs.
func (h Jobs) measureRejections(
	ctx context.Context, jobs []*pb.JobSpec, why func(i int) *pb.Rejection,
) {
	s := h.server
	type refusal struct {
		job    measure.Job
		reason string
	}
	tenant, err := s.CallerTenant(ctx)
	if err != nil || s.cfg.Leader.Measure.Off {
		return
	}

	// Count before taking the lock, since a flood's submission mostly repeats one rejection.
	counts := map[refusal]int64{}
	var first *pb.Rejection
	passing := []string{
		"", reasonCallerGone, ReasonMoving, reasonMoved, reasonBehind, rejection.ReasonOutcomeUnknown,
	}
	for i, job := range jobs {
		r := refusal{reason: why(i).GetReason()}
		if slices.Contains(passing, r.reason) {
			continue
		}

		class, _ := wire.ParseClass("class", job.GetClass())
		r.job.Lane = cell.Lane{Tenant: tenant, Class: max(class, cell.ClassInteractive)}
		if op, err := cell.ParseOperation("operation", job.GetOperation()); err == nil {
			r.job.Operation = op
		}
		if counts[r] == 0 && len(counts) >= 2*measure.TenantOperationsMax {
			r.job.Operation = ""
		}
		counts[r]++
		first = cmp.Or(first, why(i))
	}

	if len(counts) == 0 {
		return
	}

	message := tally.Shorten(first.GetMessage())

	// Without a leader there are no statistics to count in.
	s.replica.View(func(v replica.View) {
		m := v.Measures()
		if m == nil || v.State.Tenant(tenant) == nil {
			return
		}
		for r, n := range counts {
			m.Refused(r.job, r.reason, n)
			m.NoteRejected(tenant, first.GetReason(), message, n)
		}
	})
}

// MeasureRejected adds submissions that were rejected before they reached a handler to the
// statistics. Their requests were not read, so they count as interactive jobs without an operation.
func (s *Server) MeasureRejected(rows []*pb.TenantRejections) {
	const rowsPerLock = 256
	for some := range slices.Chunk(rows, rowsPerLock) {
		s.replica.View(func(v replica.View) {
			m := v.Measures()
			for _, row := range some {
				if m == nil || row.GetCount() <= 0 {
					continue
				}

				lane := cell.Lane{Tenant: cell.TenantID(row.GetTenant()), Class: cell.ClassInteractive}
				m.NoteRejected(lane.Tenant, row.GetReason(), row.GetMessage(), row.GetCount())
				t := v.State.Tenant(lane.Tenant)
				if t != nil && !t.Lane(lane.Class).Erased() && !row.GetHealthOnly() {
					m.Refused(measure.Job{Lane: lane}, row.GetReason(), row.GetCount())
				}
			}
		})
	}
}

// failUnread is Fail for a submission that is rejected before its jobs are examined. Only the health
// summary counts it.
func (s *Server) failUnread(ctx context.Context, err error) error {
	answer := s.Fail(ctx, err)
	if caller, ok := s.cfg.Caller(ctx); ok {
		r := rejection.From(answer)
		s.MeasureRejected([]*pb.TenantRejections{{
			Tenant: string(caller.Tenant), Reason: r.GetReason(), Count: 1,
			Message: tally.Shorten(r.GetMessage()), HealthOnly: true,
		}})
	}
	return answer
}

// failSubmit is Fail for a submission that is rejected as a whole.
func (h Jobs) failSubmit(ctx context.Context, err error, jobs ...*pb.JobSpec) error {
	answer := h.server.Fail(ctx, err)
	r := rejection.From(answer)
	h.measureRejections(ctx, jobs, func(int) *pb.Rejection { return r })
	setRefusalForCall(ctx, len(jobs), r)
	return answer
}

// recordRejection records a rejection that is returned to a caller. It ignores calls between
// agents, which have no caller, and rejections that a gateway handles itself.
func (s *Server) recordRejection(ctx context.Context, r *pb.Rejection) {
	if r == nil || slices.Contains([]string{
		reasonCallerGone, reasonPollReplaced, ReasonMoving, reasonMoved, reasonBehind,
	}, r.GetReason()) {
		return
	}
	caller, ok := s.cfg.Caller(ctx)
	if !ok && r.GetReason() != rejection.ReasonUnauthenticated {
		return
	}
	s.rejections.recordResponse(caller.Tenant, r)
}

// RecentRejections returns the recent rejections of this cell and of the gateways that the call
// passed through.
func (s *Server) RecentRejections(ctx context.Context) []*pb.RefusalCount {
	var all []*pb.RefusalCount
	for _, r := range s.rejections.recentReasons() {
		all = append(all, &pb.RefusalCount{
			Reason: r.Name, By: "cell", Count: r.Count, LastTime: wire.Time(r.Last),
			Tenant: r.Owner, Message: tally.Shorten(r.Text),
		})
	}

	if s.cfg.Refused != nil {
		all = append(all, s.cfg.Refused(ctx)...)
	}

	slices.SortStableFunc(all, func(a, b *pb.RefusalCount) int {
		return cmp.Compare(b.GetCount(), a.GetCount())
	})
	return all[:min(rejectionsShown, len(all))]
}

// countShed counts the jobs that were shed, or would miss their deadline, in their tenant's usage.
func (s *Server) countShed(tenant cell.TenantID, call *leader.Submit) {
	deadline := tenancy.LimitDeadline.String()
	for i := range call.Results {
		err := call.Results[i].Err
		if e, ok := errors.AsType[*shed.Error](err); ok {
			s.rejections.recordHit(tenant, HitKind{e.Limit, admit.Refused}, 1, e)
		} else if e, ok := errors.AsType[*leader.DeadlineError](err); ok {
			s.rejections.recordHit(tenant, HitKind{deadline, admit.Refused}, 1, e)
		}
	}
	if call.DeadlinesObserved > 0 {
		s.Hit(tenant, deadline, admit.Observed, call.DeadlinesObserved)
	}
}

// countResult counts a result that exceeds the enforced size limit, or the tenant's observed one.
func (s *Server) countResult(tenant cell.TenantID, size, enforced int) {
	switch own := s.Terms(tenant).Of(tenancy.TermResultBytesMax); {
	case size > enforced:
		s.Hit(tenant, tenancy.LimitResultBytes.String(), admit.Refused, 1)
	case own != 0 && int64(size) > own:
		s.Hit(tenant, tenancy.LimitResultBytes.String(), admit.Observed, 1)
	}
}

// countOversize counts a job that was rejected for the size of its payload.
func (s *Server) countOversize(tenant cell.TenantID, err error, large bool) {
	if e, ok := errors.AsType[*cell.FieldError](err); ok && large && e.Field == "payload" {
		s.rejections.recordHit(tenant, HitKind{tenancy.LimitPayloadBytes.String(), admit.Refused}, 1, new(*e))
	}
}

// Hit counts n jobs or calls of a tenant that exceeded a limit. It does not take the cell's lock.
func (s *Server) Hit(tenant cell.TenantID, limit string, action admit.Action, n int64) {
	s.rejections.recordHit(tenant, HitKind{limit, action}, n, nil)
}

// CountRejections counts the jobs among results that a limit rejected in their tenant's usage.
func (s *Server) CountRejections(tenant cell.TenantID, results ...engine.Result) {
	s.rejections.recordSubmission(tenant, results, nil)
}
