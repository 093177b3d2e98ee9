package cellserver

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tally"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// measureRejections adds a submission's rejected jobs to the statistics. reason returns "" for
// accepted jobs.
func (h Jobs) measureRejections(
	ctx context.Context, jobs []*fairleadv1.JobSpec, reason func(i int) string,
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
	passing := []string{
		"", reasonCallerGone, reasonMoving, reasonMoved, reasonBehind, rejection.ReasonOutcomeUnknown,
	}
	for i, job := range jobs {
		r := refusal{reason: reason(i)}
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
	}
	if len(counts) == 0 {
		return
	}
	// Without a leader there are no statistics to count in.
	s.replica.View(func(v replica.View) {
		m := v.Measures()
		if m == nil || v.State.Tenant(tenant) == nil {
			return
		}
		for r, n := range counts {
			m.Refused(r.job, r.reason, n)
		}
	})
}

// MeasureRejected adds submissions that were rejected before they reached a handler to the
// statistics. Their requests were not read, so they count as interactive jobs without an operation.
func (s *Server) MeasureRejected(rows []*fairleadv1.TenantRejections) {
	const rowsPerLock = 256
	for some := range slices.Chunk(rows, rowsPerLock) {
		s.replica.View(func(v replica.View) {
			m := v.Measures()
			for _, row := range some {
				lane := cell.Lane{Tenant: cell.TenantID(row.GetTenant()), Class: cell.ClassInteractive}
				if t := v.State.Tenant(lane.Tenant); m != nil && t != nil && row.GetCount() > 0 &&
					!t.Lane(lane.Class).Erased() {
					m.Refused(measure.Job{Lane: lane}, row.GetReason(), row.GetCount())
				}
			}
		})
	}
}

// failSubmit is Fail for a submission that is rejected as a whole.
func (h Jobs) failSubmit(ctx context.Context, err error, jobs ...*fairleadv1.JobSpec) error {
	answer := h.server.Fail(ctx, err)
	r := rejection.From(answer)
	h.measureRejections(ctx, jobs, func(int) string { return r.GetReason() })
	setRefusalForCall(ctx, len(jobs), r)
	return answer
}

const (
	// RecentWindow is the period over which errors and rejections are counted. It is long enough to
	// show a fault that recurs every few minutes, and short enough for a fixed one to disappear.
	RecentWindow = 10 * time.Minute
	// rejectionsKept limits the reasons that are counted, and rejectionsShown those that are
	// reported.
	rejectionsKept  = 128
	rejectionsShown = 40
)

// rejectionLog counts the recent rejections by reason.
type rejectionLog struct {
	mu    sync.Mutex
	table *tally.Table
}

func newRejectionLog() rejectionLog {
	return rejectionLog{table: tally.NewTable(RecentWindow, rejectionsKept)}
}

// rejectedByCell names the cell as the source of a rejection.
const rejectedByCell = "cell"

// recordRejection records a rejection that is returned to a caller. It ignores calls between
// agents, which have no caller, and rejections that a gateway handles itself.
func (s *Server) recordRejection(ctx context.Context, r *fairleadv1.Rejection) {
	if r == nil || slices.Contains([]string{
		reasonCallerGone, reasonPollReplaced, reasonMoving, reasonMoved, reasonBehind,
	}, r.GetReason()) {
		return
	}
	caller, ok := s.cfg.Caller(ctx)
	if !ok && r.GetReason() != rejection.ReasonUnauthenticated {
		return
	}
	s.rejections.mu.Lock()
	defer s.rejections.mu.Unlock()
	s.rejections.table.AddName(cell.InstantOf(s.cfg.Wall()), r.GetReason(), r.GetMessage(), string(caller.Tenant))
}

// RecentRejections returns the recent rejections of this cell and of the gateways that the call
// passed through.
func (s *Server) RecentRejections(ctx context.Context) []*fairleadv1.RefusalCount {
	s.rejections.mu.Lock()
	rows := s.rejections.table.Top(cell.InstantOf(s.cfg.Wall()), rejectionsShown)
	s.rejections.mu.Unlock()
	var all []*fairleadv1.RefusalCount
	for _, r := range rows {
		all = append(all, &fairleadv1.RefusalCount{
			Reason: r.Name, By: rejectedByCell, Count: r.Count, LastTime: wire.Time(r.Last),
			Tenant: r.Owner, Message: tally.Shorten(r.Text),
		})
	}
	if s.cfg.Refused != nil {
		all = append(all, s.cfg.Refused(ctx)...)
	}
	slices.SortStableFunc(all, func(a, b *fairleadv1.RefusalCount) int {
		return int(max(-1, min(1, b.GetCount()-a.GetCount())))
	})
	return all[:min(rejectionsShown, len(all))]
}

// RefusesKey reports whether the tenant's submit_rate would now reject a job with this idempotency
// key, because the key is unused and the rate is exhausted. Committed state is enough to decide:
// with the rate exhausted, no entry in flight can hold a job of the tenant.
func (s *Server) RefusesKey(tenant cell.TenantID, key string) bool {
	return replica.Query(s.replica, func(v replica.View) bool {
		t := v.State.Tenant(tenant)
		if v.Leader == nil || t == nil || !admit.RateSpent(s.replica.Now(), &t.Policy.Terms, t.Usage) {
			return false
		}
		f := engine.SubmitFact{Tenant: tenant, Spec: engine.Spec{Key: key}}
		for _, f.Class = range cell.Classes() {
			if _, answered := v.State.Precheck(&f, engine.Extra{}); answered {
				return false // a duplicate, or a lane whose keys are elsewhere
			}
		}
		return true
	})
}

// isCapacityRejection reports whether a rejection, which may be nil, is one that callers retry
// until there is capacity.
func isCapacityRejection(r *fairleadv1.Rejection) bool {
	return r.GetLimit() != "" && r.GetRetryAfter() != nil
}

// setRefusalForCall sets [wire.HeaderRefusal] for a submission that is rejected as a whole.
func setRefusalForCall(ctx context.Context, jobs int, r *fairleadv1.Rejection) {
	switch {
	case r.GetLimit() == tenancy.LimitSubmitRate.String():
		setRefusal(ctx, jobs, r.GetRetryAfter().AsDuration())
	case isCapacityRejection(r):
		setRefusal(ctx, jobs, 0)
	}
}

// setRefusalForItems sets [wire.HeaderRefusal] if most jobs of a submission were rejected for lack
// of capacity.
func setRefusalForItems(ctx context.Context, results []*fairleadv1.SubmitResult) {
	refused := 0
	for _, r := range results {
		if isCapacityRejection(r.GetRejection()) {
			refused++
		}
	}
	if 2*refused > len(results) {
		setRefusal(ctx, refused, 0)
	}
}

func setRefusal(ctx context.Context, jobs int, certain time.Duration) {
	if info, ok := wire.CallInfoFrom(ctx); ok {
		info.ResponseHeader().Set(wire.HeaderRefusal, wire.EncodeRefusal(jobs, certain))
	}
}
