package statusservice

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// Usage serves UsageService.
type Usage struct{ service *Service }

var _ rpc.UsageServiceHandler = Usage{}

// Usage returns the handler of UsageService.
func (s *Service) Usage() Usage { return Usage{service: s} }

// GetUsage returns the caller's tenant's usage of its limits.
func (h Usage) GetUsage(ctx context.Context, r *pb.GetUsageRequest) (*pb.GetUsageResponse, error) {
	s := h.service
	id, err := s.server.CallerTenant(ctx)
	if r.GetOperation() != "" {
		err = cmp.Or(err, cell.CheckID("operation", r.GetOperation()))
	}

	var resp *pb.GetUsageResponse
	if err == nil {
		err = s.replica.ReadView(ctx, func(v replica.View) (err error) {
			resp, err = h.of(v, id, cell.Operation(r.GetOperation()))
			return err
		})
	}
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	hits, since := s.server.HitsOf(id)
	resp.Hits, resp.HitsSince = hits, wire.Time(since)
	var measured *measure.Snapshot

	// Statistics may be off.
	if s.withMeasures(func(_ replica.View, m *measure.Cell) { measured = m.OfTenant(id) }) == nil {
		window := measured.Window(time.Hour)
		for i, c := range resp.GetClasses() {
			share := shareTo(&window.Classes[i].Total)
			c.Entitled, c.Used = share.GetEntitled(), share.GetDelivered()
		}
	}
	return resp, nil
}

// of returns the part of a tenant's usage that comes from the state.
func (h Usage) of(
	v replica.View, id cell.TenantID, op cell.Operation,
) (*pb.GetUsageResponse, error) {
	s := h.service
	t, now := v.State.Tenant(id), s.replica.Now()
	switch {
	case v.Leader == nil:
		return nil, replica.ErrNotLeading
	case t == nil:
		return nil, engine.ErrTenantUnknown
	}

	p, ahead := &t.Policy, s.replica.Ahead()
	credit, _ := v.Leader.Query().Credit(now, id)
	resp := &pb.GetUsageResponse{
		Tenant: string(id), Time: wire.Time(now.Add(-ahead)),
		CostUnit: v.Leader.Query().CostUnit(), Moving: t.Apart(),
		Weight: p.Weight.Float(), Limit: p.Limit.Float(), RunningMax: p.RunningMax,
		CreditMax: float64(p.Credit.Max) / cell.Unit, CreditLeft: float64(credit) / cell.Unit,
	}
	allowance := admit.NewAllowance(p, s.cfg.Leader.Zones)
	allowance.Ahead = ahead
	allowance.Resume(now, t.Usage, false)

	for _, st := range allowance.Standings() {
		m := limitUsageTo(st)
		m.ResetTime = wire.Time(now.Add(st.Reset - ahead))
		resp.Limits = append(resp.Limits, m)
	}

	next := allowance.Check(nil, admit.Demand{
		Class: cell.ClassBatch, Operation: op, Bytes: 1,
		Cost: s.cfg.Leader.ExpectedCost(t, &engine.Spec{Operation: op}),
	})
	for _, c := range cell.Classes() {
		addClassUsage(resp, t.Lane(c))
		jobs, _ := t.Lane(c).Live()
		next = admit.Sizes{Jobs: jobs + 1}.Check(next, p)
		err := v.Leader.Query().CheckCapacity(t.Lane(c).ID, &engine.Spec{Operation: op})
		if full, ok := errors.AsType[*cell.LimitError](err); ok {
			full.RetryAfter = 0 // it is unknown when capacity will be free
			next = append(next, admit.Hit{Action: admit.Refused, Err: full})
		}

		if _, paused := p.Pauses.Refusing(c, op); paused {
			next = append(next, admit.Hit{Action: admit.Refused, Err: &cell.LimitError{Limit: "pause"}})
		}
	}

	if worst := admit.Worst(next); worst.Action != admit.Refused {
		resp.NextAcceptTime = wire.Time(now)
	} else {
		resp.LimitedBy = worst.Err.Limit
		if worst.Err.RetryAfter > 0 && !worst.Unsure {
			resp.NextAcceptTime = wire.Time(now.Add(worst.Err.RetryAfter))
		}
	}
	return resp, nil
}

func addClassUsage(resp *pb.GetUsageResponse, l *engine.Lane) {
	p, class := &l.Tenant.Policy, l.ID.Class
	jobs, bytes := l.Live()
	resp.Classes = append(resp.Classes, &pb.ClassUsage{
		Class: wire.Class(class), Reservation: p.Reservation[class.Index()].Float(),
		Waiting: jobs - l.Count(engine.Leased), Running: l.Count(engine.Leased),
		EvictedFailed: evictionsTo(l.Evictions().Failed), Evicted: evictionsTo(l.Evictions().Other),
	})

	for _, st := range (admit.Sizes{Jobs: jobs, Bytes: bytes, Keys: l.Keys()}).Standings(p) {
		if st.Bound != 0 && st.Limit != tenancy.LimitPayloadBytes {
			m := limitUsageTo(st)
			m.Class = wire.Class(class)
			resp.Limits = append(resp.Limits, m)
		}
	}

	if bound, used := p.Terms.Of(tenancy.TermOperationsMax), int64(l.Operations()); bound != 0 {
		resp.Limits = append(resp.Limits, &pb.LimitUsage{
			Limit: "operations_max", Class: wire.Class(class), Unit: "operations",
			Action: admit.Refused.String(), Bound: bound, Used: used, Left: max(0, bound-used),
		})
	}
}

func limitUsageTo(st admit.Standing) *pb.LimitUsage {
	m := &pb.LimitUsage{
		Limit: st.Limit.String(), Unit: st.Unit.String(), Action: st.Action.String(),
		Bound: st.Bound, Used: st.Used, Left: st.Left(), Rate: st.Rate, Warning: st.Warn,
		RateSeconds: st.Seconds,
	}
	if st.Quota != nil {
		m.Quota = st.Quota.String()
	}
	return m
}
